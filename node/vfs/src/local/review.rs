//! Lets a hook inspect an upload before clients see it. The upload is linked into
//! `.flotilla/review/ACCOUNT.EPOCH/FILE/` under its final file name (protocol rule 12.4).

use std::os::fd::OwnedFd;

use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::io::Errno;

use super::Shared;
use super::fence::each_name;
use super::internal_dir::{INTERNAL_DIR, enter_or_make};
use super::staged::StagedFile;
use super::system::{guarded, identity, vfs_error};
use super::temporary_names::is_temporary;
use crate::{FileKind, GuardRef, NameUse, ReviewOutcome, VfsResult};

const REVIEW: &str = "review";

impl StagedFile {
    fn review_names(&self) -> [String; 3] {
        [REVIEW.to_owned(), format!("{}.{}", self.root.account, self.staging.epoch), self.name.clone()]
    }

    /// Opens or creates the folder in which a hook inspects this upload. Returns that folder and its parent.
    fn review_folder(&self, guard: &GuardRef) -> VfsResult<(OwnedFd, OwnedFd)> {
        let ([all, of_epoch, own], fs_kind) = (self.review_names(), self.staging.fs_kind);
        let (all, _) = enter_or_make(fs_kind, guard, self.root.shared.internal_dir(guard)?, &all)?;
        let (parent, _) = enter_or_make(fs_kind, guard, all, &of_epoch)?;
        Ok((enter_or_make(fs_kind, guard, &parent, &own)?.0, parent))
    }

    /// Hard-links the upload into the folder in which a hook inspects it, and returns the link's path. The hook gets
    /// its own link because it may move the file while the session still uses it.
    pub(super) fn begin_review(&self, guard: &GuardRef) -> VfsResult<Vec<u8>> {
        let (file, name, (folder, _)) = (self.descriptor()?, self.target().name, self.review_folder(guard)?);
        guarded(guard, || rustix::fs::fsync(&**file))?;
        guarded(guard, || rustix::fs::linkat(&self.staging.folder, &self.name, &folder, &name, AtFlags::empty()))?;
        Ok([format!("{INTERNAL_DIR}/{}/", self.review_names().join("/")).into_bytes(), name].concat())
    }

    /// Removes the link through which a hook inspected the upload, and moves any files that the hook created into the
    /// upload's destination folder.
    pub(super) fn end_review(&self, is_accepted: bool, guard: &GuardRef) -> VfsResult<ReviewOutcome> {
        // The hook may have written to the file.
        self.note_change();
        let (target, (folder, parent)) = (self.target(), self.review_folder(guard)?);
        let found = self.staging.fs_kind.lstat(guard, &folder, &target.name)?;
        let is_own = found.is_some_and(|found| identity(&found) == self.own);
        if is_own || (found.is_some() && !is_accepted) {
            guarded(guard, || rustix::fs::unlinkat(&folder, &target.name, AtFlags::empty()))?;
        }
        let mut has_added = false;
        each_name(&self.root.shared, &folder, guard, |name| {
            if is_temporary(self.staging.fs_kind, name) {
                return Ok(());
            }
            if name == target.name && self.staging.fs_kind.lstat(guard, &target.folder, name)?.is_some() {
                target.root.authorize(&target.folder, name, NameUse::Replace(FileKind::File), guard)?;
                match self.staging.fs_kind.open(
                    guard,
                    &folder,
                    name,
                    OFlags::RDONLY | OFlags::NONBLOCK,
                    Mode::empty(),
                )? {
                    Ok(rewritten) => _ = self.inherit_attributes(&rewritten, &target, guard)?,
                    // A symlink has no mode of its own.
                    Err(Errno::LOOP) => {}
                    Err(errno) => return Err(vfs_error(errno)),
                }
            }
            has_added = true;
            target.root.overwrite((&folder, name), (&target.folder, name), self.staging.epoch, guard)
        })?;
        if has_added {
            guarded(guard, || rustix::fs::fsync(&target.folder))?;
        }
        let _ = rustix::fs::unlinkat(parent, &self.name, AtFlags::REMOVEDIR);
        Ok(ReviewOutcome { is_taken: !is_own, has_added })
    }
}

/// Removes the uploads that hooks were still inspecting when the node lease `epoch` ended. None of them was
/// acknowledged to a client.
pub(super) fn clear(shared: &Shared, account: u64, epoch: u64) {
    let folder = shared.path.join(format!("{INTERNAL_DIR}/{REVIEW}/{account}.{epoch}"));
    let Ok(reviews) = folder.read_dir() else { return };
    for review in reviews.flatten().filter(|entry| super::staging::is_upload_name(entry.file_name().as_encoded_bytes()))
    {
        let _ = std::fs::remove_dir_all(review.path());
    }
    let _ = std::fs::remove_dir(folder);
}
