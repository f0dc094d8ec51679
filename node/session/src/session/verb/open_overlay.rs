//! Turns a handle on a stored file into an overlay, before its first change (protocol rule 11.10).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::Permission;
use flotilla_vfs::SetStat;

use crate::files::path::VPath;
use crate::files::{FileError, OpenFlags};
use crate::rules::rights::RightsGuard;
use crate::session::file::{InPlaceFile, Transfer};
use crate::session::mount::{Change, Mount};
use crate::session::resume::Found;
use crate::session::upload::stage::{Begin, stage};
use crate::session::upload::{Opened, Upload, UploadHandle};

/// Returns the handle that takes the changes. It stays an edit if the file can have no draft.
pub(super) async fn begin(
    mount: &Mount,
    opened: Opened,
    flags: OpenFlags,
    must_cover: bool,
) -> Result<Opened, FileError> {
    let work = mount.begin().await?;
    let change = mount.begin_change(&work).await?;
    let edit = match &opened {
        Opened::InPlace(edit) => edit,
        // A version leaves the stored file alone anyway.
        Opened::Upload(version) => return version.upload.note_overlay(mount, must_cover).await.map(|()| opened),
    };

    let upload = match stage_over(mount, &change, edit).await {
        Ok(upload) => upload,
        // The quota has no room for a copy, and the old file's room cannot be borrowed. That happens above a lowered
        // quota, if the file has a second hard link, beside another replacement of it, or if a crashed node used the
        // home. `scp` then writes in place, so an interruption leaves a mix of both versions.
        // A denied or missing file stays an edit too.
        Err(FileError::QuotaExceeded(_) | FileError::Denied | FileError::NotFound) if !must_cover => return Ok(opened),
        Err(FileError::NotFound) => return Err(FileError::UploadTaken),
        Err(failure) => return Err(failure),
    };
    if mount.config().checksums {
        upload.end_on_error(mount, upload.begin_checksum(mount, &change).await).await?;
    }
    upload.end_on_error(mount, upload.note_overlay(mount, must_cover).await).await?;

    let Some((transfer, handle)) = edit.hand_over() else {
        upload.abandon(mount).await;
        return Err(FileError::Invalid("file is closed already".into()));
    };
    upload.lay_over(Arc::clone(&edit.stored));
    Ok(Opened::Upload(UploadHandle::open(mount.clone(), upload, transfer, flags, handle)))
}

/// Opens an empty draft in the place of a version. It must cover the stored file, or get its size set.
pub(super) async fn without_old_bytes(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: VPath,
    flags: OpenFlags,
    found: &Found,
) -> Result<Opened, FileError> {
    let handle = mount.session.take_handle()?;
    let upload = stage(mount, change, rights, &path, SetStat::default(), Begin::Empty).await?;
    upload.min_size.store(found.state.stored.unwrap_or(0), Ordering::Release);
    upload.set_old_version(found.stored.clone());
    upload.set_lacks_old_bytes(true);
    upload.plan_review(mount, change, None, false).await?;

    let transfer = Transfer::new(path, rights.reached());
    Ok(Opened::Upload(UploadHandle::open(mount.clone(), upload, transfer, flags, handle)))
}

/// Fails with `NotFound` unless the file still has its name, and this is the job's only handle on it.
async fn stage_over(mount: &Mount, change: &Change<'_>, edit: &InPlaceFile) -> Result<Arc<Upload>, FileError> {
    let path = &edit.stored.path();
    let rights = mount.authorize(change, &path.parent(), &[Permission::Overwrite])?;

    // The job's other handles must see each write at once.
    let has_draft = mount.find_upload(change, path).await?.is_some();
    let handles =
        mount.open_stored_with(edit.stored.file.inode()).filter(|stored| stored.channel.shares_job_with(mount.channel));
    let is_alone = !has_draft && handles.count() == 1;
    let old = mount.stored_at(change, path, true).await?;
    let old = old.filter(|old| old.inode == edit.stored.file.inode() && is_alone).ok_or(FileError::NotFound)?;

    let attributes = SetStat { mode: Some(old.mode), ..SetStat::default() };
    let upload = stage(mount, change, &rights, path, attributes, Begin::Empty).await?;
    upload.set_old_version(Some(old));
    Ok(upload)
}
