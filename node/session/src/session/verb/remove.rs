//! Handles REMOVE. The file is first moved to a staging folder, where its size is measured to free its quota (protocol
//! rule 6.1). The reply does not wait until the quota is freed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::{File, FileStat, VfsError};

use super::take;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::rights::RightsGuard;
use crate::session::Session;
use crate::session::mount::{Change, Claim, Mount, ReadOnly};

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<(), FileError> {
    let (mount, path) = session.resolve_source(path).await?;
    let hook_saw = mount.call_pre_hook(FileVerb::Delete, &path, &[Permission::DeleteFiles], Default::default()).await?;
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path.parent(), &[Permission::DeleteFiles])?;
    if path.is_root() {
        return Err(VfsError::IsDirectory.into());
    }
    let upload = mount.find_upload_at(&work, &path).await?;
    if let Some(upload) = &upload {
        upload.await_running_close().await;
    }

    let change = mount.begin_change(&work).await?;
    let taking = take::prepare(&mount, &work, &path).await?;
    mount.keep_before_removal(&work, &path).await?;
    let is_hooked = mount.config().actions.as_ref().is_some_and(|actions| actions.on.contains("delete"));
    let found = if is_hooked { mount.root.stat(path.as_bytes(), false, &rights.guard()).await.ok() } else { None };
    let removed = match &taking.seen {
        Some(seen) => remove_seen(&mount, &change, &rights, &path, seen, taking.lock).await,
        None => remove_any(&mount, &change, &rights, &path).await,
    };
    drop(change);

    // The draft goes last, because its note guards the stored file.
    let mut had_draft = false;
    if let (Some(upload), Ok(()) | Err(FileError::NotFound)) = (upload, &removed) {
        mount.authorize_resolved(&work, &path.parent(), &[Permission::DeleteFiles]).await?;
        had_draft = upload.unlink(&mount).await?;
    }

    match removed {
        Ok(()) => _ = mount.resumes().end_own_notes_at(&work, &path).await?,
        // The hook has moved the file, perhaps within the home. Only a scan can determine whether quota was freed.
        Err(FileError::NotFound) if hook_saw.is_some() => {
            mount.resumes().end_own_notes_at(&work, &path).await?;
            mount.note_uncredited();
        }
        Err(FileError::NotFound) if had_draft => return Ok(()),
        Err(FileError::NotFound) if mount.resumes().end_own_notes_at(&work, &path).await? => {}
        Err(failure) => return Err(failure),
    }
    take::forget(&mount, &path);
    mount.before_answer(&work).await?;
    mount.report_removal(&path, found.map(|found| found.size).or(hook_saw).unwrap_or(0)).await
}

/// Removes only the version `seen`, although another may arrive at any moment.
async fn remove_seen(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: &VPath,
    seen: &FileStat,
    lock: Option<ReadOnly<dyn File>>,
) -> Result<(), FileError> {
    mount.authorize_resolved(change, &path.parent(), &[Permission::DeleteFiles]).await?;
    let is_removed = match Claim::take(mount, change, path, seen).await {
        Ok(claim) => {
            // A share would keep an open file under a temporary name.
            drop(lock);
            claim.remove().await?
        }
        Err(FileError::NotFound) => false,
        // A full storage has no room for the side name, and a file that lends its quota gets none. The collector must
        // still be able to make room.
        Err(FileError::Storage(VfsError::NoSpace | VfsError::Invalid(_))) => {
            return remove_any(mount, change, rights, path).await;
        }
        Err(failure) => return Err(failure),
    };
    if is_removed {
        return Ok(());
    }

    match mount.stored_at(change, path, false).await? {
        Some(_) => Err(FileError::ChangedSinceDownload),
        None => Err(FileError::NotFound),
    }
}

async fn remove_any(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: &VPath,
) -> Result<(), FileError> {
    let own_files = mount.written_at(path);
    let named = if own_files.is_empty() { None } else { mount.stored_at(change, path, false).await? };

    let measuring = change.account.begin_capture();
    let durability = mount.config().durability;
    let removed = change.root().remove(path.as_bytes(), mount.session.epoch(), durability, &rights.guard()).await;
    if matches!(removed, Err(VfsError::IsDirectory)) {
        // The folder may have been captured and put back, which disturbs a scan.
        drop(change.account.begin_rename());
    }

    // A file that another job has replaced before stays lost, so that its CLOSE fails.
    for file in own_files {
        let is_removed = removed.is_ok() && named.as_ref().is_some_and(|named| named.inode == file.file.inode());
        file.is_removed_by_job.fetch_or(is_removed, Ordering::AcqRel);
    }
    mount.credit_taken(Arc::clone(&change.account), measuring, removed.map(Some)).await
}
