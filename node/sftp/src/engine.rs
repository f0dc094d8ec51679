//! Turns SFTP packets into concurrent calls on a session's [`Files`], and replies in request order.
//!
//! [`Engine::feed`] runs in the connection's own loop and **never waits for output**. A request that does not finish
//! inline becomes a bounded job that replies through [`ReplySink`].
//!
//! `feed` may wait for memory to hold WRITE payloads and paths. That memory is freed when the storage has taken the
//! bytes. If the wait would depend on the client reading, the channel is closed instead.

mod admit;
mod budget;
mod complete;
mod conflict;
mod dispatch;
mod handles;
mod inline;
mod inline_job;
mod memory;
mod progress;
mod reorder;
mod schedule;
mod sender;
mod shared;
mod work;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_session::{Client, Files, Habit};
use tokio::time::{Instant, timeout_at};

pub use budget::Budget;
use shared::EngineCore;

use crate::codec::Assembler;

/// The cap on a session's reply memory if the storage backend prefetches file data itself. With such a backend, more
/// concurrent READs would only waste memory.
const MAX_REPLY_BYTES_WITH_READ_AHEAD: usize = 1 << 20;

/// The output for inline replies, which are those that are ready before [`Engine::feed`] returns.
pub trait InlineSink: Send {
    /// Queues a whole reply. Must not block.
    fn reply(&mut self, reply: Bytes);
    /// Returns whether the peer can take more now, which means that no earlier reply is still waiting.
    fn window_open(&self) -> bool;
}

/// The output for replies that are sent in the background, outside [`Engine::feed`]. It is called from one task at a
/// time.
#[async_trait]
pub trait ReplySink: Send + Sync + 'static {
    /// Sends one reply, and waits until the channel has accepted it. Its bytes must not be interleaved with other
    /// output.
    async fn send(&self, reply: Bytes) -> Result<(), ChannelClosed>;
    /// Closes the channel. Nothing is sent afterwards. It is called at most once, and never after
    /// [`FeedResult::Close`].
    async fn close(&self, reason: CloseReason);
}

/// The channel is gone: nothing can be sent any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("channel is gone")]
pub struct ChannelClosed;

/// The caller's next step after [`Engine::feed`].
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeedResult {
    Continue,
    /// Close the channel and drop the engine.
    Close(CloseReason),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CloseReason {
    #[error("protocol error: {0}")]
    Protocol(String),
    /// The client has exceeded a limit on outstanding work.
    #[error("too much is outstanding: {0}")]
    Overload(&'static str),
    #[error("session ended: {0}")]
    SessionOver(String),
    /// CLOSE has failed, and the client would ignore that answer.
    #[error("CLOSE has failed: {0}")]
    FailedClose(String),
    #[error("channel is gone")]
    Gone,
    /// [`Engine::shutdown`] was called.
    #[error("shut down")]
    Shutdown,
}

/// The limits of one engine.
#[derive(Clone, Debug)]
pub struct Config {
    /// The maximum number of concurrent jobs.
    pub running_jobs: usize,
    /// The maximum number of requests whose reply has not been sent. Exceeding it closes the channel.
    pub outstanding_requests: usize,
    /// The maximum bytes of WRITE payloads and paths held at once. Beyond it, `feed` waits.
    pub payload_bytes: usize,
    /// The maximum bytes of data, listing and name replies that are being built or wait to be sent.
    pub reply_bytes: usize,
    /// The bytes of finished replies that may wait for a slow client. Beyond this, requests for data, listings and
    /// names are delayed, because working further ahead gains nothing.
    ///
    /// Replies that are waiting for an earlier request to finish do not count.
    pub unsent_bytes: usize,
    /// The maximum bytes of replies that one call of [`Engine::feed`] writes directly to its [`InlineSink`].
    pub inline_bytes: usize,
    pub open_handles: usize,
    /// The memory for WRITE data and paths that all sessions of the node share. Even if it is used up, each session may
    /// hold one request.
    pub node_payloads: Budget,
    /// The memory for replies that all sessions of the node share. Even if it is used up, each session may hold one
    /// reply.
    pub node_replies: Budget,
    /// How long [`Engine::finish`] waits for jobs.
    pub finish_limit: Duration,
    /// The client's SSH banner, if it is known.
    pub banner: String,
    /// Whether RENAME is served as posix-rename, which replaces a file. The SFTP specification forbids that.
    pub rename_replaces: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            running_jobs: 64,
            outstanding_requests: 64 * 1024,
            payload_bytes: 16 << 20,
            reply_bytes: 16 << 20,
            unsent_bytes: 4 << 20,
            inline_bytes: 512 << 10,
            open_handles: 256,
            node_payloads: Budget::of_this_process(),
            node_replies: Budget::of_this_process(),
            finish_limit: Duration::from_secs(10),
            banner: String::new(),
            rename_replaces: false,
        }
    }
}

