//! An open directory of a session.

use std::collections::HashSet;

use async_trait::async_trait;
use flotilla_vfs::{Dir, DirEntry};
use tokio::sync::OwnedSemaphorePermit;

use crate::files::{FileError, OpenDir};
use crate::mount::Mount;
use crate::path::VPath;

pub(crate) struct OpenDirectory {
    pub mount: Mount,
    pub path: VPath,
    pub dir: Box<dyn Dir>,
    /// The user's interrupted uploads, which are listed first.
    pub kept: Vec<DirEntry>,
    /// The names of the user's interrupted uploads in this directory. Stored files with these names are omitted from
    /// the listing.
    pub hidden: HashSet<Vec<u8>>,
    pub _handle: OwnedSemaphorePermit,
}

#[async_trait]
impl OpenDir for OpenDirectory {
    async fn next(&mut self, max: usize) -> Result<Vec<DirEntry>, FileError> {
        let work = self.mount.begin().await?;
        if !self.kept.is_empty() {
            return Ok(self.kept.drain(..max.min(self.kept.len())).collect());
        }
        loop {
            let mut entries = self.dir.next(max, &work.guard).await.map_err(|error| self.mount.failure(error))?;
            let is_end = entries.is_empty();
            entries.retain(|entry| !self.hidden.contains(&entry.name));
            if is_end || !entries.is_empty() {
                self.mount.note_listed(&self.path, &entries);
                return Ok(entries);
            }
        }
    }
}
