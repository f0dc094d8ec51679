//! Asks nodes for their reports: only when a caller needs one, and each node at most once a second.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_cluster::report::NodeReport;
use flotilla_model::NodeId;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared, join_all};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::clock::wall_ms;
use crate::service::Service;
use crate::service::request::request_context;

/// How long callers share one question.
const MAX_AGE: Duration = Duration::from_secs(1);
/// The time after which a node counts as silent.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);
/// The wait for a node that is known to be out of reach, and for any node once the request is out of time.
const SHORT_WAIT: Duration = Duration::from_millis(100);

/// The outcome of asking a node for its report.
#[derive(Clone)]
pub(crate) enum Answer {
    /// `asked_at` is this node's time, to which the report's intervals are aligned.
    Report {
        asked_at: u64,
        report: Arc<NodeReport>,
    },
    /// The node answers, but it is starting.
    NoReport,
    Silent,
}

pub(crate) type Answers = BTreeMap<NodeId, Answer>;
type Question = Shared<BoxFuture<'static, Answer>>;

impl Answer {
    pub fn report(&self) -> Option<&NodeReport> {
        if let Answer::Report { report, .. } = self { Some(report) } else { None }
    }

    pub fn is_silent(&self) -> bool {
        matches!(self, Answer::Silent)
    }
}

/// The latest question to each node, with the time when it was asked.
#[derive(Default)]
pub(crate) struct ReportCache(Mutex<BTreeMap<NodeId, (Instant, Question)>>);

impl ReportCache {
    fn question(&self, cluster: &Arc<dyn Cluster>, node: NodeId) -> Question {
        let begin = || {
            // The question has its own task, because the caller that began it may leave.
            let task = tokio::spawn(timeout(REPORT_TIMEOUT, ask(Arc::clone(cluster), node)));
            let answer = task.map(|ended| ended.ok().and_then(Result::ok).unwrap_or(Answer::Silent));
            (Instant::now(), answer.boxed().shared())
        };
        let mut latest = self.0.lock();
        latest.retain(|_, (asked, _)| asked.elapsed() < MAX_AGE);
        latest.entry(node).or_insert_with(begin).1.clone()
    }
}

async fn ask(cluster: Arc<dyn Cluster>, node: NodeId) -> Answer {
    metrics::counter!("flotilla_report_requests_total").increment(1);
    let asked_at = wall_ms();
    match cluster.report(node, asked_at, REPORT_TIMEOUT).await {
        Some(report) => Answer::Report { asked_at, report: Arc::new(report) },
        // Every version answers a probe.
        None if cluster.probe(node, Vec::new()).await.is_some() => Answer::NoReport,
        None => Answer::Silent,
    }
}

impl Service {
    /// Returns an answer for each of `nodes`.
    pub(crate) async fn ask_nodes(&self, nodes: BTreeSet<NodeId>) -> Answers {
        let away = &self.cluster.status().away;
        let longest = request_context::cap_timeout(REPORT_TIMEOUT).max(SHORT_WAIT);
        let answer = |node| async move {
            let wait = if away.contains(&node) { SHORT_WAIT } else { longest };
            match timeout(wait, self.reports.question(&self.cluster, node)).await.unwrap_or(Answer::Silent) {
                Answer::Silent if node == self.cluster.node() => (node, Answer::NoReport),
                answer => (node, answer),
            }
        };
        join_all(nodes.into_iter().map(answer)).await.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn callers_share_a_question_until_it_is_a_second_old() {
        let (cache, cluster) = (ReportCache::default(), flotilla_cluster::LocalCluster::start() as Arc<dyn Cluster>);
        let question = || cache.question(&cluster, NodeId(1));
        let set_asked = |at| cache.0.lock().values_mut().for_each(|(asked, _)| *asked = at);
        let first = question();
        set_asked(Instant::now() + 60 * MAX_AGE);
        assert!(first.ptr_eq(&question()));
        set_asked(Instant::now() - MAX_AGE);
        assert!(!first.ptr_eq(&question()));
    }
}
