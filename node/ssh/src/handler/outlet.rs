//! Sends the engine's replies to russh's bounded queue, without exceeding the channel's window.
//!
//! russh buffers data beyond a window, and stops reading its queue until that window opens. If the client has closed
//! the channel, the window never opens, and all other channels of the connection would hang. [`ChannelWriteHalf`]
//! tracks the window as russh does.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_sftp::{ChannelClosed, CloseReason, InlineSink, ReplySink};
use futures::FutureExt;
use russh::ChannelWriteHalf;
use russh::server::Msg;
use tokio::sync::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::Instrument;

/// The maximum size of one outgoing channel data message. A client may accept larger messages, but russh limits only
/// the number of queued messages, so this size bounds the queue's memory.
const MAX_MESSAGE_BYTES: usize = 32 << 10;

/// The number of short replies that may wait until russh's task has yielded.
const MAX_DEFERRED: usize = 4;
/// How long the end of a channel waits for earlier replies. It passes only if the client does not read.
const LAST_REPLIES_TIMEOUT: Duration = Duration::from_secs(1);

/// The sending side of one channel.
pub(super) struct Outlet {
    channel: ChannelWriteHalf<Msg>,
    /// Held while a reply is sent: it must stay contiguous on the channel.
    /// It guards the deferred replies, which precede all further output.
    send_lock: Mutex<Vec<Bytes>>,
    /// Cancelled when the pending replies will never be read.
    reader_gone: CancellationToken,
    closed: AtomicBool,
}

impl Outlet {
    pub(super) fn new(channel: ChannelWriteHalf<Msg>) -> Arc<Self> {
        let (send_lock, reader_gone, closed) = Default::default();
        Arc::new(Outlet { channel, send_lock, reader_gone, closed })
    }

    /// Returns whether our close, the channel's last message, has been sent.
    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Returns a guard that, when dropped, cancels the sends that wait for the window.
    pub(super) fn reader_guard(&self) -> DropGuard {
        self.reader_gone.clone().drop_guard()
    }

    /// Sends a text to the client's standard error, if it fits into the window.
    pub(super) async fn send_stderr(&self, text: String) {
        if text.len() <= self.channel.writable_packet_size().await {
            let _ = self.channel.extended_data_bytes(1, text).await;
        }
    }

    /// Sends an exit status and EOF, and closes the channel.
    pub(super) async fn end(&self, status: u32) {
        self.send_last_replies().await;
        // Errors mean that the connection is gone.
        let _ = self.channel.exit_status(status).await;
        let _ = self.channel.eof().await;
        self.send_close().await;
    }

    /// Closes the channel after all data sent so far.
    pub(super) async fn send_close(&self) {
        self.send_last_replies().await;
        let _ = self.channel.close().await;
        self.closed.store(true, Ordering::Release);
    }

    async fn send_last_replies(&self) {
        let _ = tokio::time::timeout(LAST_REPLIES_TIMEOUT, self.send(Bytes::new())).await;
    }

    /// Leaves a short reply to a task that runs on this thread once russh's task has yielded. Returns whether it did.
    ///
    /// russh's task wakes itself if it adds to its own queue. tokio then wakes another thread, which costs more than a
    /// small request.
    fn defer(self: &Arc<Self>, reply: &Bytes) -> bool {
        let Ok(mut deferred) = self.send_lock.try_lock() else { return false };
        if reply.len() > MAX_MESSAGE_BYTES || deferred.len() == MAX_DEFERRED {
            return false;
        }
        deferred.push(reply.clone());
        if deferred.len() == 1 {
            let outlet = Arc::clone(self);
            tokio::spawn(async move { outlet.send(Bytes::new()).await });
        }
        true
    }

    async fn write(&self, mut reply: Bytes) -> Result<(), ChannelClosed> {
        while !reply.is_empty() {
            let part = reply.split_to(reply.len().min(MAX_MESSAGE_BYTES));
            tokio::select! {
                biased;
                sent = self.channel.data_bytes(part) => sent.map_err(|_| ChannelClosed)?,
                () = self.reader_gone.cancelled() => return Err(ChannelClosed),
            }
        }
        Ok(())
    }
}

/// Sends the replies of background SFTP requests. Each send waits for the channel's window and for space in russh's
/// queue, which provides back-pressure.
#[async_trait]
impl ReplySink for Outlet {
    async fn send(&self, reply: Bytes) -> Result<(), ChannelClosed> {
        let mut deferred = self.send_lock.lock().await;
        self.write(std::mem::take(&mut *deferred).concat().into()).await?;
        self.write(reply).await
    }

    async fn close(&self, reason: CloseReason) {
        tracing::info!(sender = "ssh", %reason, "channel closed");
        self.send_close().await;
    }
}

/// Sends the SFTP replies that are ready during russh's data callback.
pub(super) struct InlineSender<'a> {
    pub(super) outlet: &'a Arc<Outlet>,
    /// Whether the SFTP engine may send ordinary replies through this sender. If `false`, the engine uses this sender
    /// only for a final error reply before the channel closes.
    pub(super) open: bool,
}

impl InlineSink for InlineSender<'_> {
    /// Sends a reply without waiting. If the window or queue is full, or another reply is being sent, a spawned task
    /// finishes the send. `window_open` returns `false` until then.
    fn reply(&mut self, reply: Bytes) {
        if self.outlet.defer(&reply) {
            return;
        }
        let outlet = Arc::clone(self.outlet);
        let mut sent = Box::pin(tokio::task::unconstrained(async move { outlet.send(reply).await }));
        if (&mut sent).now_or_never().is_none() {
            tokio::spawn(sent.in_current_span());
        }
    }

    fn window_open(&self) -> bool {
        self.open && self.outlet.send_lock.try_lock().is_ok()
    }
}
