//! Computes the SHA-256 of an upload while it is written. Bytes that are written twice end that.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use super::{COPY_CHUNK_BYTES, Upload};
use crate::files::FileError;
use crate::session::Work;
use crate::session::mount::Mount;

/// The most writes, and the most bytes, that may wait for an earlier write. SFTP's writes run concurrently.
const MAX_AHEAD: (usize, usize) = (128, 16 << 20);

#[derive(Default)]
pub(super) struct Checksum(Mutex<Option<Progress>>);

#[derive(Default)]
struct Progress {
    /// The hash of the first `length` bytes.
    hasher: Sha256,
    length: u64,
    ahead: BTreeMap<u64, Bytes>,
}

impl Progress {
    /// Returns whether the content can still be hashed.
    fn add(&mut self, offset: u64, data: &Bytes) -> bool {
        if self.ahead.insert(offset, data.clone()).is_some() {
            return false;
        }
        while let Some(next) = self.ahead.first_entry().filter(|next| *next.key() <= self.length) {
            if *next.key() < self.length {
                return false;
            }
            let data = next.remove();
            self.hasher.update(&data);
            self.length += data.len() as u64;
        }
        self.ahead.len() <= MAX_AHEAD.0 && self.ahead.values().map(Bytes::len).sum::<usize>() <= MAX_AHEAD.1
    }
}

impl Checksum {
    pub fn add(&self, offset: u64, data: &Bytes) {
        self.0.lock().take_if(|progress| !progress.add(offset, data));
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

    /// Ends the checksum unless the draft still has it after a hook's review. The draft is read again, because a hook
    /// may keep the size and the time. A store publishes only the object that the client sent.
    pub(super) async fn verify_checksum(&self, mount: &Mount, work: &Work, size_now: u64) {
        let Some(sent) = self.checksum() else { return };
        if mount.root.has_objects() {
            return;
        }

        let has_same_size = size_now == self.size.load(Ordering::Acquire);
        if !has_same_size || self.begin_checksum(mount, work).await.is_err() || self.checksum() != Some(sent) {
            self.checksum.end();
        }
    }

    /// Ends the checksum if anybody has changed the file since `fsync` published it.
    pub async fn end_outdated_checksum(&self) {
        let is_hashed = self.checksum.0.lock().is_some();
        if let Some(stored) = self.stored.get().filter(|_| is_hashed)
            && stored.has_changed_since_sync().await
        {
            self.checksum.end();
        }
    }

    /// Returns the SHA-256 of the content, if all of it was hashed.
    pub fn checksum(&self) -> Option<[u8; 32]> {
        let (progress, size) = (self.checksum.0.lock(), self.size.load(Ordering::Acquire));
        let whole = progress.as_ref().filter(|it| it.length == size && it.ahead.is_empty())?;
        self.stored.get().is_none_or(|stored| !stored.has_changed()).then(|| whole.hasher.clone().finalize().into())
    }
}
