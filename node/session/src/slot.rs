//! Takes a slot of a user's limit, for a login and for a further channel alike: what is in the way is asked about and waited for, so
//! that no ghost keeps a user out (`docs/protocol.md` 2.5).

mod way;

use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_model::{Refusal, SessionId, Username};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::connection::Connection;
pub(crate) use way::ending;

/// The longest wait for sessions in the way that may be over (2.5).
pub(crate) const GHOST_WAIT: Duration = Duration::from_secs(8);

/// Why there is no slot.
pub(crate) enum NoSlot {
    /// All are held; the text names by whom.
    Full(String),
    /// The log refused for another reason.
    Refused(Refusal),
    Unavailable(String),
}

/// Who asks for a slot.
pub(crate) struct Asker<'a> {
    pub cluster: &'a dyn Cluster,
    pub connection: &'a Connection,
    pub username: &'a Username,
    /// The session that asks for a further one: it lives.
    pub session: Option<SessionId>,
    /// The client does not wait any more.
    pub gone: CancellationToken,
    pub latest: Instant,
}

/// Proposes with `ask` until there is a slot, the way is blocked, the time is over or the asker has gone.
pub(crate) async fn take<T, F>(asker: &Asker<'_>, ask: impl Fn() -> F) -> Result<T, NoSlot>
where
    F: Future<Output = Result<T, NoSlot>>,
{
    let mut until = None;
    loop {
        let refusal = match ask().await {
            Err(NoSlot::Refused(refusal @ Refusal::SessionLimitReached { .. })) => refusal,
            outcome => return outcome,
        };
        let until = *until.get_or_insert_with(|| (Instant::now() + GHOST_WAIT).min(asker.latest));
        // Others may take each slot that comes free: then the way is clear again and again.
        if !is_way_clear(asker, until).await || Instant::now() >= until {
            return Err(NoSlot::Full(format!("{refusal}: {}", way::describe(asker.cluster, &refusal))));
        }
    }
}

async fn is_way_clear(asker: &Asker<'_>, until: Instant) -> bool {
    tokio::select! {
        biased;
        () = asker.gone.cancelled() => false,
        _ = asker.connection.gate().closed() => false,
        is_clear = way::clear(asker.cluster, asker.username, asker.session, until) => is_clear,
    }
}
