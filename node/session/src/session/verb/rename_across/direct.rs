//! Renames a file between two mounts on one file system, and moves its charge to the target's quota account.
//!
//! `CrossDevice` means that nothing has changed, and that the file must be copied.

use std::sync::Arc;

use flotilla_vfs::{CapturedFile, FileStat, LocalRoot, RenameTarget, VfsError, VfsResult, Writers};

use super::Side;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::ledger::Charge;
use crate::rules::rights::RightsGuard;
use crate::session::mount::{Claim, RenameGuard};
use crate::session::verb::rename::report_if_moved;

struct Rename<'a> {
    source: &'a Side<'a>,
    target: &'a Side<'a>,
    roots: (&'a LocalRoot, &'a LocalRoot),
    replaces: bool,
    /// The user's rights at the target.
    rights: Arc<RightsGuard>,
}

pub(super) async fn run(
    source: &Side<'_>,
    file: &FileStat,
    target: &Side<'_>,
    replaces: bool,
) -> Result<(), FileError> {
    let roots = source.change.root().as_local().zip(target.change.root().as_local());
    let roots =
        roots.filter(|(from, to)| from.shares_mount_with(to) && file.links == 1).ok_or(VfsError::CrossDevice)?;
    let (mount, work) = (target.mount, &*target.change);
    mount.check_size(file.size)?;
    let rights = RightsGuard::for_rename(&work.guard, mount.user()?, target.path.clone(), target.path.clone())?;
    let rename = Rename { source, target, roots, replaces, rights };
    if source.mount.account_id == mount.account_id {
        let measuring = target.change.account.begin_capture();
        let renamed = rename.rename(source.path, file).await;
        mount.credit_taken(Arc::clone(&target.change.account), measuring, renamed).await?;
    } else {
        let charge = target.change.account.charge();
        let renamed = rename.between_accounts(file, &charge).await;
        charge.give_back();
        renamed?;
    }
    mount.resumes().end_notes_at(work, target.path).await?;
    mount.before_answer(work).await
}

impl Rename<'_> {
    async fn between_accounts(&self, file: &FileStat, charge: &Charge) -> Result<(), FileError> {
        let Rename { source, target, .. } = *self;
        if target.change.account.remaining_quota().bytes.is_none() {
            self.reserve(file, charge).await?;
            return self.move_charged(source.path, file, charge).await;
        }
        // A session that wrote on would charge the source's account, and so pass the target's quota.
        let file = &source.mount.await_writers(&source.change, (source.path, file), Writers::Sessions).await?;
        target.mount.check_size(file.size)?;
        self.reserve(file, charge).await?;
        let claim = Claim::take(source.mount, &source.change, source.path, file).await?;
        let moved = self.move_charged(&claim.path, file, charge).await;
        if moved.is_err() {
            claim.put_back().await;
        }
        moved
    }

    async fn reserve(&self, file: &FileStat, charge: &Charge) -> Result<(), FileError> {
        let Side { mount, change, found, .. } = self.target;
        match found {
            None => mount.raise(change, charge, file.size, 1).await,
            Some(_) if charge.raise_if_free(file.size, 1, &change.guard).await => Ok(()),
            // Only a copy can borrow the quota of the file that it replaces.
            Some(_) => Err(VfsError::CrossDevice.into()),
        }
    }

    /// Renames the file, turns `charge` into usage, and frees the source's quota. In doubt both accounts count the file
    /// until they are scanned.
    async fn move_charged(&self, from: &VPath, file: &FileStat, charge: &Charge) -> Result<(), FileError> {
        let Rename { source, target, .. } = *self;
        let (leaving, replacing) = (source.change.account.begin_capture(), target.change.account.begin_capture());
        let renamed = self.rename(from, file).await;
        if let Ok(_) | Err(VfsError::Made(_) | VfsError::Taken { .. } | VfsError::Io(_) | VfsError::Stopped(_)) =
            renamed
        {
            charge.publish();
            if renamed.is_ok() && self.has_arrived_unchanged(file).await {
                leaving.credit_moved(file);
            } else {
                source.mount.note_uncredited();
                target.change.account.mark();
            }
        }
        target.mount.credit_taken(Arc::clone(&target.change.account), replacing, renamed).await
    }

    /// Returns whether the file has its charged size and no writer. It must also have one link, because a node that is
    /// replacing the old name may hold another, and would free the same quota.
    async fn has_arrived_unchanged(&self, file: &FileStat) -> bool {
        let (mount, path) = (self.target.mount, self.target.path.as_bytes());
        let guard = &mount.session.lease_guard();
        let is_same = |found: FileStat| (found.inode, found.size, found.links) == (file.inode, file.size, 1);
        matches!(mount.root.has_writer(path, Writers::Sessions, guard).await, Ok(false))
            && mount.root.stat(path, false, guard).await.is_ok_and(is_same)
    }

    async fn rename(&self, from: &VPath, file: &FileStat) -> VfsResult<Option<Box<dyn CapturedFile>>> {
        let Rename { source, target, roots, .. } = *self;
        let arriving = RenameGuard::guard(target.mount, &target.change, self.rights.guard());
        let to = RenameTarget {
            path: target.path.as_bytes().to_vec(),
            replaces: self.replaces,
            epoch: target.mount.session.epoch(),
            guard: Arc::clone(&arriving),
        };
        let leaving = RenameGuard::guard(source.mount, &source.change, Arc::clone(&source.change.guard));
        let renamed = roots.0.rename_into((from.as_bytes(), file.inode), roots.1, to, &leaving).await;

        report_if_moved(&renamed, (source.mount, source.path), (target.mount, target.path)).await;
        renamed
    }
}
