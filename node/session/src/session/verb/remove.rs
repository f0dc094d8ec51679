//! Handles REMOVE. The file is first moved to a staging folder, where its size is measured to free its quota (protocol
//! rule 6.1). The reply does not wait until the quota is freed.

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::VfsError;

use crate::files::FileError;
use crate::session::Session;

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
    mount.resumes().fail_overtaken_parts(&work, &path).await?;
    mount.keep_before_removal(&work, &path).await?;
    let durability = mount.config().durability;
    let is_hooked = mount.config().actions.as_ref().is_some_and(|actions| actions.on.contains("delete"));
    let found = if is_hooked { mount.root.stat(path.as_bytes(), false, &rights.guard()).await.ok() } else { None };
    let measuring = change.account.begin_capture();
    let removed = change.root().remove(path.as_bytes(), session.epoch(), durability, &rights.guard()).await;
    if matches!(removed, Err(VfsError::IsDirectory)) {
        // The folder may have been captured and put back, which disturbs a scan.
        drop(change.account.begin_rename());
    }
    let removed = mount.credit_taken(change.account, measuring, removed.map(Some)).await;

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
    mount.before_answer(&work).await?;
    mount.report_removal(&path, found.map(|found| found.size).or(hook_saw).unwrap_or(0)).await
}
