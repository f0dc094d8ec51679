//! One attempt at a retention run. It works in a session of its user.

use std::sync::Arc;

use flotilla_cluster::{RetriedCommand, RetryPolicy};
use flotilla_model::command::{RetentionReport, RulesCommand, RulesStep};
use flotilla_model::{Command, CutReason, RetentionRun, User};

use super::RetentionFindings;
use super::walk::{Mode, Walk};
use crate::jobs::slotless::Slotless;
use crate::{Core, EndReason, RequestSource};

/// Asks the log for the user's run, and works on it if this node gets it.
pub(super) async fn attempt(core: Arc<Core>, user: Arc<User>, method: &'static str) {
    let Some(lease) = core.services.cluster.lease().filter(|lease| !lease.is_dead() && !core.is_draining()) else {
        return;
    };
    let words = [RetentionRun::PROTOCOL, method, "the retention run has ended"];
    let Ok(runner) = Slotless::open(core, lease, &user, words).await else { return };
    // The rules may have changed before the session opened.
    let current = runner.core.services.cluster.state().user(&user.username).cloned();
    let Some(user) = current.filter(|now| now.incarnation == user.incarnation) else { return };
    let (found, is_complete) = RequestSource::Retention.scope(work(&runner, &user)).await;
    report(&runner, &user, found, is_complete).await;
}

/// Removes the expired files. Returns the findings, and whether the walk reached its end.
async fn work(runner: &Slotless, user: &User) -> (RetentionFindings, bool) {
    let services = &runner.core.services;
    match runner.enter(user).await {
        Ok(session) => {
            let mut walk = Walk::new(services, user, Mode::Remove(&session));
            let is_complete = walk.run().await.is_continue();
            (walk.found, is_complete)
        }
        Err(why) => (RetentionFindings { problem: Some(why), ..RetentionFindings::default() }, true),
    }
}

/// Records the result. An interrupted run stays open for another attempt, unless an admin has ended its session.
async fn report(runner: &Slotless, user: &User, found: RetentionFindings, is_complete: bool) {
    let outcome = match runner.connection.gate().check() {
        Err(reason @ EndReason::Cut(CutReason::Killed)) => Some(Err(reason.to_string())),
        Ok(()) if is_complete => Some(found.problem.map_or(Ok(()), Err)),
        _ => None,
    };
    if let Some(Err(error)) = &outcome {
        tracing::warn!(sender = "retention", username = %user.username, %error, "retention run failed");
        metrics::counter!("flotilla_retention_failures_total").increment(1);
    }
    let step = RulesStep::ReportRetention(RetentionReport { runner: runner.id, removed: found.counts, outcome });
    let command = Command::Rules(RulesCommand { username: user.username.clone(), role: None, step });
    let retried = RetriedCommand::new(&runner.lease, command, RetryPolicy::Endless);
    // Without an answer the run stays open.
    let _ = runner.core.services.cluster.submit_with_retry(retried, drop).await;
}
