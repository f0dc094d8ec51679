//! Renames in an object store by copying and then removing. The copy is charged to the quota, and the removal frees the
//! original's quota (protocol rule 13.5).

use std::sync::Arc;

use flotilla_vfs::{Durability, FileKind, FileStat, GuardRef, ObjectOps, StagedUpload, UploadStart, VfsError};

use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::mount::{Change, Mount};
use crate::session::upload::{PublishGuard, PublishTarget, UploadQuota};

pub(super) struct ObjectRename<'a> {
    pub mount: &'a Mount,
    pub change: &'a Change<'a>,
    pub objects: &'a dyn ObjectOps,
    pub replaces: bool,
    /// The only version that may be moved, if the session has downloaded the source.
    pub seen: Option<&'a FileStat>,
}

impl ObjectRename<'_> {
    pub async fn run(&self, from: &VPath, to: &VPath, guard: &GuardRef) -> Result<(), FileError> {
        let moved = self.walk(from, to, guard).await;
        self.mount.end_upload_series();
        moved
    }

    async fn walk(&self, from: &VPath, to: &VPath, guard: &GuardRef) -> Result<(), FileError> {
        // Each folder is visited twice, first to move its contents and later to remove it.
        let mut folders: Vec<_> =
            self.step(from, to, guard).await?.then(|| (from.clone(), Some(to.clone()))).into_iter().collect();
        let (root, guard) = (self.change.root(), &self.change.guard);
        while let Some((from, to)) = folders.pop() {
            let Some(to) = to else {
                match root.remove_dir(from.as_bytes(), Durability::Close, guard).await {
                    Ok(()) | Err(VfsError::NotFound) => continue,
                    Err(error) => return Err(self.failure(error)),
                }
            };
            folders.push((from.clone(), None));
            let mut listing = root.open_dir(from.as_bytes(), guard).await.map_err(|error| self.failure(error))?;
            while let Some(entry) = listing.next(1, guard).await.map_err(|error| self.failure(error))?.pop() {
                let (from, to) = (from.join(&entry.name), to.join(&entry.name));
                match (ObjectRename { replaces: false, seen: None, ..*self }).step(&from, &to, guard).await {
                    Ok(true) => folders.push((from, Some(to))),
                    Ok(false) | Err(FileError::NotFound) => {}
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(())
    }

    fn failure(&self, error: VfsError) -> FileError {
        self.mount.failure(error)
    }

    /// Moves one entry. Returns `true` for a folder whose contents must still be moved.
    async fn step(&self, from: &VPath, to: &VPath, guard: &GuardRef) -> Result<bool, FileError> {
        let source = self.objects.authorize_move(from.as_bytes(), to.as_bytes(), self.replaces, guard).await;
        let source = source.map_err(|error| self.failure(error))?;
        if self.seen.is_some_and(|seen| seen.inode != source.inode) {
            return Err(FileError::ChangedSinceDownload);
        }
        if source.kind == FileKind::Directory {
            return self.folder(from, to).await.map(|is_done| !is_done);
        }
        if from == to {
            return Ok(false);
        }
        let room = UploadQuota::new(self.change.account.charge(), None);
        let moved = self.file(&room, &source, from, to, guard).await;
        room.give_back(self.mount).await;
        moved.map(|()| false)
    }

    /// Moves a folder, and returns whether its contents moved with it.
    ///
    /// Fails while any upload in the account is borrowing the quota of a file that it will replace. That upload's path
    /// is fixed, so the old file must not move away (protocol rule 10.2).
    async fn folder(&self, from: &VPath, to: &VPath) -> Result<bool, FileError> {
        let (_moving, state) = (self.change.account.begin_rename(), self.mount.session.state());
        let mut borrowers = state.loans(self.mount.account_id).iter().map(|loan| loan.borrower);
        if borrowers.any(|borrower| state.epoch_alive(borrower.node, borrower.epoch)) {
            return Err(FileError::QuotaExceeded(
                "a file is being replaced, and the quota has no room for both".into(),
            ));
        }
        self.objects
            .move_folder(from.as_bytes(), to.as_bytes(), &self.change.guard)
            .await
            .map_err(|error| self.failure(error))
    }

    async fn file(
        &self,
        room: &UploadQuota,
        of: &FileStat,
        from: &VPath,
        to: &VPath,
        guard: &GuardRef,
    ) -> Result<(), FileError> {
        let ObjectRename { mount, change, replaces, .. } = *self;
        room.raise_to(mount, change, of.size, PublishTarget::Source(from)).await?;
        let begin = UploadStart::Move { from: from.as_bytes(), of, replaces };
        let copy = change.root().stage_as(to.as_bytes(), begin, mount.session.epoch(), guard).await;
        let copy = copy.map_err(|error| self.failure(error))?;
        let moved = self.publish(&*copy, room, of.size, guard).await;
        if !copy.is_published() {
            copy.discard().await.inspect_err(|_| room.write_off(mount))?;
        } else if moved.is_err() {
            change.account.mark();
        } else {
            mount.note_written_version(&FileStat { inode: copy.inode(), ..of.clone() });
        }
        moved
    }

    async fn publish(
        &self,
        copy: &dyn StagedUpload,
        room: &UploadQuota,
        size: u64,
        guard: &GuardRef,
    ) -> Result<(), FileError> {
        let (mount, account) = (self.mount, &self.change.account);
        let guard: GuardRef = Arc::new(PublishGuard {
            rights: Arc::clone(guard),
            account: Arc::downgrade(account),
            size,
            is_exclusive: false,
            further_charges: Default::default(),
        });

        let (measuring, replaced) = (account.begin_capture(), copy.publish(Durability::Close, &guard).await);
        if copy.is_published() {
            room.publish(size);
        }
        mount.credit_taken(Arc::clone(account), measuring, replaced).await?;
        // A cut must not leave both names.
        let (measuring, removed) = (account.begin_capture(), copy.remove_source(&mount.session.lease_guard()).await);
        mount.credit_taken(Arc::clone(account), measuring, removed).await
    }
}
