//! RETR, which sends a file.

use std::ops::Range;

use flotilla_session::{FileError, Files, OpenFile, OpenFlags, SetStat};
use flotilla_vfs::VfsError;

use super::client::Client;
use super::transfer::{AbortOn, end};
use crate::data::Pending;
use crate::line_ends::LineEnds;
use crate::reply::{Outcome, Reply, require};
use flotilla_net::stream::CHUNK;

impl Client<'_, '_> {
    pub async fn download(&mut self, name: &[u8]) -> Outcome {
        let offset = self.prepare_transfer()?.offset;
        let flags = OpenFlags { read: true, ..OpenFlags::default() };
        let line_ends = self.line_ends(offset)?;
        let file = self.session.open(&self.path(name)?.absolute(), flags, SetStat::default()).await?;
        let sent = async {
            let size = file.stat().await?.size;
            require(offset <= size, 554, "the offset of REST is beyond the end of the file")?;
            // Clients stop reading at the size in this reply.
            let length =
                if line_ends.is_some() { "in ASCII mode".into() } else { format!("({} bytes)", size - offset) };
            let send = |pending| send(pending, &*file, offset..size, line_ends);
            self.transfer(format!("sending the file {length}"), AbortOn::HangUp, send).await
        };
        end(&*file, sent.await).await
    }
}

/// Returns the reply to a failed read. A file that has changed during the transfer is worth another try.
fn read_failed(error: FileError) -> Reply {
    match error {
        FileError::Storage(VfsError::Invalid(why)) => Reply::new(451, why),
        other => other.into(),
    }
}

async fn send(
    pending: Pending<'_>,
    file: &dyn OpenFile,
    mut range: Range<u64>,
    mut line_ends: Option<LineEnds>,
) -> Outcome<()> {
    let (mut data, mut cached) = (pending.open().await?, Vec::new());
    while !range.is_empty() {
        let wanted = (range.end - range.start).min(CHUNK as u64) as usize;
        cached.clear();
        let bytes = match file.read_now(range.start, wanted, &mut cached).transpose().map_err(read_failed)? {
            Some(length) => {
                file.note_read(range.start, length);
                &cached[..]
            }
            None => &file.read(range.start, wanted).await.map_err(read_failed)?[..],
        };
        require(!bytes.is_empty(), 451, "the file has become shorter during the transfer")?;
        data.write(line_ends.as_mut().map(|ends| ends.encode(bytes)).as_deref().unwrap_or(bytes)).await?;
        range.start += bytes.len() as u64;
        // A fast client must not keep other tasks from this thread.
        tokio::task::yield_now().await;
    }
    data.deliver().await
}
