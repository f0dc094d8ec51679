//! Tracks the channels of one connection and limits their number.

use std::collections::HashMap;
use std::sync::Arc;

use flotilla_session::Session;
use flotilla_sftp::Engine;
use futures::FutureExt;
use parking_lot::Mutex;
use russh::server::{ChannelOpenHandle, Msg};
use russh::{Channel, ChannelId, ChannelOpenFailure, ChannelReadHalf, server};
use tokio::runtime::Handle;
use tokio_util::sync::DropGuard;
use tracing::Instrument;

use super::outlet::Outlet;
use super::running::RunningCommand;
use super::subsystem::{PendingChannel, lock};
use super::{Handler, HandlerError};

/// A guard for the one unit of the user's `max_sessions` that a channel occupies. Dropping it lets the connection's
/// next channel reuse that unit (protocol rule 2.2).
pub(super) struct Slot(pub(super) Arc<Session>);

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.close_channel();
    }
}

/// A channel that serves SFTP.
pub(super) struct SftpChannel {
    pub(super) engine: Engine,
    pub(super) slot: Slot,
    pub(super) outlet: Arc<Outlet>,
    /// A guard that, when dropped, cancels the replies that still wait for the client's window.
    pub(super) _reader: DropGuard,
}

pub(super) enum ChannelStage {
    /// The client has not requested a subsystem or command yet.
    Open(Arc<Outlet>),
    Starting(Arc<Mutex<PendingChannel>>),
    Serving(Box<SftpChannel>),
    Running(RunningCommand),
    /// The channel is closing. It stays in this stage until our close has been sent.
    Closing(Arc<Outlet>),
}

/// The maximum number of channel refusals that wait to be sent. During a key exchange, which the client can prolong,
/// russh queues them without a bound, at some KiB each.
const MAX_PENDING_REFUSALS: usize = 64;

/// The maximum number of channels that russh may retain for one connection, at some KiB each. It never frees a channel
/// that we closed first, as we do after each EOF.
const MAX_RETAINED_CHANNELS: usize = 4_096;

#[derive(Default)]
pub(super) struct Channels {
    pub(super) stages: HashMap<ChannelId, ChannelStage>,
    /// The number of channels that russh keeps in memory: all accepted channels, minus those that the client closed
    /// first.
    retained: usize,
    /// The refused channels whose refusal may not have been sent yet. Each read half yields `None` once russh has sent
    /// it.
    refused: Vec<ChannelReadHalf>,
}

impl Channels {
    /// Ends all channels after the connection has ended. Their engines still finish earlier requests.
    pub(super) fn leave_all(&mut self) {
        self.stages.drain().for_each(|(_, stage)| leave(stage));
    }

    /// Removes the channels that we closed first, because russh has no callback for them.
    fn sweep(&mut self) {
        self.stages.retain(|_, stage| match stage {
            ChannelStage::Serving(serving) => !serving.outlet.is_closed(),
            ChannelStage::Running(RunningCommand { outlet, .. }) | ChannelStage::Closing(outlet) => !outlet.is_closed(),
            // We have closed a channel that was refused a slot.
            ChannelStage::Starting(starting) => !matches!(*lock(starting), PendingChannel::Closed),
            ChannelStage::Open(_) => true,
        });
    }
}

impl Handler {
    pub(super) async fn open_channel(
        &mut self,
        channel: Channel<Msg>,
        reply: ChannelOpenHandle,
    ) -> Result<(), HandlerError> {
        self.channels.sweep();
        let limit = self.peer.shared.config.limits.channels_per_connection;
        // This includes channels that the client has closed but that still have work to finish.
        let served = self.login.session().map_or(0, |session| session.open_channels());
        if self.login.session().is_none() || !self.peer.connection.gate().is_open() {
            self.refuse_channel(channel, reply, ChannelOpenFailure::AdministrativelyProhibited).await?;
        } else if self.channels.retained >= MAX_RETAINED_CHANNELS && self.channels.stages.is_empty() {
            // Such a long-running client will reconnect.
            return Err(HandlerError::ChannelsExhausted);
        } else if self.channels.stages.len() >= limit
            || served >= 2 * limit
            || self.channels.retained >= MAX_RETAINED_CHANNELS
        {
            self.refuse_channel(channel, reply, ChannelOpenFailure::ResourceShortage).await?;
        } else {
            let id = channel.id();
            // Drop the read half, or russh's loop would wait for it to be read.
            let (_, writing) = channel.split();
            self.channels.stages.insert(id, ChannelStage::Open(Outlet::new(writing)));
            self.channels.retained += 1;
            reply.accept().await;
        }
        Ok(())
    }

