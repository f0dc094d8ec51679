//! Starts the session of an authenticated user (protocol rule 2.1).
//!
//! It reserves a slot, one unit of the user's session limit, in the Raft log. Then it opens the home folder and its
//! quota account.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_cluster::Lease;
use flotilla_model::command::OpenSession;
use flotilla_model::{Epoch, Refusal, SessionId, User};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::owner::{self, OpenReport};
use super::verify::{Login, unknown_user};
use crate::connection::Job;
use crate::connection::login_progress::Proof;
use crate::login_monitor::{RefusalCause, RefusalReason};
use crate::session::slot::{self, SlotError, SlotRequest};
use crate::session::{Lifecycle, Session};

/// The maximum wait for a new lease after the current one has ended.
const LEASE_WAIT: Duration = Duration::from_secs(8);
/// The time needed to reply to the client. A login stops waiting this long before its deadline.
const ANSWER_TIME: Duration = Duration::from_millis(250);
const NO_LEASE: &str = "this node has no lease in the cluster, it cannot reach a quorum";

pub(super) enum Admission {
    Admitted(Arc<Session>),
    /// The user's record has changed, so the credential must be verified again.
    UserChanged,
    Rejected(RefusalReason),
    Refused(RefusalReason),
    Unavailable(String),
}

/// A login that has proposed its `OpenSession` to the Raft log. Dropping it closes that session again, unless `kept` is
/// set.
struct PendingLogin {
    lifecycle: Arc<Lifecycle>,
    kept: bool,
    /// Marks the connection as busy while the client silently waits for its login reply. Otherwise another login of the
    /// user could treat this client as dead.
    _job: Job,
}

/// A place within the user's session limit that the cluster has granted, with the session's id and the node's lease.
struct GrantedSlot {
    pending: PendingLogin,
    lease: Arc<Lease>,
    id: SessionId,
}

impl Drop for PendingLogin {
    fn drop(&mut self) {
        if !self.kept {
            self.lifecycle.end("the login was not completed");
        }
    }
}

pub(super) async fn run(login: &Login<'_>, user: &Arc<User>, proof: &Proof) -> Admission {
    // `OpenSession` records the login. If the folders came after it, a second connection would not wait for them, and
    // an outage of the storage would leave them unmade for good.
    if login.core.awaits_first_folders(user) {
        if living_lease(login, None).await.is_none() {
            return Admission::Unavailable(NO_LEASE.into());
        }

        let owner = Arc::new(login.connection.login.as_owner(user).into_owned());
        if let Err(why) = login.core.make_first_folders(owner).await {
            return Admission::Refused(RefusalCause::NoSession.because(why));
        }
    }

    let asker = SlotRequest {
        cluster: &*login.core.services.cluster,
        connection: login.connection,
        username: &user.username,
        session: None,
        gone: CancellationToken::new(),
        latest: login.deadline - ANSWER_TIME,
    };
    match slot::take(&asker, || open(login, user, proof)).await {
        Ok(open) => finish(login, user, proof, open).await,
        Err(SlotError::Full(text)) => Admission::Refused(RefusalCause::SessionLimit.because(text)),
        Err(SlotError::Unavailable(why)) => Admission::Unavailable(why),
        Err(SlotError::Refused(refusal)) => refused(refusal),
    }
}

fn refused(refusal: Refusal) -> Admission {
    match refusal {
        Refusal::UserChanged { .. }
        | Refusal::UserNotFound { .. }
        | Refusal::UserDisabled { .. }
        | Refusal::UserExpired { .. } => Admission::UserChanged,
        other => Admission::Refused(RefusalCause::NoSession.because(other.to_string())),
    }
}

