//! One attempt at a retention run. It works in a session of its user, so credits, fences, cuts and hooks apply.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::{Lease, RetriedCommand, RetryPolicy};
use flotilla_model::command::{OpenSession, RetentionReport, RulesCommand, RulesStep};
use flotilla_model::{Amount, Command, CutReason, RetentionRun, SessionId, User};

use super::RetentionFindings;
use super::walk::{Mode, Walk};
use crate::login::owner::{self, OpenReport};
use crate::session::Lifecycle;
use crate::{Connection, Core, EndReason, RequestSource, Session};

const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

struct Runner {
    core: Arc<Core>,
    connection: Arc<Connection>,
    lifecycle: Arc<Lifecycle>,
    lease: Arc<Lease>,
}

impl Drop for Runner {
    fn drop(&mut self) {
        self.lifecycle.end("the retention run has ended");
    }
}

/// Asks the log for the user's run, and works on it if this node gets it.
pub(super) async fn attempt(core: Arc<Core>, user: Arc<User>, method: &'static str) {
    let Some(lease) = core.services.cluster.lease().filter(|lease| !lease.is_dead() && !core.is_draining()) else {
        return;
    };
    let nowhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
    let connection = Connection::new(nowhere, nowhere);
    // The job keeps the session from being taken for a silent client's.
    let _job = connection.job();
    let open = OpenSession {
        username: user.username.clone(),
        incarnation: user.incarnation,
        credential_revision: user.credential_revision,
        remote: nowhere.to_string(),
        protocol: RetentionRun::PROTOCOL.into(),
        method: method.into(),
        ahead: Amount::ZERO,
        handshake: None,
    };
    let (lifecycle, report) = owner::start(&core, &connection, &lease, open, OPEN_TIMEOUT);
    let runner = Runner { core, connection, lifecycle, lease };
    if let Ok(OpenReport::Opened(id)) = report.await {
        // The rules may have changed before the session opened.
        let current = runner.core.services.cluster.state().user(&user.username).cloned();
        let Some(user) = current.filter(|now| now.incarnation == user.incarnation) else { return };
        let (found, is_complete) = RequestSource::Retention.scope(runner.work(id, &user)).await;
        runner.report(id, &user, found, is_complete).await;
    }
}

impl Runner {
    /// Removes the expired files. Returns the findings, and whether the walk reached its end.
    async fn work(&self, id: SessionId, user: &User) -> (RetentionFindings, bool) {
        let services = &self.core.services;
        match Session::enter(services, &self.connection, &self.lifecycle, Arc::clone(&self.lease), id, user).await {
            Ok(session) => {
                let mut walk = Walk::new(services, user, Mode::Remove(&session));
                let is_complete = walk.run().await.is_continue();
                (walk.found, is_complete)
            }
            Err(why) => (RetentionFindings { problem: Some(why), ..RetentionFindings::default() }, true),
        }
    }

    /// Records the result. An interrupted run stays open for another attempt, unless an admin has ended its session.
    async fn report(&self, runner: SessionId, user: &User, found: RetentionFindings, is_complete: bool) {
        let outcome = match self.connection.gate().check() {
            Err(reason @ EndReason::Cut(CutReason::Killed)) => Some(Err(reason.to_string())),
            Ok(()) if is_complete => Some(found.problem.map_or(Ok(()), Err)),
            _ => None,
        };
        if let Some(Err(error)) = &outcome {
            tracing::warn!(sender = "retention", username = %user.username, %error, "retention run failed");
            metrics::counter!("flotilla_retention_failures_total").increment(1);
        }
        let step = RulesStep::ReportRetention(RetentionReport { runner, removed: found.counts, outcome });
        let command = Command::Rules(RulesCommand { username: user.username.clone(), role: None, step });
        let retried = RetriedCommand::new(&self.lease, command, RetryPolicy::Endless);
        // Without an answer the run stays open.
        let _ = self.core.services.cluster.submit_with_retry(retried, drop).await;
    }
}
