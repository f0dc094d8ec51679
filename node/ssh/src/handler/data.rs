//! Passes channel data to the channel's SFTP engine or command, inside russh's loop.

use std::sync::Arc;

use flotilla_sftp::{CloseReason, FeedResult, ReplySink};
use parking_lot::Mutex;
use russh::ChannelId;
use russh::server::Session;
use tracing::Instrument;

use super::channels::{ChannelStage, SftpChannel, end};
use super::outlet::InlineSender;
use super::subsystem::{PendingChannel, buffer_early, cancel_start, lock};
use super::{Handler, HandlerError};

impl Handler {
    pub(super) async fn take_data(
        &mut self,
        id: ChannelId,
        data: &[u8],
        session: &mut Session,
    ) -> Result<(), HandlerError> {
        self.peer.stream.note_data();
        if let Some(ChannelStage::Starting(starting)) = self.channels.stages.get(&id) {
            let starting = Arc::clone(starting);
            match take_early(&starting, data) {
                EarlyData::Buffered => return Ok(()),
                EarlyData::Overflow => {
                    cancel_start(&starting);
                    self.channels.stages.remove(&id);
                    return Ok(session.close(id)?);
                }
                EarlyData::Serve(serving) => {
                    self.channels.stages.insert(id, ChannelStage::Serving(serving));
                }
            }
        }
        match self.channels.stages.get_mut(&id) {
            Some(ChannelStage::Serving(serving)) => {
                let gate = self.peer.connection.gate();
                let mut inline = InlineSender { outlet: &serving.outlet, open: true };
                let feed = tokio::select! {
                    biased;
                    feed = serving.engine.feed(data, &mut inline) => feed,
                    reason = gate.closed() => return Err(HandlerError::Cut(reason.to_string())),
                };
                if let FeedResult::Close(reason) = feed {
                    self.close_serving(id, reason);
                }
                Ok(())
            }
            Some(ChannelStage::Running(running)) => tokio::select! {
                biased;
                is_taken = running.feed(data, &self.peer.connection) => is_taken.then_some(()).ok_or(HandlerError::Cut("a command takes no input".into())),
                reason = self.peer.connection.gate().closed() => Err(HandlerError::Cut(reason.to_string())),
            },
            // The client sent data without requesting a subsystem.
            Some(ChannelStage::Open(_)) => {
                self.channels.stages.remove(&id);
                Ok(session.close(id)?)
            }
            Some(ChannelStage::Starting(_) | ChannelStage::Closing(_)) | None => Ok(()),
        }
    }

    /// Closes an SFTP channel. The close message must not overtake the last replies. So it goes through the same queue
    /// as the replies, instead of directly through russh's `Session`.
    fn close_serving(&mut self, id: ChannelId, reason: CloseReason) {
        if let Some(ChannelStage::Serving(serving)) = self.channels.stages.remove(&id) {
            let outlet = Arc::clone(&serving.outlet);
            self.channels.stages.insert(id, ChannelStage::Closing(Arc::clone(&outlet)));
            let ended = async move {
                outlet.close(reason).await;
                end(*serving).await;
            };
            tokio::spawn(ended.in_current_span());
        }
    }
}

enum EarlyData {
    Buffered,
    Overflow,
    /// The channel's SFTP engine has started, so the caller must feed it the data.
    Serve(Box<SftpChannel>),
}

fn take_early(starting: &Mutex<PendingChannel>, data: &[u8]) -> EarlyData {
    let mut state = lock(starting);
    match &mut *state {
        PendingChannel::Waiting { early, .. } => {
            if buffer_early(early, data) {
                EarlyData::Buffered
            } else {
                EarlyData::Overflow
            }
        }
        PendingChannel::Closed => EarlyData::Buffered,
        PendingChannel::Ready(_) => match std::mem::replace(&mut *state, PendingChannel::Closed) {
            PendingChannel::Ready(serving) => EarlyData::Serve(serving),
            other => {
                *state = other;
                EarlyData::Buffered
            }
        },
    }
}
