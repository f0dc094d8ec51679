//! Passes an upload's open folder from the first look at its name to its start. On NFS each component of a path costs a
//! request.

use std::sync::Arc;
use std::time::Instant;

use crate::{FileKind, GuardRef, Lookup, NameUse, VfsError, VfsResult};

use super::current_root::REVALIDATE_AFTER;
use super::resolve::{Access, ResolvedPath, split};
use super::root::OpenRoot;
use super::staged::StagedFile;
use super::system::file_stat;

/// A name that is free or has a regular file.
pub(crate) struct Destination {
    root: Arc<OpenRoot>,
    resolved: ResolvedPath,
    is_free: bool,
    found_at: Instant,
}

impl OpenRoot {
    pub(super) fn look_at_destination(self: Arc<Self>, path: &[u8], guard: &GuardRef) -> VfsResult<Lookup> {
        let resolved = match self.resolve(path, Access::Sync, guard) {
            Ok(resolved) => resolved,
            // A file in a folder that the service may not read can still be edited.
            Err(VfsError::Denied) => return Lookup::of(self.stat(path, false, guard)),
            Err(error) => return Lookup::of(Err(error)),
        };
        self.refuse_stranded(path, guard)?;

        let stat = resolved.lstat(guard)?.as_ref().map(file_stat);
        if stat.as_ref().is_some_and(|stat| stat.kind != FileKind::File) {
            return Ok(Lookup { stat, destination: None });
        }

        let destination = Destination { root: self, resolved, is_free: stat.is_none(), found_at: Instant::now() };
        Ok(Lookup { stat, destination: Some(destination) })
    }
}

impl Destination {
    /// Begins the upload. `NotFound` means that the path must be resolved again.
    pub(super) fn stage(self, mode: u32, epoch: u64, guard: &GuardRef) -> VfsResult<Arc<StagedFile>> {
        // The request has waited, for example for room in its quota.
        if self.found_at.elapsed() >= REVALIDATE_AFTER {
            return Err(VfsError::NotFound);
        }

        // The look needed fewer rights than the upload does.
        self.root.authorize(&self.resolved.folder, &self.resolved.name, NameUse::Operate, guard)?;

        let target = self.root.target_at(self.resolved, self.is_free, guard)?;
        let (folder, _) = split(&target.path);
        if folder.ends_with(b" (deleted)") {
            return Err(VfsError::NotFound);
        }

        target.stage(mode, epoch, guard)
    }
}
