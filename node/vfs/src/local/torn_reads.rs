//! Fails a download from NFS if its file is written in place meanwhile (protocol rule 8.12). The kernel can then give
//! zeros or old data, without an error.

use std::sync::OnceLock;

use crate::{FileStat, VfsError, VfsResult};

/// The file's size and modification time at the download's first stat.
#[derive(Default)]
pub(super) struct TornReads(OnceLock<(u64, (i64, u32))>);

impl TornReads {
    pub fn note(&self, stat: &FileStat) {
        self.0.get_or_init(|| (stat.size, stat.mtime));
    }

    /// Returns whether a read covers the byte that was the file's last. Later reads may follow a growing log.
    pub fn is_last(&self, offset: u64, len: usize) -> bool {
        self.0.get().is_some_and(|(size, _)| offset < *size && *size - offset <= len as u64)
    }

    pub fn check(&self, now: &FileStat) -> VfsResult<()> {
        if self.0.get() == Some(&(now.size, now.mtime)) { Ok(()) } else { Err(VfsError::BeingWritten) }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::fd::OwnedFd;

    use super::*;
    use crate::NoGuard;
    use crate::local::system::{file_stat, stat_of};

    #[test]
    fn only_the_read_of_the_last_byte_fails_after_a_write() {
        let mut file = tempfile::tempfile().unwrap();
        let descriptor = OwnedFd::from(file.try_clone().unwrap());
        let stat = || file_stat(&stat_of(&NoGuard::shared(), &descriptor).unwrap());
        file.write_all(b"12345").unwrap();
        let torn_reads = TornReads::default();
        torn_reads.note(&stat());
        assert!(torn_reads.check(&stat()).is_ok());

        file.write_all(b"6").unwrap();
        torn_reads.note(&stat());

        assert!(torn_reads.check(&stat()).is_err());
        assert_eq!(
            [(0, 4), (0, 5), (4, 9), (5, 9)].map(|(at, len)| torn_reads.is_last(at, len)),
            [false, true, true, false]
        );
    }
}
