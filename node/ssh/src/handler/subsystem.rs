//! Handles `subsystem sftp` requests. It reserves a slot (one unit of the user's `max_sessions`) without blocking
//! russh's loop, and then starts the SFTP engine.

use std::sync::Arc;

use flotilla_session::{ChannelRefused, Files};
use flotilla_sftp::{Engine, FeedResult, ReplySink};
use futures::FutureExt;
use parking_lot::{Mutex, MutexGuard};
use russh::server::{Handle, Session};
use russh::{ChannelId, server};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::Instrument;

use super::channels::{ChannelStage, SftpChannel, Slot, end, spawn_end};
use super::outlet::{InlineSender, Outlet};
use super::{Handler, HandlerError, refuse};

/// The maximum number of bytes buffered before the engine starts. Clients send INIT without waiting for our answer, but
/// have no reason to send more than a few requests.
const MAX_EARLY: usize = 256 * 1024;

/// The state of an SFTP channel that is starting. It waits to be admitted under the user's `max_sessions`, and then
/// processes the data that arrived meanwhile.
pub(super) enum PendingChannel {
    /// The channel is not ready yet, and buffers incoming data in `early`. Dropping `_asks` cancels the channel's wait
    /// for admission under `max_sessions`.
    Waiting {
        early: Vec<u8>,
        _asks: DropGuard,
    },
    Ready(Box<SftpChannel>),
    /// The server refused the channel, or the client closed it.
    Closed,
}

pub(super) fn lock(starting: &Mutex<PendingChannel>) -> MutexGuard<'_, PendingChannel> {
    starting.lock()
}

/// Cancels the start of a channel that is being closed.
pub(super) fn cancel_start(starting: &Mutex<PendingChannel>) {
    if let PendingChannel::Ready(serving) = std::mem::replace(&mut *lock(starting), PendingChannel::Closed) {
        spawn_end(*serving);
    }
}

/// Buffers data that arrives before the engine starts. Returns `false` if it would exceed [`MAX_EARLY`].
pub(super) fn buffer_early(early: &mut Vec<u8>, data: &[u8]) -> bool {
    let fits = early.len() + data.len() <= MAX_EARLY;
    if fits {
        early.extend_from_slice(data);
    }
    fits
}

impl Handler {
    pub(super) fn start_subsystem(
        &mut self,
        id: ChannelId,
        name: &str,
        session: &mut Session,
    ) -> Result<(), HandlerError> {
        let (Some(files), Some(handle)) = (self.login.session().cloned(), self.peer.handle().cloned()) else {
            return refuse::silently(id, session);
        };
        let outlet = match self.channels.stages.get(&id) {
            Some(ChannelStage::Open(outlet)) if name == "sftp" => Arc::clone(outlet),
            // An unknown subsystem, or a second request, which would put two sessions into one slot (protocol rule
            // 2.2).
            _ => return refuse::silently(id, session),
        };
        let mut config = self.peer.shared.config.engine.clone();
        config.banner = self.peer.connection.client().to_owned();
        let stage = begin(id, files, handle, outlet, config, session)?;
        self.channels.stages.insert(id, stage);
        Ok(())
    }
}

/// Starts SFTP on a channel. A connection's first channel starts at once, because the login already counted it against
/// `max_sessions`. Further channels wait for admission in a spawned task.
fn begin(
    id: ChannelId,
    files: Arc<flotilla_session::Session>,
    handle: Handle,
    outlet: Arc<Outlet>,
    config: flotilla_sftp::Config,
    session: &mut server::Session,
) -> Result<ChannelStage, HandlerError> {
    let asker = Arc::clone(&files);
    let mut asked = Box::pin(async move { asker.open_channel().await });
    match (&mut asked).now_or_never() {
        Some(Ok(())) => {
            session.channel_success(id)?;
            Ok(ChannelStage::Serving(Box::new(serve(files, outlet, config))))
        }
        // Only an ended session is refused at once, so the client would not read the reason.
        Some(Err(ChannelRefused(_))) => {
            session.channel_failure(id)?;
            Ok(ChannelStage::Open(outlet))
        }
        None => {
            let given_up = CancellationToken::new();
            let waiting = PendingChannel::Waiting { early: Vec::new(), _asks: given_up.clone().drop_guard() };
            let starting = Arc::new(Mutex::new(waiting));
            let shared = Arc::clone(&starting);
            let answered = async move {
                let answer = tokio::select! {
                    biased;
                    answer = asked => answer,
                    () = given_up.cancelled() => return,
                };
                match answer {
                    Ok(()) => succeed(id, serve(files, outlet, config), &handle, &shared).await,
                    Err(ChannelRefused(text)) => fail(id, text, &outlet, &handle, &shared).await,
                }
            };
            tokio::spawn(answered.in_current_span());
            Ok(ChannelStage::Starting(starting))
        }
    }
}

fn serve(files: Arc<flotilla_session::Session>, outlet: Arc<Outlet>, config: flotilla_sftp::Config) -> SftpChannel {
    let slot = Slot(Arc::clone(&files));
    let engine = Engine::new(files as Arc<dyn Files>, config, Arc::clone(&outlet) as Arc<dyn ReplySink>);
    SftpChannel { engine, slot, _reader: outlet.reader_guard(), outlet }
}

async fn fail(id: ChannelId, text: String, outlet: &Outlet, handle: &Handle, starting: &Mutex<PendingChannel>) {
    *lock(starting) = PendingChannel::Closed;
    outlet.send_stderr(format!("{text}\r\n")).await;
    // Errors mean that the connection is gone.
    let _ = handle.channel_failure(id).await;
    outlet.send_close().await;
}

/// Confirms the subsystem request, and feeds the data that arrived early to the SFTP engine. Only afterwards may
/// russh's data callback feed new data to the engine.
async fn succeed(id: ChannelId, mut serving: SftpChannel, handle: &Handle, starting: &Mutex<PendingChannel>) {
    let _ = handle.channel_success(id).await;
    loop {
        let early = match &mut *lock(starting) {
            PendingChannel::Waiting { early, .. } => std::mem::take(early),
            PendingChannel::Ready(_) | PendingChannel::Closed => break,
        };
        if early.is_empty() {
            let mut state = lock(starting);
            match &*state {
                PendingChannel::Waiting { early, .. } if early.is_empty() => {
                    *state = PendingChannel::Ready(Box::new(serving));
                    return;
                }
                PendingChannel::Waiting { .. } => continue,
                PendingChannel::Ready(_) | PendingChannel::Closed => break,
            }
        }
        // Outside russh's loop, every request becomes a job.
        let mut inline = InlineSender { outlet: &serving.outlet, open: false };
        if let FeedResult::Close(reason) = serving.engine.feed(&early, &mut inline).await {
            *lock(starting) = PendingChannel::Closed;
            serving.outlet.close(reason).await;
            break;
        }
    }
    end(serving).await;
}