/// Proposes `OpenSession` to the Raft log under this node's lease. If the cluster has already ended that lease, waits
/// for a new lease and retries.
async fn open(login: &Login<'_>, user: &User, proof: &Proof) -> Result<GrantedSlot, SlotError> {
    let until = (Instant::now() + LEASE_WAIT).min(login.deadline - ANSWER_TIME);
    let mut over = None;
    loop {
        let Some(lease) = living_lease(login, over).await else {
            let why = match over {
                None => NO_LEASE,
                Some(_) => "this node lost its lease in the cluster",
            };
            return Err(SlotError::Unavailable(why.into()));
        };
        let (pending, report) = propose(login, user, proof, &lease).await.map_err(SlotError::Unavailable)?;
        match report {
            OpenReport::Opened(id) => return Ok(GrantedSlot { pending, lease, id }),
            OpenReport::Unavailable(why) => return Err(SlotError::Unavailable(why)),
            OpenReport::LeaseOver if Instant::now() < until => over = Some(lease.epoch()),
            OpenReport::LeaseOver => {
                return Err(SlotError::Unavailable("this node lost its lease in the cluster".into()));
            }
            OpenReport::Refused(refusal) => return Err(SlotError::Refused(refusal)),
        }
    }
}

/// Returns this node's valid lease, ignoring the ended lease `over`. Returns `None` if there is none within
/// [`Login::election_wait`].
async fn living_lease(login: &Login<'_>, over: Option<Epoch>) -> Option<Arc<Lease>> {
    let mut changes = login.core.services.cluster.lease_changes();
    let lives = |lease: &Arc<Lease>| !lease.is_dead() && Some(lease.epoch()) != over;
    let wait = changes.wait_for(|lease| lease.as_ref().is_some_and(lives));
    tokio::time::timeout(login.election_wait(), wait).await.ok()?.ok()?.clone()
}

/// Spawns the task that proposes `OpenSession` and later closes the session, even if this login is dropped. Waits up to
/// [`Login::election_wait`] for the proposal's outcome.
async fn propose(
    login: &Login<'_>,
    user: &User,
    proof: &Proof,
    lease: &Arc<Lease>,
) -> Result<(PendingLogin, OpenReport), String> {
    let (protocol, state) = (login.connection.protocol().name(), login.core.services.cluster.state());
    let open = OpenSession {
        username: user.username.clone(),
        incarnation: user.incarnation,
        credential_revision: user.credential_revision,
        remote: login.connection.remote().to_string(),
        protocol: login.connection.stored_protocol(protocol, false),
        method: proof.method(),
        ahead: login.core.services.ledger.wanted_at_open(user),
        handshake: login.connection.login.stored_handshake(proof),
    };
    drop(state);
    let wait = login.election_wait();
    let (lifecycle, report) = owner::start(login.core, login.connection, lease, open, wait);
    let pending = PendingLogin { lifecycle, kept: false, _job: login.connection.job() };
    match tokio::time::timeout(wait, report).await {
        Ok(Ok(report)) => Ok((pending, report)),
        Ok(Err(_)) => Err("this node is shutting down".into()),
        Err(_) => Err("no quorum answered in time".into()),
    }
}

/// Checks the user's login restrictions again after `OpenSession` is applied, and creates the session. This check sees
/// every earlier revocation, and a later revocation ends the connection.
async fn finish(login: &Login<'_>, user: &User, proof: &Proof, open: GrantedSlot) -> Admission {
    let GrantedSlot { mut pending, lease, id } = open;
    let current = login.core.services.cluster.state().user(&user.username).cloned();
    let Some(current) = current.filter(|now| now.incarnation == user.incarnation) else {
        return Admission::Rejected(unknown_user());
    };
    if let Err(why) = login.check(&current) {
        return Admission::Rejected(why);
    }
    if !login.has_current_code(&current, proof) {
        return Admission::UserChanged;
    }
    login.connection.login.requires_tls.store(current.rules.require_ftp_tls, Ordering::Relaxed);
    // The listeners check the lists too, but not for sshd's clients or for connections that are older than the entry.
    let (address, protocol) = (login.connection.remote().ip(), login.connection.protocol().filter_name());
    if let Some(range) = login.core.services.cluster.state().blocking_range(address, protocol) {
        return Admission::Rejected(RefusalReason::blocked(range));
    }
    let current = login.connection.login.as_owner(&current);
    match Session::enter(&login.core.services, login.connection, &pending.lifecycle, lease, id, &current).await {
        Ok(session) => {
            pending.kept = true;
            Admission::Admitted(session)
        }
        Err(why) => Admission::Refused(RefusalCause::NoSession.because(why)),
    }
}
