//! Jobs on an open file or directory.

use bytes::Bytes;
use flotilla_session::{FileError, Files, OpenFile, SetStat};

use super::{LISTING_REPLY_BYTES, Outcome, Target, extension};
use crate::{
    codec::ChecksumRequest,
    codec::reply::{self, DATA_HEADER},
    engine::{conflict::Access, progress::Progress},
};

#[derive(Debug)]
pub(in crate::engine) enum HandleWork {
    Read {
        offset: u64,
        length: usize,
    },
    Write {
        offset: u64,
        data: Bytes,
    },
    Stat,
    SetStat(SetStat),
    Sync,
    Space,
    ReadDir,
    Check(ChecksumRequest),
    /// A copy into this handle's file.
    Copy {
        from: Target,
        offset: u64,
        length: u64,
        at: u64,
    },
    Close,
}

impl HandleWork {
    pub fn access(&self, target: &Target) -> Access {
        match self {
            Self::Read { offset, length } => Access::Read(*offset..offset.saturating_add(*length as u64)),
            Self::Write { .. } if matches!(target, Target::File { append: true, .. }) => Access::Append,
            Self::Write { .. } if matches!(target, Target::File { file, .. } if file.needs_ordered_writes()) => {
                Access::Exclusive
            }
            Self::Write { offset, data } => Access::Write(*offset..offset.saturating_add(data.len() as u64)),
            _ => Access::Exclusive,
        }
    }

    /// Returns the memory to reserve for the reply. Small replies, such as statuses, need none.
    pub fn reply_bytes(&self) -> usize {
        match self {
            Self::Read { length, .. } => DATA_HEADER + length,
            Self::ReadDir => LISTING_REPLY_BYTES,
            Self::Check(_) => extension::MAX_SUMS,
            _ => 0,
        }
    }

    /// Returns whether the request is valid for this kind of handle.
    pub fn fits(&self, target: &Target) -> bool {
        match self {
            Self::Close | Self::Stat | Self::SetStat(_) | Self::Space => true,
            Self::ReadDir => matches!(target, Target::Directory(_)),
            Self::Read { .. } | Self::Write { .. } | Self::Sync | Self::Check(_) | Self::Copy { .. } => {
                matches!(target, Target::File { .. })
            }
        }
    }

    /// Runs the request. `path` is the path with which the handle was opened.
    pub async fn run(self, id: u32, files: &dyn Files, target: &Target, path: &[u8]) -> Outcome {
        if let Self::Space = self {
            return Outcome::of(files.space(path).await, |left| reply::space(id, &left));
        }
        match target {
            Target::File { file, progress: Some(progress), .. } => {
                self.run_on_upload(id, file.as_ref(), progress).await
            }
            Target::File { file, .. } => self.run_on_file(id, file.as_ref()).await,
            Target::Directory(listing) => match self {
                Self::Close => Outcome::Closed(Ok(())),
                Self::Stat => Outcome::of(files.stat(path).await, |stat| reply::attributes(id, &stat)),
                Self::SetStat(wanted) => Outcome::of(files.set_stat(path, wanted).await, |()| reply::ok(id)),
                _ => Outcome::of(listing.lock().await.next_reply(id).await, |reply| reply),
            },
        }
    }

    async fn run_on_upload(self, id: u32, file: &dyn OpenFile, progress: &Progress) -> Outcome {
        match &self {
            Self::Write { data, .. } => {
                let length = data.len();
                let outcome = self.run_on_file(id, file).await;
                progress.note_write(length, matches!(outcome, Outcome::Reply(_)));
                return outcome;
            }
            Self::SetStat(wanted) => progress.note_attributes(*wanted),
            // `put -f` syncs after Ctrl-C too, which would publish the fragment.
            Self::Sync => {
                if let Some(reason) = progress.interruption() {
                    return FileError::Invalid(reason).into();
                }
            }
            Self::Close => {
                if let Some(reason) = progress.flaw() {
                    file.note_interruption(&reason);
                    file.abandon().await;
                    return Outcome::Closed(Err(FileError::Invalid(reason)));
                }
            }
            _ => {}
        }
        self.run_on_file(id, file).await
    }

    async fn run_on_file(self, id: u32, file: &dyn OpenFile) -> Outcome {
        let done = |()| reply::ok(id);
        match self {
            Self::Read { offset, length } => read(id, file, offset, length).await,
            Self::Write { offset, data } => Outcome::of(file.write(offset, data).await, done),
            Self::Stat => Outcome::of(file.stat().await, |stat| reply::attributes(id, &stat)),
            Self::SetStat(wanted) => Outcome::of(file.set_stat(wanted).await, done),
            Self::Sync => Outcome::of(file.sync().await, done),
            Self::Close => Outcome::Closed(file.close().await),
            Self::Check(request) => Outcome::of(extension::check(id, file, request).await, |reply| reply),
            Self::Copy { from: Target::File { file: from, .. }, offset, length, at } => {
                Outcome::of(extension::copy(id, &*from, (offset, length), file, at).await, |reply| reply)
            }
            Self::Space | Self::ReadDir | Self::Copy { .. } => {
                Outcome::Failed(FileError::Unsupported("a directory's request on a file"))
            }
        }
    }
}

async fn read(id: u32, file: &dyn OpenFile, offset: u64, length: usize) -> Outcome {
    let result = match read_cached(id, file, offset, length) {
        Some(result) => result,
        None => file.read(offset, length).await.map(|bytes| match bytes.len() {
            0 => reply::end_of_file(id),
            _ => reply::data(id, &bytes[..bytes.len().min(length)]),
        }),
    };
    Outcome::of(result, |reply| reply)
}

/// Reads from the page cache directly into a reply. Returns `None` unless the whole range is cached.
pub(in crate::engine) fn read_cached(
    id: u32,
    file: &dyn OpenFile,
    offset: u64,
    length: usize,
) -> Option<Result<Bytes, FileError>> {
    let mut out = reply::begin_data(id, length);
    loop {
        // A short read can mean that the rest is not cached. Only an empty read means the end of the file.
        let have = out.len() - DATA_HEADER;
        if have >= length {
            break;
        }
        match file.read_now(offset + have as u64, length - have, &mut out)? {
            Ok(0) => break,
            Ok(_) => {}
            Err(failure) => return Some(Err(failure)),
        }
    }
    file.note_read(offset, out.len() - DATA_HEADER);
    Some(Ok(if out.len() == DATA_HEADER { reply::end_of_file(id) } else { reply::finish_data(out) }))
}
