//! STOR, STOU and APPE, and the decision whether an upload is complete (protocol rule 16.2).

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use flotilla_session::{Continuation, Files, OpenFile, OpenFlags, SetStat};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::CLIENT_LEFT;
use super::client::Client;
use super::transfer::{AbortOn, Announced, EARLY_QUIT, end};
use crate::config::UploadEnd;
use crate::data::{DataConnection, Pending, Received};
use crate::line_ends::LineEnds;
use crate::reply::{Outcome, Reply};

const ADVICE: &str = "if this client's uploads never complete, set the user's ftp_upload_end to any";
/// The wait after the end of the data. A client that was killed or gave up closes its control connection meanwhile.
const HANG_UP_WAIT: Duration = Duration::from_millis(10);
/// The duration from which an upload over TLS gets that wait too. A client that times out may send `close_notify`.
const LONG_UPLOAD: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Store {
    Replace,
    Append,
    /// The name is new, and the client learns it from the reply.
    Unique,
}

/// Where the data of an upload goes, and when it is complete.
struct Sink<'a> {
    file: &'a dyn OpenFile,
    offset: u64,
    line_ends: Option<LineEnds>,
    upload_end: UploadEnd,
    /// The size that ALLO has announced for a whole file in binary mode, or 0.
    announced_size: u64,
    /// The open data connection, after a write has failed.
    refused: Option<DataConnection>,
}

impl Client<'_, '_> {
    /// Stores a file under a random name. It begins like the client's name and has its extension, so that file
    /// patterns and pollers still match it.
    pub async fn upload_unique(&mut self, name: &[u8]) -> Outcome {
        let name = if name.is_empty() { b"upload" } else { name };
        let dot = name.iter().rposition(|byte| b"./".contains(byte)).filter(|at| name[*at] == b'.');
        let (stem, extension) = name.split_at(dot.unwrap_or(name.len()));
        self.announced.offset = 0;
        self.upload(&[stem, format!(".{:016x}", rand::random::<u64>()).as_bytes(), extension].concat(), Store::Unique)
            .await
    }

    pub async fn upload(&mut self, name: &[u8], store: Store) -> Outcome {
        let Announced { offset, size } = self.prepare_transfer()?;
        let (path, append) = (self.path(name)?, store == Store::Append);
        let restart = Some(offset).filter(|offset| *offset > 0);
        let shown = self.shown_size.as_ref().filter(|(shown, _)| *shown == path).map(|(_, size)| *size);
        // APPE behind SIZE resumes too.
        let line_ends = self.line_ends(restart.or(shown.filter(|_| append)).unwrap_or(0))?;
        // The sizes of a converted file are not the client's. Without a shown size, no kept upload is continued.
        let (size, shown) = if line_ends.is_some() { (None, None) } else { (size, shown) };
        let continues =
            if append { Some(Continuation::End(restart.or(shown))) } else { restart.map(Continuation::Upload) };
        let truncate = continues.is_none();
        let flags = OpenFlags { write: true, create: true, truncate, append, continues, ..OpenFlags::default() };
        let file = self.session.open(&path.absolute(), flags, SetStat { size, ..SetStat::default() }).await?;
        self.forget_size(&path);

        // In ASCII mode a client sends another number of bytes than its file has.
        let is_whole_and_binary = truncate && self.control.is_ascii == Some(false);
        let announced_size = if is_whole_and_binary { size.unwrap_or(0) } else { 0 };
        let upload_end = self.upload_end();
        let mut sink = Sink { file: &*file, offset, line_ends, upload_end, announced_size, refused: None };
        let abort_on = match sink.upload_end {
            UploadEnd::Any => AbortOn::Abor,
            UploadEnd::Careful if self.control.protects_data => AbortOn::HangUp,
            UploadEnd::Careful => AbortOn::Quit,
        };
        // RFC 1123, section 4.1.2.9
        let remark = if store == Store::Unique { [b"FILE: ", name].concat() } else { b"send the file".into() };
        let received = self.transfer(remark, abort_on, |pending| sink.receive(pending)).await;
        self.refused_data = sink.refused;
        if let Some(advice) = received.as_ref().err().and_then(|reply| reply.advice.as_deref()) {
            tracing::info!(sender = "ftp", virtual_path = path.to_log_string(), advice, "FTP upload is incomplete");
        }
        end(&*file, received).await
    }
}

impl Sink<'_> {
    /// Writes the client's data to the file, and succeeds if it is complete.
    async fn receive(&mut self, pending: Pending<'_>) -> Outcome<()> {
        let (abort, is_plain, begun) = (Arc::clone(&pending.abort), pending.tls.is_none(), Instant::now());
        let (data, accepted) = pending.connect().await?;
        if accepted.is_err() {
            // ftplib reads the reply only if its data connection ends in order.
            self.refused = Some(data);
            return accepted;
        }

        let received = async {
            self.write_all(data).await?;
            // Both waits let the watch on the control connection run once more.
            if is_plain || begun.elapsed() >= LONG_UPLOAD {
                abort.or(sleep(HANG_UP_WAIT)).await
            } else {
                abort.or(yield_now()).await
            }
        };
        let has_left_early = || matches!(abort.reason(), Some(CLIENT_LEFT | EARLY_QUIT));
        received.await.map_err(|reply| if reply.code == 426 && has_left_early() { with_advice(reply) } else { reply })
    }

    async fn write_all(&mut self, mut data: DataConnection) -> Outcome<()> {
        let (mut buffer, mut received) = (BytesMut::new(), Received::Data);
        while received == Received::Data {
            let read = data.read(&mut buffer).await;
            let piece = buffer.split().freeze();
            let piece = self.line_ends.as_mut().map(|ends| ends.decode(&piece).into()).unwrap_or(piece);
            let length = piece.len() as u64;
            if length > 0 {
                if let Err(error) = self.file.write(self.offset, piece).await {
                    self.refused = Some(data);
                    return Err(error.into());
                }
                self.offset += length;
                // A fast client must not keep other tasks from this thread.
                yield_now().await;
            }
            received = read?;
        }
        if self.upload_end == UploadEnd::Careful && received == Received::UnconfirmedEnd {
            return Err(with_advice(Reply::new(
                426,
                "the data ended without TLS close_notify, so it may be incomplete",
            )));
        }
        if self.upload_end == UploadEnd::Careful && self.offset < self.announced_size {
            let text =
                format!("only {} of the {} bytes that ALLO announced have arrived", self.offset, self.announced_size);
            return Err(with_advice(Reply::new(426, text)));
        }
        data.close().await;
        Ok(())
    }
}

fn with_advice(reply: Reply) -> Reply {
    Reply { advice: Some(ADVICE.into()), ..reply }
}
