//! What the callbacks share with the task that runs the connection.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use flotilla_session::{Connection, EndReason, Session};
use russh::Disconnect;
use russh::server::Handle;
use tokio::sync::SetOnce;
use tracing::{Instrument, Span};

use crate::shared::Shared;
use crate::sock::Wire;
use crate::startups::Place;

/// `run_stream` returns the handle as soon as the client has sent its identification: well before any callback.
const HANDLE_WAIT: Duration = Duration::from_secs(1);
/// A keepalive that cannot even be queued, or has no answer by then, is given up.
const GREETING_WAIT: Duration = Duration::from_secs(2);

pub(crate) struct Peer {
    pub(crate) shared: Arc<Shared>,
    pub(crate) connection: Arc<Connection>,
    pub(crate) wire: Arc<Wire>,
    /// A trusted proxy's own connection, as its health checks are.
    pub(crate) is_proxy: bool,
    /// Says in each log line whose connection it is about. russh's task has none, so every callback enters it.
    pub(crate) span: Span,
    handle: SetOnce<Handle>,
    /// Given back at the end of the login.
    place: Mutex<Option<Place>>,
    tried: Mutex<Tried>,
    /// Why we end the connection in order, where no cut says it.
    parting: OnceLock<EndReason>,
}

/// What the client has tried so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Tried {
    #[default]
    Nothing,
    WrongCredential,
    /// A right one, or one that could not be judged: no fault of its.
    Blameless,
}

impl Peer {
    pub(crate) fn new(
        shared: Arc<Shared>,
        connection: Arc<Connection>,
        wire: Arc<Wire>,
        place: Place,
        is_proxy: bool,
    ) -> Arc<Self> {
        Arc::new(Peer {
            shared,
            connection,
            wire,
            is_proxy,
            span: Span::current(),
            handle: SetOnce::new(),
            place: Mutex::new(Some(place)),
            tried: Mutex::default(),
            parting: OnceLock::new(),
        })
    }

    pub(crate) fn set_handle(&self, handle: Handle) {
        let _ = self.handle.set(handle);
    }

    pub(crate) fn tried(&self) -> Tried {
        *self.tried.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note_tried(&self, tried: Tried) {
        *self.tried.lock().unwrap_or_else(PoisonError::into_inner) = tried;
    }

    /// After the login, when it must be there.
    pub(super) fn handle(&self) -> Option<&Handle> {
        self.handle.get()
    }

    pub(super) async fn wait_for_handle(&self) -> Option<&Handle> {
        tokio::time::timeout(HANDLE_WAIT, self.handle.wait()).await.ok()
    }

    /// The login is over: makes room for others, and the log knows whose connection it is.
    pub(super) fn login_over(&self, session: &Session) {
        drop(self.place.lock().unwrap_or_else(PoisonError::into_inner).take());
        self.span.record("connection_id", tracing::field::display(session.id()));
        self.span.record("username", session.username().as_str());
    }

    /// A global request that clients answer, if only with a failure, once they read it.
    pub(crate) fn greet(&self) {
        let Some(handle) = self.handle.get().cloned() else { return };
        let greeting = async move {
            let _ = tokio::time::timeout(GREETING_WAIT, handle.cancel_forward_tcpip(String::new(), 0)).await;
        };
        tokio::spawn(greeting.in_current_span());
    }

    /// The first reason stands.
    pub(crate) fn part(&self, why: EndReason) {
        let _ = self.parting.set(why);
    }

    /// The connection is over: so is its session.
    pub(crate) fn finish(&self) {
        if let Some(session) = self.wire.session() {
            let reason = self.connection.gate().ended().or(self.parting.get());
            session.finish(&reason.map_or("connection closed".to_owned(), ToString::to_string));
        }
    }

    /// Ends the connection with a text, behind what was sent before.
    pub(crate) async fn disconnect(&self, reason: Disconnect, text: String) {
        self.wire.say_goodbye();
        if let Some(handle) = self.wait_for_handle().await {
            // An error means that the connection is gone.
            let _ = handle.disconnect(reason, text, "en".into()).await;
        }
    }
}
