//! The cluster's live figures: each node's health and rates, and the traffic of the last day.

mod attention;
mod messages;
mod reports;
mod sessions;

use std::collections::BTreeMap;

pub use flotilla_cluster::report::{
    Certificate, HookFailure, Interval, MeteredTransfer, MountFlaw, NodeHealth, Rates, Refusals, Space, Span,
    StorageHealth, UploadProblem,
};
use flotilla_model::{LogIndex, Node, NodeId, State};

pub(in crate::service) use self::attention::StuckScanCache;
pub use self::attention::{HookBacklog, RefusedUser};
pub(in crate::service) use self::reports::{Answer, Answers, ReportCache};
pub use self::sessions::LiveSession;
use crate::access::Verb;
use crate::error::ApiError;
use crate::service::{Caller, Service};

/// What the nodes report. The figures are up to a second old.
#[derive(Clone, Debug)]
pub struct ClusterActivity {
    pub log_index: LogIndex,
    /// All nodes, in id order.
    pub nodes: Vec<NodeActivity>,
    /// The sums of the nodes that report. `None` for a caller with a role, because nodes do not count by role.
    pub traffic: Option<Traffic>,
}

/// One node's figures. An older or silent node has neither `health` nor `rates`.
#[derive(Clone, Debug)]
pub struct NodeActivity {
    pub id: NodeId,
    pub name: String,
    /// Whether the node answers the responding node.
    pub answers: bool,
    /// The number of the node's sessions that the caller may see, by the replicated state.
    pub sessions: u64,
    pub health: Option<NodeHealth>,
    pub mount_flaws: Vec<MountFlaw>,
    pub upload_problems: Vec<UploadProblem>,
    /// The peers that the node cannot reach, although they have a lease.
    pub unreachable_peers: Vec<NodeId>,
    /// For a caller with a role, this is the sum of its users' running transfers.
    pub rates: Option<Rates>,
}

/// The past traffic of all users.
#[derive(Clone, Debug)]
pub struct Traffic {
    pub refused_last_hour: Refusals,
    series: [Vec<TrafficPoint>; 3],
}

/// The sum of the nodes' traffic in one interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrafficPoint {
    /// The interval's end, in ms since 1970.
    pub ended_at: u64,
    pub sum: Interval,
    /// Whether a node is missing from the sum, because it does not report or has started since.
    pub is_partial: bool,
}

impl Service {
    /// Returns the live figures of all nodes. It works without a quorum.
    pub async fn cluster_activity(&self, caller: &Caller) -> Result<ClusterActivity, ApiError> {
        caller.authorize(Verb::GetStatus)?;
        let state = self.local_state();
        let answers = self.ask_nodes(state.nodes().map(|node| node.id).collect()).await;
        Ok(ClusterActivity {
            log_index: state.applied_index(),
            nodes: state.nodes().map(|node| node_activity(caller, &state, node, &answers[&node.id])).collect(),
            traffic: caller.role.is_none().then(|| Traffic::of(&answers)),
        })
    }
}

impl ClusterActivity {
    pub fn node(&self, id: NodeId) -> Option<&NodeActivity> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// Returns the sum of the known rates, or `None` if no node reports.
    pub fn rates(&self) -> Option<Rates> {
        let known = || self.nodes.iter().filter_map(|node| node.rates);
        known().next().map(|_| known().sum())
    }

    /// Returns the traffic of the span with this name. An empty name selects none.
    pub(crate) fn points_of(&self, span: &str) -> Result<&[TrafficPoint], ApiError> {
        if span.is_empty() {
            return Ok(&[]);
        }
        let span = Span::parse(span).ok_or_else(|| ApiError::field("traffic", "give 15m, 1h or 24h"))?;
        Ok(self.traffic.as_ref().map_or(&[], |traffic| traffic.points(span)))
    }
}

