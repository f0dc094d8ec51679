//! Refuses shells, unknown commands and other requests on a channel.

use std::sync::Arc;

use russh::ChannelId;
use russh::server::Session;
use tracing::Instrument;

use super::channels::ChannelStage;
use super::{Handler, HandlerError};

const TEXT: &str = "This service allows sftp connections only.\r\n";
const FOR_RSYNC: &str = "rsync does not work here. `rclone sync` does the same over SFTP.\r\n";

pub(super) fn silently(channel: ChannelId, session: &mut Session) -> Result<(), HandlerError> {
    Ok(session.channel_failure(channel)?)
}

impl Handler {
    /// Refuses a shell or command by acting as a command that prints a notice and fails. After a plain channel failure,
    /// OpenSSH's client shows only "exec request failed on channel 0".
    pub(super) fn refuse_command(
        &mut self,
        id: ChannelId,
        line: &[u8],
        session: &mut Session,
    ) -> Result<(), HandlerError> {
        let outlet = match self.channels.stages.get(&id) {
            Some(ChannelStage::Open(outlet)) => Arc::clone(outlet),
            _ => return silently(id, session),
        };
        self.channels.stages.insert(id, ChannelStage::Closing(Arc::clone(&outlet)));
        session.channel_success(id)?;

        let advice = if line.starts_with(b"rsync ") { FOR_RSYNC } else { "" };
        let ended = async move {
            outlet.send_stderr([TEXT, advice].concat()).await;
            outlet.end(1).await;
        };
        tokio::spawn(ended.in_current_span());
        Ok(())
    }
}
