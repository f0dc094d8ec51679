//! STOR and APPE, and the decision whether an upload is complete (protocol rule 16.2).

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use flotilla_session::{Continuation, Files, OpenFile, OpenFlags, SetStat};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::client::Client;
use super::transfer::{AbortOn, Announced, end};
use crate::config::UploadEnd;
use crate::data::{DataConnection, Pending, Received};
use crate::reply::{Outcome, Reply};

/// The wait after the end of the data. A client that was killed or gave up closes its control connection meanwhile.
const HANG_UP_WAIT: Duration = Duration::from_millis(10);
/// The duration from which an upload over TLS gets that wait too. A client that times out may send `close_notify`.
const LONG_UPLOAD: Duration = Duration::from_millis(250);

impl Client<'_, '_> {
    pub async fn upload(&mut self, name: &[u8], append: bool) -> Outcome {
        let Announced { offset, size } = self.prepare_transfer()?;
        let path = self.path(name)?;
        let restart = Some(offset).filter(|offset| *offset > 0);
        let shown = self.shown_size.as_ref().filter(|(shown, _)| *shown == path).map(|(_, size)| *size);
        let continues =
            if append { Some(Continuation::End(restart.or(shown))) } else { restart.map(Continuation::Upload) };
        let truncate = continues.is_none();
        let flags = OpenFlags { write: true, create: true, truncate, append, continues, ..OpenFlags::default() };
        let file = self.session.open(&path.absolute(), flags, SetStat { size, ..SetStat::default() }).await?;
        self.forget_size(&path);

        let abort_on = match self.control.shared.config.upload_end {
            UploadEnd::Any => AbortOn::Abor,
            UploadEnd::Careful if self.control.protects_data => AbortOn::HangUp,
            UploadEnd::Careful => AbortOn::Quit,
        };
        let mut refused = None;
        let received =
            self.transfer("send the file", abort_on, |pending| receive(pending, &*file, offset, &mut refused)).await;
        self.refused_data = refused;
        if abort_on != AbortOn::Abor && received.as_ref().is_err_and(|reply| reply.code == 426) {
            let advice = "if this client's uploads never complete, it may need ftp.upload_end = \"any\"";
            tracing::info!(sender = "ftp", virtual_path = path.to_log_string(), advice, "FTP upload is incomplete");
        }
        end(&*file, received).await
    }
}

/// Writes the client's data to `file`, and succeeds if it is complete. If a write fails, the open data connection is
/// left in `refused`.
async fn receive(
    pending: Pending<'_>,
    file: &dyn OpenFile,
    mut offset: u64,
    refused: &mut Option<DataConnection>,
) -> Outcome<()> {
    let (is_careful, is_plain) = (pending.config.upload_end == UploadEnd::Careful, pending.tls.is_none());
    let (abort, begun) = (Arc::clone(&pending.abort), Instant::now());
    let (mut data, mut buffer) = (pending.open().await?, BytesMut::new());
    let last = loop {
        let received = data.read(&mut buffer).await?;
        if received != Received::Data {
            break received;
        }
        let length = buffer.len() as u64;
        if let Err(error) = file.write(offset, buffer.split().freeze()).await {
            *refused = Some(data);
            return Err(error.into());
        }
        offset += length;
        // A fast client must not keep other tasks from this thread.
        yield_now().await;
    };
    if is_careful && last == Received::UnconfirmedEnd {
        return Err(Reply::new(426, "the data ended without TLS close_notify, so it may be incomplete"));
    }
    data.close().await;
    // Both waits let the watch on the control connection run once more.
    if is_plain || begun.elapsed() >= LONG_UPLOAD {
        abort.or(sleep(HANG_UP_WAIT)).await
    } else {
        abort.or(yield_now()).await
    }
}
