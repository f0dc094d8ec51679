//! An open directory of a session.

use std::collections::HashSet;

use flotilla_macros::async_impl;
use flotilla_vfs::{Dir, DirEntry, split_side_name};
use tokio::sync::OwnedSemaphorePermit;

use crate::files::path::VPath;
use crate::files::{FileError, OpenDir};
use crate::rules::patterns::NameAccess;
use crate::session::mount::Mount;

pub(crate) struct OpenDirectory {
    pub mount: Mount,
    pub path: VPath,
    /// The path with symlinks resolved, if the user's rules differ by folder.
    pub resolved: Option<VPath>,
    /// `None` for a mount point's parent that is not stored.
    pub dir: Option<Box<dyn Dir>>,
    /// The user's interrupted uploads and mount points, which are listed first.
    pub kept: Vec<DirEntry>,
    /// The names in `kept`. Stored files with these names are omitted from the listing.
    pub hidden: HashSet<Vec<u8>>,
    pub _handle: OwnedSemaphorePermit,
}

impl OpenDirectory {
    fn is_kept(&self, name: &[u8]) -> bool {
        split_side_name(name).is_some() && self.mount.is_kept_name(&self.path.join(name))
    }
}

#[async_impl]
impl OpenDir for OpenDirectory {
    async fn next(&mut self, max: usize) -> Result<Vec<DirEntry>, FileError> {
        let work = self.mount.begin().await?;
        if !self.kept.is_empty() {
            return Ok(self.kept.drain(..max.min(self.kept.len())).collect());
        }
        loop {
            let Some(dir) = &mut self.dir else { return Ok(Vec::new()) };
            let mut entries = dir.next(max, &work.guard).await.map_err(|error| self.mount.failure(error))?;
            let is_end = entries.is_empty();
            entries.retain(|entry| !self.hidden.contains(&entry.name));
            entries.retain(|entry| !self.is_kept(&entry.name));
            let user = self.mount.user()?;
            for folder in self.resolved.iter().filter(|it| **it != self.path).chain([&self.path]) {
                entries.retain(|entry| user.check_name(folder, &entry.name, NameAccess::Look).is_ok());
            }
            if is_end || !entries.is_empty() {
                self.mount.note_listed(&self.path, &entries);
                return Ok(entries);
            }
        }
    }
}