    pub(super) async fn refuse_channel(
        &mut self,
        channel: Channel<Msg>,
        reply: ChannelOpenHandle,
        why: ChannelOpenFailure,
    ) -> Result<(), HandlerError> {
        let refused = &mut self.channels.refused;
        refused.retain_mut(|channel| channel.wait().now_or_never().is_none());
        if refused.len() >= MAX_PENDING_REFUSALS {
            return Err(HandlerError::TooManyChannels);
        }
        refused.push(channel.split().0);
        reply.reject(why).await;
        Ok(())
    }

    /// Handles the client closing a channel. Earlier requests finish and unclosed files are abandoned. Only then may
    /// another channel take this one's place under `max_sessions`.
    pub(super) fn channel_closed(&mut self, id: ChannelId) {
        self.channels.retained = self.channels.retained.saturating_sub(1);
        self.channels.stages.remove(&id).into_iter().for_each(leave);
    }

    /// Handles the client's EOF as OpenSSH's server does: finishes the channel, reports success and closes it.
    pub(super) fn channel_ended(&mut self, id: ChannelId, session: &mut server::Session) -> Result<(), HandlerError> {
        match self.channels.stages.remove(&id) {
            Some(ChannelStage::Serving(serving)) => {
                let outlet = Arc::clone(&serving.outlet);
                self.channels.stages.insert(id, ChannelStage::Closing(Arc::clone(&outlet)));
                serving.engine.note_eof();
                let ended = end(*serving);
                let ended = async move {
                    ended.await;
                    outlet.end(0).await;
                };
                tokio::spawn(ended.in_current_span());
                Ok(())
            }
            Some(ChannelStage::Starting(starting)) => {
                super::subsystem::cancel_start(&starting);
                Ok(session.close(id)?)
            }
            Some(ChannelStage::Open(_)) => Ok(session.close(id)?),
            Some(ChannelStage::Running(mut running)) => {
                running.input = None;
                self.channels.stages.insert(id, ChannelStage::Running(running));
                Ok(())
            }
            Some(over @ ChannelStage::Closing(_)) => {
                self.channels.stages.insert(id, over);
                Ok(())
            }
            None => Ok(()),
        }
    }
}

/// Ends a channel that the client has left.
fn leave(stage: ChannelStage) {
    match stage {
        ChannelStage::Serving(serving) => spawn_end(*serving),
        ChannelStage::Starting(starting) => super::subsystem::cancel_start(&starting),
        ChannelStage::Open(_) | ChannelStage::Closing(_) | ChannelStage::Running(_) => {}
    }
}

pub(super) fn spawn_end(serving: SftpChannel) {
    // There is no runtime any more when the process ends.
    if let Ok(runtime) = Handle::try_current() {
        runtime.spawn(end(serving).in_current_span());
    }
}

/// Ends an SFTP channel. The returned future waits a limited time for pending requests to finish. It then releases the
/// channel's [`Slot`], which is one unit of the user's `max_sessions`.
///
/// The channel is marked as ending at once, so that the connection's next channel can wait to reuse the slot.
pub(super) fn end(serving: SftpChannel) -> impl Future<Output = ()> + Send {
    serving.slot.0.end_channel();
    async move {
        let SftpChannel { engine, slot, .. } = serving;
        engine.finish().await;
        drop(slot);
    }
}
