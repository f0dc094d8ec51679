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
use super::running::Running;
use super::subsystem::{Starting, lock};
use super::{Ended, Handler};

/// A channel's slot in the session. Dropping it leaves the slot to the next channel (protocol rule 2.2).
pub(super) struct Slot(pub(super) Arc<Session>);

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.close_channel();
    }
}

/// A channel that serves SFTP.
pub(super) struct Serving {
    pub(super) engine: Engine,
    pub(super) slot: Slot,
    pub(super) outlet: Arc<Outlet>,
    /// See [`Outlet::reader`].
    pub(super) _reader: DropGuard,
}

pub(super) enum Stage {
    /// The client has not requested a subsystem or command yet.
    Open(Arc<Outlet>),
    Starting(Arc<Mutex<Starting>>),
    Serving(Box<Serving>),
    Running(Running),
    /// The channel is closing. It stays in this stage until our close has been sent.
    Over(Arc<Outlet>),
}

/// The maximum number of channel refusals that wait to be sent. During a key exchange, which the client can prolong,
/// russh queues them without a bound, at some KiB each.
const MOST_REFUSALS: usize = 64;

/// The maximum number of channels that russh may retain for one connection, at some KiB each. It never frees a channel
/// that we closed first, as we do after each EOF.
const MOST_KEPT: usize = 4_096;

#[derive(Default)]
pub(super) struct Channels {
    pub(super) stages: HashMap<ChannelId, Stage>,
    /// The number of accepted channels, minus those that the client closed first.
    kept: usize,
    /// The refused channels. Each ends once its refusal has been sent.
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
            Stage::Serving(serving) => !serving.outlet.is_closed(),
            Stage::Running(Running { outlet, .. }) | Stage::Over(outlet) => !outlet.is_closed(),
            // We have closed a channel that was refused a slot.
            Stage::Starting(starting) => !matches!(*lock(starting), Starting::Over),
            Stage::Open(_) => true,
        });
    }
}

impl Handler {
    pub(super) async fn open_channel(&mut self, channel: Channel<Msg>, reply: ChannelOpenHandle) -> Result<(), Ended> {
        self.channels.sweep();
        let most = self.peer.shared.config.limits.channels_per_connection;
        // This includes channels that the client has closed but that still have work to finish.
        let served = self.login.session().map_or(0, |session| session.open_channels());
        if self.login.session().is_none() || !self.peer.connection.gate().is_open() {
            self.refuse_channel(channel, reply, ChannelOpenFailure::AdministrativelyProhibited).await?;
        } else if self.channels.kept >= MOST_KEPT && self.channels.stages.is_empty() {
            // Such a long-running client will reconnect.
            return Err(Ended::WornOut);
        } else if self.channels.stages.len() >= most || served >= 2 * most || self.channels.kept >= MOST_KEPT {
            self.refuse_channel(channel, reply, ChannelOpenFailure::ResourceShortage).await?;
        } else {
            let id = channel.id();
            // Drop the read half, or russh's loop would wait for it to be read.
            let (_, writing) = channel.split();
            self.channels.stages.insert(id, Stage::Open(Outlet::new(writing)));
            self.channels.kept += 1;
            reply.accept().await;
        }
        Ok(())
    }

    pub(super) async fn refuse_channel(
        &mut self,
        channel: Channel<Msg>,
        reply: ChannelOpenHandle,
        why: ChannelOpenFailure,
    ) -> Result<(), Ended> {
        let refused = &mut self.channels.refused;
        refused.retain_mut(|channel| channel.wait().now_or_never().is_none());
        if refused.len() >= MOST_REFUSALS {
            return Err(Ended::TooManyChannels);
        }
        refused.push(channel.split().0);
        reply.reject(why).await;
        Ok(())
    }

    /// Handles the client's close. Earlier requests finish, open files are abandoned, and then the slot is free.
    pub(super) fn channel_closed(&mut self, id: ChannelId) {
        self.channels.kept = self.channels.kept.saturating_sub(1);
        self.channels.stages.remove(&id).into_iter().for_each(leave);
    }

    /// Handles the client's EOF as OpenSSH's server does: finishes the channel, reports success and closes it.
    pub(super) fn channel_ended(&mut self, id: ChannelId, session: &mut server::Session) -> Result<(), Ended> {
        match self.channels.stages.remove(&id) {
            Some(Stage::Serving(serving)) => {
                let outlet = Arc::clone(&serving.outlet);
                self.channels.stages.insert(id, Stage::Over(Arc::clone(&outlet)));
                let ended = end(*serving);
                let ended = async move {
                    ended.await;
                    outlet.end(0).await;
                };
                tokio::spawn(ended.in_current_span());
                Ok(())
            }
            Some(Stage::Starting(starting)) => {
                super::subsystem::give_up(&starting);
                Ok(session.close(id)?)
            }
            Some(Stage::Open(_)) => Ok(session.close(id)?),
            Some(Stage::Running(mut running)) => {
                running.input = None;
                self.channels.stages.insert(id, Stage::Running(running));
                Ok(())
            }
            Some(over @ Stage::Over(_)) => {
                self.channels.stages.insert(id, over);
                Ok(())
            }
            None => Ok(()),
        }
    }
}

/// Ends a channel that the client has left.
fn leave(stage: Stage) {
    match stage {
        Stage::Serving(serving) => end_aside(*serving),
        Stage::Starting(starting) => super::subsystem::give_up(&starting),
        Stage::Open(_) | Stage::Over(_) | Stage::Running(_) => {}
    }
}

pub(super) fn end_aside(serving: Serving) {
    // There is no runtime any more when the process ends.
    if let Ok(runtime) = Handle::try_current() {
        runtime.spawn(end(serving).in_current_span());
    }
}

/// Marks the channel as ending at once, so that the next channel can wait for its slot. The returned future waits for
/// the engine to finish, within its time limit, and then releases the slot.
pub(super) fn end(serving: Serving) -> impl Future<Output = ()> + Send {
    serving.slot.0.end_channel();
    async move {
        let Serving { engine, slot, .. } = serving;
        engine.finish().await;
        drop(slot);
    }
}
