//! `scp -t`: receives files from the client.

use std::io;

use bytes::BytesMut;
use flotilla_session::{FileError, Files, OpenFile, OpenFlags, SetStat};
use tokio::io::AsyncReadExt;

use super::{MAX_DEPTH, Scp, join, path_error, protocol_error};

const CHUNK_BYTES: u64 = 256 << 10;

/// A file or folder that the client announces.
struct EntryHeader {
    path: Vec<u8>,
    mode: u32,
    size: u64,
    /// The attributes to set once the file or folder is complete.
    attributes: SetStat,
}

impl Scp<'_> {
    pub(super) async fn receive(&mut self, target: &[u8], must_be_folder: bool) -> io::Result<()> {
        let found = self.session.is_folder(target).await;
        let is_new = !must_be_folder && matches!(found, Err(FileError::NotFound));
        let is_folder = must_be_folder || target.ends_with(b"/") || found.unwrap_or(false);
        self.answer(target, Ok(())).await?;
        let (mut folders, mut times) = (Vec::<EntryHeader>::new(), None);
        while let Some(line) = self.line().await? {
            match line.split_first() {
                Some((b'T', rest)) => {
                    times = Some(parse_times(rest).ok_or_else(|| protocol_error("bad times"))?);
                    self.answer(target, Ok(())).await?;
                }
                Some((kind @ (b'C' | b'D'), rest)) => {
                    let (mode, size, name) =
                        parse_entry(rest).ok_or_else(|| protocol_error("bad mode, size or name"))?;
                    // A folder that is copied to `NEW/` becomes `NEW`.
                    let goes_inside = is_folder && !(is_new && *kind == b'D');
                    let folder = folders.last().map(|folder| &folder.path[..]).or(goes_inside.then_some(target));
                    let path = folder.map_or_else(|| target.to_vec(), |folder| join(folder, name));
                    let attributes =
                        SetStat { mode: self.preserves.then_some(mode), times: times.take(), ..SetStat::default() };
                    let entry = EntryHeader { path, mode, size, attributes };
                    match kind {
                        b'C' => self.receive_file(entry).await?,
                        _ => self.enter(entry, &mut folders).await?,
                    }
                }
                Some((b'E', _)) => {
                    let Some(folder) = folders.pop() else { return self.answer(target, Ok(())).await };
                    self.answer(&folder.path, self.session.set_stat(&folder.path, folder.attributes).await).await?;
                }
                Some((1, _)) => self.has_failed = true,
                _ => return Err(protocol_error("an unknown line")),
            }
        }
        Ok(())
    }

    async fn enter(&mut self, folder: EntryHeader, folders: &mut Vec<EntryHeader>) -> io::Result<()> {
        if !self.is_recursive || folders.len() >= MAX_DEPTH {
            return Err(protocol_error("a folder without -r, or too deep"));
        }
        let made = match self.session.takes_files(&folder.path).await {
            true => Ok(()),
            false => {
                self.session
                    .make_dir(&folder.path, SetStat { mode: Some(folder.mode | 0o700), ..SetStat::default() })
                    .await
            }
        };
        let path = folder.path.clone();
        folders.extend(made.is_ok().then_some(folder));
        self.answer(&path, made).await
    }

    /// Receives one file. Its size is known, so a file that does not fit is refused before its data is sent.
    async fn receive_file(&mut self, EntryHeader { path, mode, size, attributes }: EntryHeader) -> io::Result<()> {
        let flags = OpenFlags { write: true, create: true, truncate: true, ..OpenFlags::default() };
        let announced = SetStat { size: Some(size), mode: Some(mode), ..SetStat::default() };
        let file = match self.session.open(&path, flags, announced).await {
            Ok(file) => file,
            Err(failure) => return self.answer(&path, Err(failure)).await,
        };
        let taken = self.receive_data(&*file, &path, size).await;
        let failure = match &taken {
            Ok(written) => written.as_ref().err().map(ToString::to_string),
            Err(error) => Some(error.to_string()),
        };
        if let Some(failure) = failure {
            file.note_interruption(&failure);
            file.abandon().await;
            return self.answer(&path, taken?).await;
        }
        let attributes_set = file.set_stat(attributes).await;
        self.answer(&path, file.close().await.and(attributes_set)).await
    }

    /// Receives a file's data. It continues reading after a failed write, because the client sends all data regardless.
    async fn receive_data(&mut self, file: &dyn OpenFile, path: &[u8], size: u64) -> io::Result<Result<(), FileError>> {
        self.answer(path, Ok(())).await?;
        let (mut offset, mut written) = (0, Ok(()));
        while offset < size {
            let wanted = (size - offset).min(CHUNK_BYTES);
            let mut data = BytesMut::with_capacity(wanted as usize);
            let length = (&mut self.streams.input).take(wanted).read_buf(&mut data).await? as u64;
            match &written {
                _ if length == 0 => return Err(protocol_error("the data ends early")),
                Ok(()) => written = file.write(offset, data.freeze()).await,
                Err(failure @ FileError::SessionOver(_)) => return Err(path_error(path, failure)),
                Err(_) => {}
            }
            offset += length;
        }
        if self.is_file_confirmed().await? {
            return Ok(written);
        }
        // A client that cannot read its file sends filler. Truncate it, so that no upload resumes after the filler.
        let _ = file.set_stat(SetStat { size: Some(0), ..SetStat::default() }).await;
        Ok(Err(FileError::Invalid("the client could not send all of it".into())))
    }
}

/// Parses `MTIME 0 ATIME 0`, and returns the access time and the modification time.
fn parse_times(line: &[u8]) -> Option<(i64, i64)> {
    let numbers: Vec<i64> =
        str::from_utf8(line).ok()?.split(' ').map(|word| word.parse().ok()).collect::<Option<_>>()?;
    if let [modified, _, accessed, _] = numbers[..] { Some((accessed, modified)) } else { None }
}

/// Parses `MODE SIZE NAME`. Rejects a name that would leave its folder.
fn parse_entry(line: &[u8]) -> Option<(u32, u64, &[u8])> {
    let mut words = line.splitn(3, |byte| *byte == b' ');
    let mut number = |radix| u64::from_str_radix(str::from_utf8(words.next()?).ok()?, radix).ok();
    let (mode, size) = ((number(8)? & 0o777) as u32, number(10)?);
    let name = words.next().filter(|name| !matches!(*name, b"" | b"." | b"..") && !name.contains(&b'/'))?;
    Some((mode, size, name))
}
