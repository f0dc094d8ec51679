//! The state that russh's callbacks share with the task that runs the connection.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_net::startups::StartupPermit;
use flotilla_session::{Connection, EndReason, Session};
use parking_lot::Mutex;
use russh::Disconnect;
use russh::server::Handle;
use tokio::sync::SetOnce;
use tracing::{Instrument, Span};

use crate::shared::ServerState;
use crate::stream::StreamState;

/// How long to wait for russh's session [`Handle`] to become available. russh's `run_stream` provides the handle as
/// soon as the client has sent its identification string, well before any callback runs.
const HANDLE_WAIT: Duration = Duration::from_secs(1);
/// The time allowed for a keepalive to be queued and answered.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Peer {
    pub(crate) shared: Arc<ServerState>,
    pub(crate) connection: Arc<Connection>,
    pub(crate) stream: Arc<StreamState>,
    /// The tracing span that identifies the connection in each log line. russh's task has no span of its own, so every
    /// callback enters this span.
    pub(crate) span: Span,
    handle: SetOnce<Handle>,
    /// Counts the connection as unauthenticated. It is released at the end of the login.
    permit: Mutex<Option<StartupPermit>>,
    tried: Mutex<AttemptOutcome>,
    /// The reason for an orderly disconnect. If the connection is also closed by force, that reason is reported
    /// instead.
    end_reason: OnceLock<EndReason>,
}

/// The result of the client's login attempts so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum AttemptOutcome {
    #[default]
    Nothing,
    WrongCredential,
    /// The client is not at fault. Its credential was correct, or could not be checked.
    Blameless,
}

impl Peer {
    pub(crate) fn new(
        shared: Arc<ServerState>,
        connection: Arc<Connection>,
        stream: Arc<StreamState>,
        permit: StartupPermit,
    ) -> Arc<Self> {
        Arc::new(Peer {
            shared,
            connection,
            stream,
            span: Span::current(),
            handle: SetOnce::new(),
            permit: Mutex::new(Some(permit)),
            tried: Mutex::default(),
            end_reason: OnceLock::new(),
        })
    }

    pub(crate) fn set_handle(&self, handle: Handle) {
        let _ = self.handle.set(handle);
    }

    pub(crate) fn tried(&self) -> AttemptOutcome {
        *self.tried.lock()
    }

    pub(super) fn note_tried(&self, tried: AttemptOutcome) {
        *self.tried.lock() = tried;
    }

    /// Returns the handle to russh's session. It is always `Some` once the client has logged in.
    pub(super) fn handle(&self) -> Option<&Handle> {
        self.handle.get()
    }

    pub(super) async fn wait_for_handle(&self) -> Option<&Handle> {
        tokio::time::timeout(HANDLE_WAIT, self.handle.wait()).await.ok()
    }

    /// Stops counting the connection as unauthenticated, and adds the session id and user name to its span.
    pub(super) fn complete_login(&self, session: &Session) {
        drop(self.permit.lock().take());
        self.span.record("connection_id", tracing::field::display(session.id()));
        self.span.record("username", session.username().as_str());
    }

    /// Sends a keepalive. It is a global request that clients answer once they read it, if only with a failure.
    pub(crate) fn send_keepalive(&self) {
        let Some(handle) = self.handle.get().cloned() else { return };
        let greeting = async move {
            let _ = tokio::time::timeout(KEEPALIVE_TIMEOUT, handle.cancel_forward_tcpip(String::new(), 0)).await;
        };
        tokio::spawn(greeting.in_current_span());
    }

    /// Records the reason for an orderly disconnect. The first reason wins.
    pub(crate) fn set_end_reason(&self, why: EndReason) {
        let _ = self.end_reason.set(why);
    }

    /// Ends the session after its connection has ended.
    pub(crate) fn finish(&self) {
        if let Some(session) = self.stream.session() {
            let reason = self.connection.gate().ended().or(self.end_reason.get());
            session.finish(&reason.map_or("connection closed".to_owned(), ToString::to_string));
        }
    }

    /// Sends a disconnect message, after all data sent so far.
    pub(crate) async fn disconnect(&self, reason: Disconnect, text: String) {
        self.stream.note_disconnect();
        if let Some(handle) = self.wait_for_handle().await {
            // An error means that the connection is gone.
            let _ = handle.disconnect(reason, text, "en".into()).await;
        }
    }
}
