//! The record of a file that is set aside. It holds three fields, each ended by NUL: the file's former path, the goal's
//! path, and the goal's inode number or nothing. Paths are relative to the storage.

use std::os::fd::OwnedFd;

use rustix::fs::{Mode, OFlags};

use crate::local::file::{read_all, write_new};
use crate::local::fs_kind::FsKind;
use crate::local::place::unlink_if_present;
use crate::local::system::{guarded, vfs_error};
use crate::{GuardRef, VfsError, VfsResult};

/// Room for two paths, each with the path of its root.
const MAX_BYTES: usize = 32 * 1024;

/// The outcome that shows a change to be complete: a certain file has `path`.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::local) struct Goal {
    pub path: Vec<u8>,
    /// The inode number of a file that replaces the one set aside. `None` means the file that was set aside.
    pub replacement: Option<u64>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub origin: Vec<u8>,
    pub goal: Goal,
}

impl Record {
    /// Durably stores the record for the private name `file`.
    pub fn store(&self, folder: &OwnedFd, file: &[u8], guard: &GuardRef) -> VfsResult<()> {
        let written = write_new(guard, (folder, &name_for(file)), &self.print());
        let stored = written.and_then(|()| guarded(guard, || rustix::fs::fsync(folder)));
        if stored.is_err() {
            let _ = Record::remove(folder, file, &crate::NoGuard::shared());
        }
        stored
    }

    /// Returns `None` if the record is missing or incomplete.
    pub fn load(fs_kind: FsKind, folder: &OwnedFd, file: &[u8], guard: &GuardRef) -> VfsResult<Option<Record>> {
        let flags = OFlags::RDONLY | OFlags::NONBLOCK;
        let opened = fs_kind.open(guard, folder, &name_for(file), flags, Mode::empty())?.map_err(vfs_error);

        match opened.and_then(|record| read_all(&record, 0, MAX_BYTES, guard)) {
            Ok(bytes) => Ok(Record::parse(&bytes)),
            Err(VfsError::NotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub fn remove(folder: &OwnedFd, file: &[u8], guard: &GuardRef) -> VfsResult<()> {
        unlink_if_present(guard, (folder, &name_for(file)))
    }

    fn print(&self) -> Vec<u8> {
        let replacement = self.goal.replacement.map(|inode| inode.to_string()).unwrap_or_default();
        [&self.origin[..], &self.goal.path, replacement.as_bytes(), b""].join(&0)
    }

    fn parse(bytes: &[u8]) -> Option<Record> {
        let fields: Vec<&[u8]> = bytes.split(|byte| *byte == 0).collect();
        let [origin, path, replacement, b""] = fields[..] else { return None };

        let replacement = match replacement {
            b"" => None,
            digits => Some(str::from_utf8(digits).ok()?.parse().ok()?),
        };
        Some(Record { origin: origin.to_vec(), goal: Goal { path: path.to_vec(), replacement } })
    }
}

fn name_for(file: &[u8]) -> Vec<u8> {
    [file, b".record"].concat()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_stored_form_stays_readable() {
        let record = Record { origin: b"ann/a".into(), goal: Goal { path: b"ann/b".into(), replacement: Some(7) } };
        assert_eq!(Record::parse(b"ann/a\0ann/b\x007\0"), Some(record));
    }

    proptest! {
        #[test]
        fn only_a_whole_record_is_read(origin in vec(1u8.., 1..20), path in vec(1u8.., 1..20), replacement: Option<u64>) {
            let record = Record { origin, goal: Goal { path, replacement } };
            let bytes = record.print();

            for length in 0..bytes.len() {
                prop_assert_eq!(Record::parse(&bytes[..length]), None);
            }
            prop_assert_eq!(Record::parse(&bytes), Some(record));
        }
    }
}
