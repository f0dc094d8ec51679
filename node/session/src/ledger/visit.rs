//! Enters the account of a mounted folder through the Raft log, and leaves it again (protocol rule 17.4).
//!
//! One task owns each visit. So an applied `Enter` gets its `Leave`, even if the session has stopped waiting for it.

use std::sync::Arc;

use flotilla_cluster::{Lease, RetriedCommand, RetryPolicy};
use flotilla_model::command::{AccountCommand, VisitStep};
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{AccountHandle, EnterError, EnterRequest, Inner, Ledger, account, counted};

type Entered = Result<AccountHandle, EnterError>;

/// The link from an [`AccountHandle`] to the task of its visit. Dropping it ends the visit.
pub(super) struct VisitGuard {
    _released: DropGuard,
    /// Cancelled when the task has ended.
    pub left: CancellationToken,
}

impl Ledger {
    /// Starts a session's use of the account of a folder that its user has mounted. It is safe to cancel and to repeat.
    pub async fn enter_folder(&self, request: EnterRequest, lease: Arc<Lease>) -> Entered {
        let (inner, (report, entered)) = (Arc::clone(&self.inner), oneshot::channel());
        self.inner
            .runtime
            .spawn(async move { inner.stop.run_until_cancelled(visit(&inner, request, lease, report)).await });
        match tokio::time::timeout(3 * self.inner.config.submit_deadline, entered).await {
            Ok(Ok(entered)) => entered,
            Ok(Err(_)) => Err(EnterError::NotEntered("this node is shutting down".into())),
            Err(_) => Err(EnterError::NotEntered("no quorum answered in time".into())),
        }
    }
}

async fn visit(inner: &Arc<Inner>, request: EnterRequest, lease: Arc<Lease>, report: oneshot::Sender<Entered>) {
    let (session, account) = (request.session.number, request.account);
    let command = |step| AccountCommand::Visit { session, account, step };
    let number = match submit_enter(inner, &lease, command(VisitStep::Enter)).await {
        Ok(number) => number,
        Err(why) => return drop(report.send(Err(EnterError::NotEntered(why)))),
    };
    let (released, left) = (CancellationToken::new(), CancellationToken::new());
    let _left = left.clone().drop_guard();
    match account::enter(inner, request, Arc::clone(&lease)).await {
        Ok(mut handle) => {
            let driver = Arc::clone(&handle.context.driver);
            handle.visit = Some(VisitGuard { _released: released.clone().drop_guard(), left });
            drop(report.send(Ok(handle)));
            released.cancelled().await;
            account::settled(&driver).await;
        }
        Err(error) => drop(report.send(Err(error))),
    }
    // Without an answer, the end of the epoch ends the visit.
    inner.submit_numbered(&lease, command(VisitStep::Leave(number)), drop).await;
}

/// Submits `Enter` until its outcome is known, and returns its number.
async fn submit_enter(inner: &Inner, lease: &Lease, command: AccountCommand) -> Result<u64, String> {
    let retried = RetriedCommand::new(lease, counted(command), RetryPolicy::UnlessSent(inner.config.submit_deadline));
    let mut last = 0;
    let submitted = inner.cluster.submit_with_retry(retried, |number| last = number).await;
    submitted.map_err(|error| error.to_string())?.reply.map_err(|refusal| refusal.to_string())?;
    Ok(last)
}
