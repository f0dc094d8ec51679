//! Counts a connection's file-transfer channels against the user's session limit. Each concurrent channel takes one
//! unit of that limit, called a slot (protocol rule 2.2).

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::{RetriedCommand, RetryPolicy};
use flotilla_model::Command;
use flotilla_model::command::AddSlot;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::Session;
use crate::login_monitor::{RefusalCause, RefusedClient};
use crate::session::slot::{self, DEAD_SESSION_WAIT, SlotError, SlotRequest};
use crate::text::bounded_text;

/// The longest wait for a quorum when a connection opens an additional channel. Logins have the same timeout.
const SLOT_WAIT: Duration = Duration::from_secs(5);
/// The time needed to reply to the client. A request for a channel stops waiting this long before its deadline.
const ANSWER_TIME: Duration = Duration::from_millis(250);

/// The reason for refusing a file-transfer channel. The text goes to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ChannelRefused(pub String);

#[derive(Clone, Copy)]
struct Counts {
    open: u32,
    /// The number of channels that the client has closed, and that are still finishing their last requests.
    ending: u32,
    slots: u32,
}

pub(super) struct Channels {
    counts: Mutex<Counts>,
    /// Notified when a channel closes.
    left: Notify,
    /// Lets only one new channel at a time request a slot, one unit of the user's session limit. A channel that has
    /// waited for this lock may find a free slot, and then needs no request.
    request_lock: Arc<tokio::sync::Mutex<()>>,
}

impl Default for Channels {
    fn default() -> Self {
        Channels {
            counts: Mutex::new(Counts { open: 0, ending: 0, slots: 1 }),
            left: Notify::new(),
            request_lock: Arc::default(),
        }
    }
}

impl Channels {
    fn take_free(&self) -> bool {
        let mut counts = self.counts.lock();
        let free = counts.open < counts.slots;
        counts.open += u32::from(free);
        free
    }

    /// Gives a new channel a slot, one unit of the user's session limit, that this connection holds but does not use.
    /// Returns whether a slot was free. If another channel is ending, waits for its slot, at most until the deadline
    /// `until`.
    async fn take_or_wait(&self, until: Instant) -> bool {
        loop {
            let left = self.left.notified();
            tokio::pin!(left);
            left.as_mut().enable();
            if self.take_free() {
                return true;
            }
            if self.counts.lock().ending == 0 || timeout_at(until, left).await.is_err() {
                return false;
            }
        }
    }
}

impl Session {
    /// Counts a new file-transfer channel against the user's session limit. The login covers the first channel, and
    /// each concurrent one counts as another session (protocol rule 2.2).
    ///
    /// Call it at the `subsystem` or `exec` request, from a separate task, because it may wait.
    pub async fn open_channel(&self) -> Result<(), ChannelRefused> {
        self.connection.gate().check().map_err(|reason| ChannelRefused(reason.to_string()))?;
        let until = Instant::now() + SLOT_WAIT + DEAD_SESSION_WAIT;
        let one_at_a_time = timeout_at(until, Arc::clone(&self.channels.request_lock).lock_owned()).await;
        let one_at_a_time = one_at_a_time
            .map_err(|_| ChannelRefused("another channel of this connection waits for a slot: try again".into()))?;
        if self.channels.take_or_wait(until - DEAD_SESSION_WAIT).await {
            return Ok(());
        }
        let asker = CancellationToken::new();
        let (session, gone) = (self.arc(), asker.clone());
        let _cancel_on_drop = asker.drop_guard();
        // Spawn a task, because a numbered command must reach an outcome even if the caller is gone. A late slot goes
        // to the next channel, which requests none until then.
        let asked = tokio::spawn(async move { (session.request_slot(until - ANSWER_TIME, gone).await, one_at_a_time) });
        let _one_at_a_time = match timeout_at(until, asked).await {
            Ok(Ok((outcome, one_at_a_time))) => outcome.map(|()| one_at_a_time)?,
            Ok(Err(_)) | Err(_) => return Err(ChannelRefused("no quorum answered in time".into())),
        };
        if self.channels.take_free() { Ok(()) } else { Err(ChannelRefused("no slot was left".into())) }
    }

    /// Requests one more unit of the user's session limit from the cluster. Gives up if live sessions use the whole
    /// limit, `latest` passes or `gone` is cancelled.
    async fn request_slot(&self, latest: Instant, gone: CancellationToken) -> Result<(), ChannelRefused> {
        let asker = SlotRequest {
            cluster: &*self.services.cluster,
            connection: &self.connection,
            username: &self.username,
            session: Some(self.id),
            gone,
            latest,
        };
        let refused = |refusal| match refusal {
            SlotError::Full(text) => {
                self.report_limit(&text);
                ChannelRefused(bounded_text(text))
            }
            SlotError::Unavailable(text) => ChannelRefused(bounded_text(text)),
            SlotError::Refused(refusal) => ChannelRefused(bounded_text(refusal.to_string())),
        };
        slot::take(&asker, || self.add_slot()).await.map_err(refused)
    }

    /// Adds a channel that exceeded the session limit to the operator's list of refused logins. Clients that open a
    /// channel per transfer hit the limit here, not at login.
    fn report_limit(&self, text: &str) {
        let visitor = RefusedClient {
            address: self.connection.remote().ip(),
            client: self.connection.client(),
            username: self.username.as_str(),
            method: "",
            is_user: true,
            guessed_nothing: false,
        };
        let why = RefusalCause::SessionLimit.because(format!("a further channel of a connection: {text}"));
        self.services.login_monitor.refused(&visitor, self.connection.protocol().name(), &why);
    }

    async fn add_slot(&self) -> Result<(), SlotError> {
        let command = Command::AddSlot(AddSlot { session: self.id });
        let retried = RetriedCommand::new(&self.lease, command, RetryPolicy::UnlessSent(SLOT_WAIT));
        let added = self.services.cluster.submit_with_retry(retried, drop).await;
        added.map_err(|why| SlotError::Unavailable(why.to_string()))?.reply.map_err(SlotError::Refused)?;
        self.channels.counts.lock().slots += 1;
        Ok(())
    }

    /// Returns the number of open file-transfer channels, including those that are ending.
    pub fn open_channels(&self) -> usize {
        self.channels.counts.lock().open as usize
    }

    /// Records that the client has left a file-transfer channel. Call [`Self::close_channel`] once its last requests
    /// are done.
    pub fn end_channel(&self) {
        self.channels.counts.lock().ending += 1;
    }

    /// Closes a file-transfer channel. The connection keeps the channel's share of the user's session limit for its
    /// next channel.
    pub fn close_channel(&self) {
        let mut counts = self.channels.counts.lock();
        counts.open = counts.open.saturating_sub(1);
        counts.ending = counts.ending.saturating_sub(1);
        drop(counts);
        self.channels.left.notify_waiters();
    }

    /// Waits until no file-transfer channel is open.
    pub(crate) async fn channels_closed(&self) {
        loop {
            let left = self.channels.left.notified();
            tokio::pin!(left);
            left.as_mut().enable();
            if self.channels.counts.lock().open == 0 {
                return;
            }
            left.await;
        }
    }
}
