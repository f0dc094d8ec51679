//! Takes a slot, one unit of a user's `max_sessions`, for a login or an additional channel.
//!
//! At the limit, it checks whether the user's other sessions are alive and waits for dead ones to end, so that they
//! cannot lock the user out (protocol rule 2.5).

mod holders;

use std::time::Duration;

use flotilla_cluster::{Cluster, new_request_id};
use flotilla_model::command::PortalStep;
use flotilla_model::{CommandId, CommandOutput, Refusal, SessionId, Username};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::connection::Connection;
pub(crate) use holders::ending_sessions;

/// The longest wait for sessions that may be dead to end, as when they use up a user's session limit (protocol rule
/// 2.5).
pub(crate) const DEAD_SESSION_WAIT: Duration = Duration::from_secs(8);

/// The reason why the user was not granted another session or channel.
pub(crate) enum SlotError {
    /// The user's session limit is reached. The text names the sessions that use it.
    Full(String),
    /// The cluster refused for a reason other than the session limit.
    Refused(Refusal),
    Unavailable(String),
}

/// A request for one unit of a user's session limit.
pub(crate) struct SlotRequest<'a> {
    pub cluster: &'a dyn Cluster,
    pub connection: &'a Connection,
    pub username: &'a Username,
    /// The session that requests an additional channel, or `None` for a login. It is skipped when the user's sessions
    /// are checked for dead clients.
    pub session: Option<SessionId>,
    /// Cancelled when the client stops waiting.
    pub gone: CancellationToken,
    pub latest: Instant,
}

/// Requests one unit of the user's session limit by calling `ask`. If the limit is reached, waits for a dead or closing
/// session to end, and retries.
///
/// Gives up if live sessions use the whole limit, the time runs out or the client leaves.
pub(crate) async fn take<T, F>(request: &SlotRequest<'_>, ask: impl Fn() -> F) -> Result<T, SlotError>
where
    F: Future<Output = Result<T, SlotError>>,
{
    let mut until = None;
    loop {
        let refusal = match ask().await {
            Err(SlotError::Refused(refusal @ Refusal::SessionLimitReached { .. })) => refusal,
            outcome => return outcome,
        };
        let until = *until.get_or_insert_with(|| (Instant::now() + DEAD_SESSION_WAIT).min(request.latest));
        // Check the deadline too, because other logins may take each freed slot, and the loop would never end.
        let is_free = slot_becomes_free(request, until).await
            || ends_guest(request, until).await && slot_becomes_free(request, until).await;
        if !is_free || Instant::now() >= until {
            return Err(SlotError::Full(format!("{refusal}: {}", holders::describe(request.cluster, &refusal))));
        }
    }
}

async fn slot_becomes_free(request: &SlotRequest<'_>, until: Instant) -> bool {
    tokio::select! {
        biased;
        () = request.gone.cancelled() => false,
        _ = request.connection.gate().closed() => false,
        is_clear = holders::probe_and_wait(request.cluster, request.username, request.session, until) => is_clear,
    }
}

/// Has the log cut a session of one of the user's guests, and returns whether it has (protocol rule 24.9).
async fn ends_guest(request: &SlotRequest<'_>, until: Instant) -> bool {
    let state = request.cluster.state();
    let has_guest = state.user_sessions(request.username).any(|row| row.link().is_some());
    let Some(user) = state.user(request.username).filter(|_| has_guest && request.connection.link.get().is_none())
    else {
        return false;
    };
    let (id, wait) = (CommandId::Request(new_request_id()), until.saturating_duration_since(Instant::now()));
    let outcome = request.cluster.submit(id, "login", PortalStep::MakeRoom.of(user), wait).await;
    outcome.is_ok_and(|outcome| matches!(outcome.reply, Ok(CommandOutput::Revoked { .. })))
}
