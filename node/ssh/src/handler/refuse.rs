//! Refuses shells, unknown commands, terminals and forwarding. russh's defaults refuse global requests.

use std::sync::Arc;

use russh::ChannelId;
use russh::server::Session;
use tracing::Instrument;

use super::channels::Stage;
use super::{Ended, Handler};

const TEXT: &str = "This service allows sftp connections only.\r\n";

pub(super) fn silently(channel: ChannelId, session: &mut Session) -> Result<(), Ended> {
    Ok(session.channel_failure(channel)?)
}

impl Handler {
    /// Refuses a shell or command by acting as a command that prints a notice and fails. After a plain channel failure,
    /// OpenSSH's client shows only "exec request failed on channel 0".
    pub(super) fn refuse_command(&mut self, id: ChannelId, session: &mut Session) -> Result<(), Ended> {
        let outlet = match self.channels.stages.get(&id) {
            Some(Stage::Open(outlet)) => Arc::clone(outlet),
            _ => return silently(id, session),
        };
        self.channels.stages.insert(id, Stage::Over(Arc::clone(&outlet)));
        session.channel_success(id)?;
        let ended = async move {
            outlet.say(TEXT.to_owned()).await;
            outlet.end(1).await;
        };
        tokio::spawn(ended.in_current_span());
        Ok(())
    }
}
