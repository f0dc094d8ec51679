//! What we do not offer: shells, other commands than our own, terminals, forwarding. Global requests are refused by russh's defaults.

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
    /// A shell or a command: says what there is instead, as a command that failed. OpenSSH's client shows no text behind a plain
    /// failure (measured: "exec request failed on channel 0").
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
