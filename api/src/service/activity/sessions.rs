//! Streams the current sessions, and then changes to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{CutReason, Session, SessionId};
use futures::Stream;

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::{Caller, Service};

/// The minimum time between two updates. Changes within it are coalesced.
const COALESCE_DELAY: Duration = Duration::from_millis(200);
/// The maximum number of sessions per message.
const BATCH: usize = 500;

/// One update in a session stream.
#[derive(Clone, Debug, Default)]
pub struct SessionUpdate {
    pub log_index: u64,
    /// The new or changed sessions. A session that is being forcibly closed comes with the reason.
    pub sessions: Vec<(Arc<Session>, Option<CutReason>)>,
    pub ended: Vec<SessionId>,
    /// Whether this message completes the initial list of sessions. Later messages report only changes.
    pub complete: bool,
}

type View = BTreeMap<SessionId, (Arc<Session>, Option<CutReason>)>;

impl Service {
    /// Streams session updates. A non-empty `username` selects only that user's sessions.
    pub async fn watch_sessions(
        self: Arc<Self>,
        caller: Caller,
        username: String,
    ) -> Result<impl Stream<Item = Result<SessionUpdate, ApiError>> + Send + use<>, ApiError> {
        caller.authorize(Verb::ListSessions)?;
        self.state(false).await?;
        let applied = self.cluster.applied();
        let watch = Watch {
            service: self,
            caller,
            username: flotilla_auth::name::username(&username).map_or(username, String::from),
            applied,
            known: View::new(),
            ready: Vec::new().into_iter(),
            begun: false,
            failed: false,
        };
        Ok(futures::stream::unfold(watch, Watch::next))
    }
}

struct Watch {
    service: Arc<Service>,
    caller: Caller,
    username: String,
    applied: tokio::sync::watch::Receiver<u64>,
    known: View,
    ready: std::vec::IntoIter<SessionUpdate>,
    begun: bool,
    failed: bool,
}

impl Watch {
    async fn next(mut self) -> Option<(Result<SessionUpdate, ApiError>, Watch)> {
        loop {
            if self.failed {
                return None;
            }
            if let Some(message) = self.ready.next() {
                return Some((Ok(message), self));
            }
            if self.begun {
                self.applied.changed().await.ok()?;
                tokio::time::sleep(COALESCE_DELAY).await;
            }
            self.applied.borrow_and_update();
            match self.service.reauthorize(&self.caller, Verb::ListSessions) {
                Ok(caller) => self.caller = caller,
                Err(error) => {
                    self.failed = true;
                    return Some((Err(error), self));
                }
            }
            self.ready = self.collect_updates().into_iter();
        }
    }

    fn collect_updates(&mut self) -> Vec<SessionUpdate> {
        let state = self.service.local_state();
        let wanted = |session: &Session| {
            (self.username.is_empty() || session.username.as_str() == self.username)
                && self.caller.sees_session(&state, session)
        };
        let now: View = state
            .live_sessions()
            .filter(|session| wanted(session))
            .map(|session| (session.id, (Arc::clone(session), state.session_cut(session))))
            .collect();
        let news: Vec<_> =
            now.iter().filter(|(id, row)| self.known.get(id) != Some(row)).map(|(_, row)| row.clone()).collect();
        let mut ended: Vec<_> = self.known.keys().filter(|id| !now.contains_key(id)).copied().collect();
        self.known = now;
        let log_index = state.applied_index();
        let mut messages: Vec<SessionUpdate> = news
            .chunks(BATCH)
            .map(|sessions| SessionUpdate { log_index, sessions: sessions.to_vec(), ..SessionUpdate::default() })
            .collect();
        if messages.is_empty() && (!ended.is_empty() || !self.begun) {
            messages.push(SessionUpdate { log_index, ..SessionUpdate::default() });
        }
        if let Some(last) = messages.last_mut() {
            last.ended.append(&mut ended);
            last.complete = !self.begun;
        }
        self.begun = true;
        messages
    }
}
