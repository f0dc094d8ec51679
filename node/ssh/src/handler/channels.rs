//! The channels of one connection: how many, and what stage each is in.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use flotilla_session::Session;
use flotilla_sftp::Engine;
use futures::FutureExt;
use russh::server::{ChannelOpenHandle, Msg};
use russh::{Channel, ChannelId, ChannelOpenFailure, ChannelReadHalf, server};
use tokio::runtime::Handle;
use tokio_util::sync::DropGuard;
use tracing::Instrument;

use super::outlet::Outlet;
use super::running::Running;
use super::subsystem::{Starting, lock};
use super::{Ended, Handler};

/// A channel's slot in the session, left to the next channel when dropped (`docs/protocol.md` 2.2).
pub(super) struct Slot(pub(super) Arc<Session>);

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.close_channel();
    }
}

/// A channel that speaks SFTP.
pub(super) struct Serving {
    pub(super) engine: Engine,
    pub(super) slot: Slot,
    pub(super) outlet: Arc<Outlet>,
    /// See [`Outlet::reader`].
    pub(super) _reader: DropGuard,
}

pub(super) enum Stage {
    /// Nothing was asked for yet.
    Open(Arc<Outlet>),
    Starting(Arc<Mutex<Starting>>),
    Serving(Box<Serving>),
    Running(Running),
    /// Ending, until our close has been sent.
    Over(Arc<Outlet>),
}

/// Refusals that a client may leave unanswered by asking for more. russh holds them back, without a bound and with some KiB each, while
/// keys are exchanged: as long as the client likes.
const MOST_REFUSALS: usize = 64;

/// Channels that russh may keep for one connection, with some KiB each: it forgets none that we closed first, as we do after each EOF.
const MOST_KEPT: usize = 4_096;

#[derive(Default)]
pub(super) struct Channels {
    pub(super) stages: HashMap<ChannelId, Stage>,
    /// Accepted, less those that the client closed first.
    kept: usize,
    /// Each ends once its refusal has been sent.
    refused: Vec<ChannelReadHalf>,
}

impl Channels {
    /// The connection is over: what the client asked for before is still done.
    pub(super) fn leave_all(&mut self) {
        self.stages.drain().for_each(|(_, stage)| leave(stage));
    }

    /// russh does not tell of channels that we closed first.
    fn sweep(&mut self) {
        self.stages.retain(|_, stage| match stage {
            Stage::Serving(serving) => !serving.outlet.is_closed(),
            Stage::Running(Running { outlet, .. }) | Stage::Over(outlet) => !outlet.is_closed(),
            // A refused one was closed by us.
            Stage::Starting(starting) => !matches!(*lock(starting), Starting::Over),
            Stage::Open(_) => true,
        });
    }
}

impl Handler {
    pub(super) async fn open_channel(&mut self, channel: Channel<Msg>, reply: ChannelOpenHandle) -> Result<(), Ended> {
        self.channels.sweep();
        let most = self.peer.shared.config.limits.channels_per_connection;
        // With those that the client has left with work still to be done.
        let served = self.login.session().map_or(0, |session| session.open_channels());
        if self.login.session().is_none() || !self.peer.connection.gate().is_open() {
            self.refuse_channel(channel, reply, ChannelOpenFailure::AdministrativelyProhibited).await?;
        } else if self.channels.kept >= MOST_KEPT && self.channels.stages.is_empty() {
            // A client that goes on for so long connects again.
            return Err(Ended::WornOut);
        } else if self.channels.stages.len() >= most || served >= 2 * most || self.channels.kept >= MOST_KEPT {
            self.refuse_channel(channel, reply, ChannelOpenFailure::ResourceShortage).await?;
        } else {
            let id = channel.id();
            // With the reading half held, the loop would wait for whoever reads it.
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

    /// The client closed it: what it asked for is done, what is open is abandoned, then the slot is free for the next channel.
    pub(super) fn channel_closed(&mut self, id: ChannelId) {
        self.channels.kept = self.channels.kept.saturating_sub(1);
        self.channels.stages.remove(&id).into_iter().for_each(leave);
    }

    /// The client will send no more. As OpenSSH's server does: end, report success, close.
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

/// Nobody is there any more.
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

/// Waits until nothing of the channel runs, within the engine's limit; then its slot is left to the next one, which knows of it from now on.
pub(super) fn end(serving: Serving) -> impl Future<Output = ()> + Send {
    serving.slot.0.end_channel();
    async move {
        let Serving { engine, slot, .. } = serving;
        engine.finish().await;
        drop(slot);
    }
}
