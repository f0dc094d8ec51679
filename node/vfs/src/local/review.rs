//! Lets a hook inspect an upload before clients see it. The upload is linked into
//! `.flotilla/review/ACCOUNT.EPOCH/FILE/` under its final file name (protocol rule 12.4).

use std::os::fd::OwnedFd;

use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::io::Errno;

use super::Shared;
use super::fence::each_name;
use super::internal_dir::{INTERNAL_DIR, enter_or_make};
use super::stage::Target;
use super::staged::StagedFile;
use super::system::{guarded, identity, kind, vfs_error};
use super::temporary_names::is_temporary;
use crate::{GuardRef, ReviewOutcome, Verdict, VfsError, VfsResult};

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
    pub(super) fn end_review(&self, verdict: Verdict, guard: &GuardRef) -> VfsResult<ReviewOutcome> {
        // The hook may have written to the file.
        self.note_change();
        let (folder, parent) = self.review_folder(guard)?;
        let outcome = self.move_hooks_files(&folder, verdict, guard);

        // What is left belongs to an upload that gets no name.
        if rustix::fs::unlinkat(parent, &self.name, AtFlags::REMOVEDIR).is_err() {
            let _ =
                std::fs::remove_dir_all(self.root.shared.path.join(INTERNAL_DIR).join(self.review_names().join("/")));
        }
        outcome
    }

    fn move_hooks_files(&self, folder: &OwnedFd, verdict: Verdict, guard: &GuardRef) -> VfsResult<ReviewOutcome> {
        let name = self.target().name;
        let found = self.staging.fs_kind.lstat(guard, folder, &name)?;
        let is_own = found.is_some_and(|found| identity(&found) == self.own);
        let mut outcome = ReviewOutcome { is_taken: !is_own, ..ReviewOutcome::default() };

        if found.is_some() {
            match verdict {
                Verdict::Overtaken => return Ok(ReviewOutcome::default()),
                Verdict::Refused => {}
                // The hook's other files must not end up beside somebody else's upload.
                Verdict::Accepted if is_own => self.authorize_name(&self.target(), guard)?,
                Verdict::Accepted => {
                    self.in_destination(guard, |target| self.publish_rewritten(folder, target, guard))?;
                    outcome.is_rewritten = true;
                }
            }
            if !outcome.is_rewritten {
                guarded(guard, || rustix::fs::unlinkat(folder, &name, AtFlags::empty()))?;
            }
        }

        each_name(&self.root.shared, folder, guard, |added| {
            let is_handled = found.is_some() && added == name;
            if is_handled || is_temporary(self.staging.fs_kind, added) {
                return Ok(());
            }
            outcome.has_added = true;
            self.in_destination(guard, |target| {
                target.root.overwrite((folder, added), (&target.folder, added), self.staging.epoch, guard)
            })
        })?;

        if outcome.has_added || outcome.is_rewritten {
            let target = self.target();
            guarded(guard, || rustix::fs::fsync(&target.folder))?;
        }
        Ok(outcome)
    }

    /// Fails if the upload may not replace what has its name.
    fn authorize_name(&self, target: &Target, guard: &GuardRef) -> VfsResult<()> {
        let Some(old) = self.stat_target(target, guard)? else { return Ok(()) };
        target.authorize_replace(kind(&old), guard)
    }

    /// Publishes the file that the hook has put in the upload's place in `folder`.
    fn publish_rewritten(&self, folder: &OwnedFd, target: &Target, guard: &GuardRef) -> VfsResult<()> {
        let rewritten = (folder, target.name.as_slice());
        let flags = OFlags::RDONLY | OFlags::NONBLOCK;
        let opened = self.staging.fs_kind.open(guard, folder, &target.name, flags, Mode::empty())?;
        if let Ok(file) = &opened {
            guarded(guard, || rustix::fs::fsync(file))?;
        }

        match self.root.shared.move_private(guard, rewritten, target.place()) {
            Err(VfsError::Exists) => {}
            moved => return moved,
        }

        self.authorize_name(target, guard)?;
        match opened {
            Ok(file) => {
                if self.inherit_attributes(&file, target, guard)? {
                    guarded(guard, || rustix::fs::fsync(&file))?;
                }
            }
            // A symlink has no mode of its own.
            Err(Errno::LOOP) => {}
            Err(errno) => return Err(vfs_error(errno)),
        }
        target.root.overwrite(rewritten, target.place(), self.staging.epoch, guard)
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
