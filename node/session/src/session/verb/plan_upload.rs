//! Tells an HTTP client beforehand what its upload would meet. A browser may miss a refusal while it is sending.

use flotilla_model::{Permission, SecretDigest};
use flotilla_vfs::DirEntry;

use crate::files::{FileError, StatView};
use crate::ledger::RemainingQuota;
use crate::rules::patterns::NameAccess;
use crate::rules::rights::RightsGuard;
use crate::session::Session;
use crate::session::upload::{PublishTarget, UploadQuota};

pub struct UploadPlan {
    /// The number of bytes that are kept for the tag.
    pub offset: u64,
    /// Whether the name is taken.
    pub replaces: bool,
}

impl Session {
    /// Fails only if the upload of `size` bytes would surely fail.
    pub async fn plan_upload(&self, path: &[u8], size: u64, tag: SecretDigest) -> Result<UploadPlan, FileError> {
        let (mount, path) = self.resolve_target(path).await?;
        let work = mount.begin().await?;
        let rights =
            RightsGuard::for_stat(&work.guard, mount.user()?, &path, &[Permission::Upload, Permission::Overwrite])?;
        let stored =
            match mount.root.stat(path.as_bytes(), false, &rights.guard()).await.map_err(|it| mount.failure(it)) {
                Err(FileError::NotFound) => None,
                found => Some(found?.size),
            };
        // A taken name is always reported, because the file may be the client's own, whose answer was lost.
        match stored {
            None => drop(mount.authorize(&work, &path.parent(), &[Permission::Upload])?),
            Some(_) if mount.authorize(&work, &path.parent(), &[Permission::Overwrite]).is_ok() => {}
            Some(_) => return Ok(UploadPlan { offset: 0, replaces: true }),
        }
        mount.check_size(size)?;
        let offset = mount.resumes().tagged_part(&work, &path, tag).await?.map_or(0, |kept| kept.length);
        let room = mount.enter_account(&work).await?.remaining_quota().bytes;
        // Only a reservation counts what removals, other nodes and kept parts would give back.
        if offset == 0 && room.is_some_and(|room| size > room.left) {
            let change = mount.begin_change(&work).await?;
            let room = UploadQuota::new(change.account.charge(), None);
            let reserved = room.raise_to(&mount, &change, size, PublishTarget::Path(&path)).await;
            room.give_back(&mount).await;
            reserved?;
        }
        Ok(UploadPlan { offset, replaces: stored.is_some() })
    }

    /// Returns the user's interrupted uploads to free names in a folder.
    pub async fn kept_uploads(&self, folder: &[u8]) -> Result<Vec<DirEntry>, FileError> {
        let (mount, folder) = self.resolve(folder).await?;
        let (work, user) = (mount.begin().await?, mount.user()?);
        mount.authorize_resolved(&work, &folder, &[Permission::List]).await?;
        let mut kept = mount.resumes().kept_in(&work, &folder, StatView::NoSize).await?;
        kept.retain(|entry| user.check_name(&folder, &entry.name, NameAccess::Look).is_ok());
        Ok(kept)
    }

    /// Returns what the session may do in a folder, so that a page offers only that.
    pub async fn rights_in(&self, folder: &[u8]) -> Result<impl Fn(Permission) -> bool + use<>, FileError> {
        let (mount, folder) = self.resolve(folder).await?;
        let user = mount.user()?;
        Ok(move |wanted| crate::rules::rights::allows(&user, &folder, wanted))
    }

    /// Returns what is left of the quota that holds a folder, as `statvfs` does.
    pub async fn quota_of(&self, folder: &[u8]) -> Result<RemainingQuota, FileError> {
        let (mount, _) = self.resolve(folder).await?;
        Ok(mount.enter_account(&mount.begin().await?).await?.remaining_quota())
    }
}
