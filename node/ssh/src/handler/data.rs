//! Passes channel data to the channel's SFTP engine or command, inside russh's loop.

use std::sync::Arc;

use flotilla_sftp::{CloseReason, FeedResult, ReplySink};
use parking_lot::Mutex;
use russh::ChannelId;
use russh::server::Session;
use tracing::Instrument;

use super::channels::{Serving, Stage, end};
use super::outlet::Inline;
use super::subsystem::{Starting, give_up, keep, lock};
use super::{Ended, Handler};

impl Handler {
    pub(super) async fn take_data(&mut self, id: ChannelId, data: &[u8], session: &mut Session) -> Result<(), Ended> {
        self.peer.wire.note_data();
        if let Some(Stage::Starting(starting)) = self.channels.stages.get(&id) {
            let starting = Arc::clone(starting);
            match take_early(&starting, data) {
                Early::Kept => return Ok(()),
                Early::TooMuch => {
                    give_up(&starting);
                    self.channels.stages.remove(&id);
                    return Ok(session.close(id)?);
                }
                Early::Serve(serving) => {
                    self.channels.stages.insert(id, Stage::Serving(serving));
                }
            }
        }
        match self.channels.stages.get_mut(&id) {
            Some(Stage::Serving(serving)) => {
                let gate = self.peer.connection.gate();
                let mut inline = Inline { outlet: &serving.outlet, open: true };
                let feed = tokio::select! {
                    biased;
                    feed = serving.engine.feed(data, &mut inline) => feed,
                    reason = gate.closed() => return Err(Ended::Cut(reason.to_string())),
                };
                if let FeedResult::Close(reason) = feed {
                    self.close_serving(id, reason);
                }
                Ok(())
            }
            Some(Stage::Running(running)) => tokio::select! {
                biased;
                is_taken = running.feed(data) => is_taken.then_some(()).ok_or(Ended::Cut("a command takes no input".into())),
                reason = self.peer.connection.gate().closed() => Err(Ended::Cut(reason.to_string())),
            },
            // The client sent data without requesting a subsystem.
            Some(Stage::Open(_)) => {
                self.channels.stages.remove(&id);
                Ok(session.close(id)?)
            }
            Some(Stage::Starting(_) | Stage::Over(_)) | None => Ok(()),
        }
    }

    /// Closes an SFTP channel. The close must follow the last replies, so it uses their queue and not russh's session.
    fn close_serving(&mut self, id: ChannelId, reason: CloseReason) {
        if let Some(Stage::Serving(serving)) = self.channels.stages.remove(&id) {
            let outlet = Arc::clone(&serving.outlet);
            self.channels.stages.insert(id, Stage::Over(Arc::clone(&outlet)));
            let ended = async move {
                outlet.close(reason).await;
                end(*serving).await;
            };
            tokio::spawn(ended.in_current_span());
        }
    }
}

enum Early {
    Kept,
    TooMuch,
    /// The engine has started and takes these bytes.
    Serve(Box<Serving>),
}

fn take_early(starting: &Mutex<Starting>, data: &[u8]) -> Early {
    let mut state = lock(starting);
    match &mut *state {
        Starting::Waiting { early, .. } => {
            if keep(early, data) {
                Early::Kept
            } else {
                Early::TooMuch
            }
        }
        Starting::Over => Early::Kept,
        Starting::Ready(_) => match std::mem::replace(&mut *state, Starting::Over) {
            Starting::Ready(serving) => Early::Serve(serving),
            other => {
                *state = other;
                Early::Kept
            }
        },
    }
}
