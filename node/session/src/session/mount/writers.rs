//! Waits for a file's writers before the file is taken away from them (protocol rule 8.8).

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flotilla_vfs::{FileStat, VfsError, Writers};
use tokio::time::{Instant, sleep};

use super::Mount;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::Work;

/// How long a rename waits for writers to close the file.
const MAX_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a file must be unchanged before it is copied. A program on another machine shows only by its writes.
const QUIET_TIME: Duration = Duration::from_secs(2);

impl Mount {
    /// Waits until none of `writers` has the file `seen` open, and returns its attributes then. The caller must check
    /// with a [`super::Claim`] that they still hold.
    pub(crate) async fn await_writers(
        &self,
        work: &Work,
        (path, seen): (&VPath, &FileStat),
        writers: Writers,
    ) -> Result<FileStat, FileError> {
        if self.root.has_versions() {
            return Ok(seen.clone());
        }
        let deadline = Instant::now() + MAX_WAIT;
        while self.root.has_writer(path.as_bytes(), writers, &work.guard).await.map_err(|error| self.failure(error))? {
            if Instant::now() >= deadline {
                return Err(VfsError::BeingWritten.into());
            }
            sleep(POLL_INTERVAL).await;
        }
        let file = self.root.stat(path.as_bytes(), false, &work.guard).await.map_err(|error| self.failure(error))?;
        if file.inode != seen.inode {
            return Err(FileError::NotFound);
        }
        if writers == Writers::All && *self.last_published.lock() != Some(file.inode) {
            sleep(QUIET_TIME.saturating_sub(age(&file))).await;
        }
        Ok(file)
    }
}

/// Returns the distance between the file's last write and now. A share's clock may be ahead.
fn age(file: &FileStat) -> Duration {
    let written = Duration::new(u64::try_from(file.mtime.0).unwrap_or(0), file.mtime.1);
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().abs_diff(written)
}
