//! Computes the SHA-256 of an upload while it is written. One write out of order ends that.

use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use super::{COPY_CHUNK_BYTES, Upload};
use crate::files::FileError;
use crate::session::Work;
use crate::session::mount::Mount;

/// The hash of the first bytes, with their number.
#[derive(Default)]
pub(super) struct Checksum(Mutex<Option<(Sha256, u64)>>);

impl Checksum {
    pub fn add(&self, offset: u64, data: &[u8]) {
        let mut state = self.0.lock();
        state.take_if(|(_, length)| *length != offset);
        if let Some((hasher, length)) = &mut *state {
            hasher.update(data);
            *length += data.len() as u64;
        }
    }

    pub fn end(&self) {
        *self.0.lock() = None;
    }
}

impl Upload {
    /// Starts the checksum, before any write. A resumed upload reads its part again.
    pub async fn begin_checksum(&self, mount: &Mount, work: &Work) -> Result<(), FileError> {
        *self.checksum.0.lock() = Some(Default::default());
        for offset in (0..self.size.load(Ordering::Acquire)).step_by(COPY_CHUNK_BYTES as usize) {
            let read = self.staged.read(offset, COPY_CHUNK_BYTES as usize, &work.guard).await;
            self.checksum.add(offset, &read.map_err(|error| mount.failure(error))?);
        }
        Ok(())
    }

    /// Returns the SHA-256 of the content, if all of it was hashed.
    pub fn checksum(&self) -> Option<[u8; 32]> {
        let (hasher, length) = self.checksum.0.lock().clone()?;
        let is_whole = length == self.size.load(Ordering::Acquire) && !self.changed.load(Ordering::Acquire);
        is_whole.then(|| hasher.finalize().into())
    }
}