fn node_activity(caller: &Caller, state: &State, node: &Node, answer: &Answer) -> NodeActivity {
    let sees = |one: &&MeteredTransfer| {
        state.session(one.transfer.session).is_some_and(|session| caller.sees_session(state, session))
    };
    let sessions = state.live_sessions().filter(|one| one.id.node == node.id && caller.sees_session(state, one));
    // A hook's error may name any user's file.
    let sees_hook = caller.authorize(Verb::ListActions).is_ok();
    let health = answer.report().map(|report| report.health.clone());
    NodeActivity {
        id: node.id,
        name: node.name.clone(),
        answers: !answer.is_silent(),
        sessions: sessions.count() as u64,
        health: health.map(|health| NodeHealth { hook_error: health.hook_error.filter(|_| sees_hook), ..health }),
        mount_flaws: answer.report().map(|report| report.mount_flaws.clone()).unwrap_or_default(),
        upload_problems: answer.report().map(|report| report.upload_problems.clone()).unwrap_or_default(),
        unreachable_peers: answer.report().map(|report| report.unreachable_peers.clone()).unwrap_or_default(),
        rates: answer.report().map(|report| match caller.role {
            None => report.rates,
            Some(_) => report.transfers.iter().filter(sees).map(MeteredTransfer::rates).sum(),
        }),
    }
}

impl Traffic {
    fn of(answers: &Answers) -> Traffic {
        let refusals = || answers.values().filter_map(Answer::report).map(|report| report.refused_last_hour);
        let refused_last_hour = Refusals {
            all: refusals().map(|count| count.all).sum(),
            of_known_users: refusals().map(|count| count.of_known_users).sum(),
        };
        Traffic { refused_last_hour, series: Span::ALL.map(|span| sum_series(answers, span)) }
    }

    /// Returns the span's complete intervals, oldest first. Those that no node remembers are left out.
    pub fn points(&self, span: Span) -> &[TrafficPoint] {
        &self.series[span as usize]
    }
}

fn sum_series(answers: &Answers, span: Span) -> Vec<TrafficPoint> {
    let (mut by_end, mut first_asked, mut last_asked) = (BTreeMap::<u64, Vec<Interval>>::new(), u64::MAX, 0);
    for answer in answers.values() {
        let Answer::Report { asked_at, report } = answer else { continue };
        (first_asked, last_asked) = (first_asked.min(*asked_at), last_asked.max(*asked_at));
        for (end, interval) in span.ends(*asked_at).zip(&report.traffic[span as usize]) {
            by_end.entry(end).or_default().push(*interval);
        }
    }
    // An interval may have ended between the questions to two nodes. Their series are then one interval apart.
    by_end.retain(|end, _| *end <= first_asked && end + span.length_ms() > last_asked);
    let point = |(ended_at, parts): (u64, Vec<Interval>)| TrafficPoint {
        ended_at,
        sum: Interval {
            rates: parts.iter().map(|part| part.rates).sum(),
            sessions: parts.iter().map(|part| part.sessions).sum(),
            refused_logins: parts.iter().map(|part| part.refused_logins).sum(),
        },
        is_partial: parts.len() < answers.len(),
    };
    by_end.into_iter().map(point).collect()
}

#[cfg(test)]
mod tests {
    use flotilla_cluster::report::NodeReport;

    use super::*;

    #[test]
    fn series_are_summed_by_time_and_a_missing_node_is_marked() {
        let answer = |asked_at, counts: &[u64]| {
            let series = counts.iter().map(|&sessions| Interval { sessions, ..Interval::default() }).collect();
            let report = NodeReport { traffic: [series, Vec::new(), Vec::new()], ..NodeReport::default() };
            Answer::Report { asked_at, report: report.into() }
        };
        let answers = [(NodeId(1), answer(59_900, &[1, 2])), (NodeId(2), answer(60_100, &[10, 20]))].into();
        let points = sum_series(&answers, Span::QuarterHour);
        let points = Vec::from_iter(points.iter().map(|point| (point.ended_at, point.sum.sessions, point.is_partial)));
        assert_eq!(points, [(40_000, 2, true), (50_000, 21, false)]);
    }
}
