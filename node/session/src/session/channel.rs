//! File-transfer channels of one connection and the slots they need (`docs/protocol.md` 2.2).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flotilla_cluster::{Owed, Patience};
use flotilla_model::Command;
use flotilla_model::command::AddSlot;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::Session;
use crate::door::{Cause, Visitor};
use crate::slot::{self, Asker, GHOST_WAIT, NoSlot};
use crate::text::bounded_text;

/// How long a further channel waits for a quorum, as a login does.
const SLOT_WAIT: Duration = Duration::from_secs(5);
/// Left of the wait for the answer itself.
const ANSWER_TIME: Duration = Duration::from_millis(250);

/// Why a file-transfer channel was refused; the text is for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ChannelRefused(pub String);

#[derive(Clone, Copy)]
struct Counts {
    open: u32,
    /// Of the open ones: their clients have left them, and their last requests are carried out.
    ending: u32,
    slots: u32,
}

pub(super) struct Channels {
    counts: Mutex<Counts>,
    /// One ended.
    left: Notify,
    /// One ask for a slot at a time: the next may find a free one.
    asking: Arc<tokio::sync::Mutex<()>>,
}

impl Default for Channels {
    fn default() -> Self {
        Channels {
            counts: Mutex::new(Counts { open: 0, ending: 0, slots: 1 }),
            left: Notify::new(),
            asking: Arc::default(),
        }
    }
}

impl Channels {
    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_free(&self) -> bool {
        let mut counts = self.counts();
        let free = counts.open < counts.slots;
        counts.open += u32::from(free);
        free
    }

    /// As `take_free`; where a channel is ending, its slot is waited for.
    async fn take_left(&self, until: Instant) -> bool {
        loop {
            let left = self.left.notified();
            tokio::pin!(left);
            left.as_mut().enable();
            if self.take_free() {
                return true;
            }
            if self.counts().ending == 0 || timeout_at(until, left).await.is_err() {
                return false;
            }
        }
    }
}

impl Session {
    /// A file-transfer channel begins: the first one uses the session's slot, further ones open at the same time take one each (2.2).
    /// Asked at the `subsystem` or `exec` request; may wait, so call it from a task.
    pub async fn open_channel(&self) -> Result<(), ChannelRefused> {
        self.connection.gate().check().map_err(|reason| ChannelRefused(reason.to_string()))?;
        let until = Instant::now() + SLOT_WAIT + GHOST_WAIT;
        let one_at_a_time = timeout_at(until, Arc::clone(&self.channels.asking).lock_owned()).await;
        let one_at_a_time = one_at_a_time
            .map_err(|_| ChannelRefused("another channel of this connection waits for a slot: try again".into()))?;
        if self.channels.take_left(until - GHOST_WAIT).await {
            return Ok(());
        }
        let asker = CancellationToken::new();
        let (session, gone) = (self.arc(), asker.clone());
        let _says_that_it_is_gone = asker.drop_guard();
        // In a task of its own: the number that is taken here is owed an outcome, also when the asker has gone. A slot that comes
        // after that is the next channel's, which asks for none before.
        let asked = tokio::spawn(async move { (session.ask_for_slot(until - ANSWER_TIME, gone).await, one_at_a_time) });
        let _one_at_a_time = match timeout_at(until, asked).await {
            Ok(Ok((outcome, one_at_a_time))) => outcome.map(|()| one_at_a_time)?,
            Ok(Err(_)) | Err(_) => return Err(ChannelRefused("no quorum answered in time".into())),
        };
        if self.channels.take_free() { Ok(()) } else { Err(ChannelRefused("no slot was left".into())) }
    }

    /// Asks until there is a slot, the way is blocked, the time is over or the asker has gone.
    async fn ask_for_slot(&self, latest: Instant, gone: CancellationToken) -> Result<(), ChannelRefused> {
        let asker = Asker {
            cluster: &*self.services.cluster,
            connection: &self.connection,
            username: &self.username,
            session: Some(self.id),
            gone,
            latest,
        };
        let refused = |refusal| match refusal {
            NoSlot::Full(text) => {
                self.tell_of_limit(&text);
                ChannelRefused(bounded_text(text))
            }
            NoSlot::Unavailable(text) => ChannelRefused(bounded_text(text)),
            NoSlot::Refused(refusal) => ChannelRefused(bounded_text(refusal.to_string())),
        };
        slot::take(&asker, || self.add_slot()).await.map_err(refused)
    }

    /// Clients that open a channel for each transfer fail here and not at their login.
    fn tell_of_limit(&self, text: &str) {
        let visitor = Visitor {
            address: self.connection.remote().ip(),
            client: self.connection.client(),
            username: self.username.as_str(),
            method: "",
            is_user: true,
            guessed_nothing: false,
        };
        let why = Cause::SessionLimit.because(format!("a further channel of a connection: {text}"));
        self.services.door.refused(&visitor, self.connection.protocol(), &why);
    }

    async fn add_slot(&self) -> Result<(), NoSlot> {
        let command = Command::AddSlot(AddSlot { session: self.id });
        let owed = Owed::new(&self.lease, command, Patience::UnlessSent(SLOT_WAIT));
        let added = self.services.cluster.submit_owed(owed, drop).await;
        added.map_err(|why| NoSlot::Unavailable(why.to_string()))?.reply.map_err(NoSlot::Refused)?;
        self.channels.counts().slots += 1;
        Ok(())
    }

    /// File-transfer channels that have a slot, also those that are ending.
    pub fn open_channels(&self) -> usize {
        self.channels.counts().open as usize
    }

    /// The client has left a file-transfer channel; `close_channel` follows once its last requests are carried out.
    pub fn end_channel(&self) {
        self.channels.counts().ending += 1;
    }

    /// A file-transfer channel ended; its slot is left to the next one of this connection.
    pub fn close_channel(&self) {
        let mut counts = self.channels.counts();
        counts.open = counts.open.saturating_sub(1);
        counts.ending = counts.ending.saturating_sub(1);
        drop(counts);
        self.channels.left.notify_waiters();
    }

    /// Returns when no file-transfer channel is served.
    pub(crate) async fn channels_closed(&self) {
        loop {
            let left = self.channels.left.notified();
            tokio::pin!(left);
            left.as_mut().enable();
            if self.channels.counts().open == 0 {
                return;
            }
            left.await;
        }
    }
}
