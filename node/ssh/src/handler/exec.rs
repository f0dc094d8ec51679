//! Handles SSH `exec` requests. A built-in command runs as a task, with bounded pipes for its input and output.

use std::sync::Arc;

use bytes::BytesMut;
use flotilla_sftp::ReplySink;
use russh::ChannelId;
use russh::server::Session;
use tokio::io::{AsyncReadExt, BufReader, DuplexStream, duplex};
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use super::channels::ChannelStage;
use super::outlet::Outlet;
use super::running::RunningCommand;
use super::{Handler, HandlerError};
use crate::command::{Command, Streams, is_sftp_server};

const PIPE: usize = 256 << 10;

impl Handler {
    pub(super) fn start_command(
        &mut self,
        id: ChannelId,
        line: &[u8],
        session: &mut Session,
    ) -> Result<(), HandlerError> {
        if is_sftp_server(line) {
            return self.start_subsystem(id, "sftp", session);
        }
        let command = Command::parse(line, &self.peer.shared.config.limits.commands);
        let (Some(command), Some(files), Some(ChannelStage::Open(outlet))) =
            (command, self.login.session(), self.channels.stages.get(&id))
        else {
            return self.refuse_command(id, line, session);
        };
        let (files, outlet, gone) = (Arc::clone(files), Arc::clone(outlet), CancellationToken::new());
        let ((fed, input), (output, printed)) = (duplex(PIPE), duplex(PIPE));
        let _guards = [outlet.reader_guard(), gone.clone().drop_guard()];
        self.channels.stages.insert(
            id,
            ChannelStage::Running(RunningCommand { input: Some(fed), outlet: Arc::clone(&outlet), _guards }),
        );
        session.channel_success(id)?;
        let channel =
            flotilla_session::ChannelId::unique(flotilla_session::Client::of(self.peer.connection.client(), 0));
        let streams = Streams { input: BufReader::new(input), output, gone };
        let served = async move {
            let running = channel.scope(command.run(files, streams));
            let (outcome, ()) = tokio::join!(running, forward(printed, &outlet));
            let status = u32::from(outcome.is_err());
            if let Some(text) = outcome.err().filter(|text| !text.is_empty()) {
                outlet.send_stderr(text).await;
            }
            outlet.end(status).await;
        };
        tokio::spawn(served.in_current_span());
        Ok(())
    }
}

async fn forward(mut printed: DuplexStream, outlet: &Outlet) {
    let mut data = BytesMut::new();
    loop {
        data.reserve(PIPE / 2);
        if !matches!(printed.read_buf(&mut data).await, Ok(1..)) || outlet.send(data.split().freeze()).await.is_err() {
            return;
        }
    }
}