/// Serves one SFTP channel. Dropping the engine shuts it down, and cleans up unclosed files in the background.
pub struct Engine {
    shared: Arc<EngineCore>,
    assembler: Assembler,
    /// The version in the client's INIT, once that has arrived.
    version: Option<u32>,
    /// The write length that the client has been told. An upload of only such WRITEs seems interrupted.
    write_length: Option<usize>,
    has_got_real_path: bool,
}

impl Engine {
    /// Creates an engine. It must be called within a tokio runtime, on which the jobs then run.
    pub fn new(files: Arc<dyn Files>, mut config: Config, out: Arc<dyn ReplySink>) -> Self {
        if files.reads_ahead() {
            config.reply_bytes = config.reply_bytes.min(MAX_REPLY_BYTES_WITH_READ_AHEAD);
        }
        let shared = Arc::new(EngineCore::new(files, config, out));
        Self { shared, assembler: Assembler::default(), version: None, write_length: None, has_got_real_path: false }
    }

    /// Processes bytes received on the channel. It may wait for memory to hold a request, but never for the client to
    /// read replies.
    pub async fn feed(&mut self, bytes: &[u8], inline: &mut dyn InlineSink) -> FeedResult {
        match self.dispatch(bytes, inline).await {
            Ok(()) => FeedResult::Continue,
            Err(reason) => {
                self.shared.end(reason.clone());
                FeedResult::Close(reason)
            }
        }
    }

    fn client(&self) -> Client {
        self.shared.channel().client
    }

    /// Handles the client's EOF, before [`Self::finish`]. For some clients it stands for a CLOSE of each upload.
    pub fn note_eof(&self) {
        if !self.client().has(Habit::ClosesByEof) {
            return;
        }

        self.shared.change_and_notify(|state, _| {
            for handle in state.schedule.open_uploads() {
                let sequence = state.reorder.push_request();
                state.schedule.push_handle(0, sequence, handle, work::HandleWork::Close, None);
            }
            // The client has sent none of these requests, so it must get no answer.
            state.on_client_gone();
        });
    }

    /// Ends the session. No queued request starts and nothing more is sent. Each unclosed file is cleaned up with
    /// `OpenFile::abandon` once its running jobs have ended.
    pub fn shutdown(&mut self) {
        self.shared.end(CloseReason::Shutdown);
    }

    /// Completes the pending requests on open files after the client has left, without replies. Unclosed files are then
    /// cleaned up with `OpenFile::abandon`.
    ///
    /// Returns `false` if this takes longer than [`Config::finish_limit`]. Queued requests are then dropped, and
    /// running ones continue in the background.
    ///
    /// Path operations that have not begun are always dropped. A late REMOVE or RENAME could undo a result that the
    /// client's next session has already seen.
    pub async fn finish(mut self) -> bool {
        let until = Instant::now() + self.shared.config.finish_limit;
        self.shared.change_and_notify(|state, _| state.on_client_gone());
        // Requests that have not started by the deadline are dropped.
        let _ = timeout_at(until, self.shared.done()).await;
        self.shutdown();
        timeout_at(until, self.shared.quiet()).await.is_ok()
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.shutdown();
    }
}
