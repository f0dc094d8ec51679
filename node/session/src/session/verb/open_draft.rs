//! Turns a handle on a stored file into an overlay or an append, before its first change (protocol rules 11.10 and
//! 11.13).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::Permission;
use flotilla_vfs::{FileStat, SetStat, VfsError};

use crate::files::path::VPath;
use crate::files::{FileError, OpenFlags};
use crate::rules::rights::RightsGuard;
use crate::session::ChannelId;
use crate::session::file::{InPlaceFile, Transfer};
use crate::session::mount::{Change, Mount};
use crate::session::resume::Found;
use crate::session::upload::stage::{Begin, stage};
use crate::session::upload::{Opened, Upload, UploadHandle};

/// Returns the handle that takes the changes. It stays an edit if the job uses the file in another way too.
pub(super) async fn overlay(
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

    let Some((upload, old)) = stage_for(mount, &change, edit, flags, Begin::Empty).await? else {
        return if must_cover { Err(FileError::UploadTaken) } else { Ok(opened) };
    };
    upload.set_old_version(Some(old));
    if mount.config().checksums {
        upload.end_on_error(mount, upload.begin_checksum(mount, &change).await).await?;
    }
    upload.end_on_error(mount, upload.note_overlay(mount, must_cover).await).await?;

    let handle = take_over(mount, edit, upload, flags).await?;
    handle.upload.lay_over(Arc::clone(&edit.stored));
    Ok(Opened::Upload(handle))
}

/// Like [`overlay`], for an append. `offset` is that of the first WRITE.
pub(super) async fn append(
    mount: &Mount,
    opened: Opened,
    flags: OpenFlags,
    offset: u64,
    needs_same_file: bool,
) -> Result<Opened, FileError> {
    // A version shows only at CLOSE anyway.
    let Opened::InPlace(edit) = &opened else { return Ok(opened) };
    let work = mount.begin().await?;
    let change = mount.begin_change(&work).await?;

    let Some((upload, old)) = stage_for(mount, &change, edit, flags, Begin::IntoStored).await? else {
        return Ok(opened);
    };
    let length = if flags.append { edit.opened.size } else { offset };
    upload.append_to(old, length, needs_same_file);

    let handle = take_over(mount, edit, upload, flags).await?;
    if !flags.append {
        *handle.append_offset.lock() = Some(offset);
    }
    edit.stored.release(mount).await;
    Ok(Opened::Upload(handle))
}

async fn take_over(
    mount: &Mount,
    edit: &InPlaceFile,
    upload: Arc<Upload>,
    flags: OpenFlags,
) -> Result<Arc<UploadHandle>, FileError> {
    let Some((transfer, handle)) = edit.hand_over() else {
        upload.abandon(mount).await;
        return Err(FileError::Invalid("file is closed already".into()));
    };
    Ok(UploadHandle::open(mount.clone(), upload, transfer, flags, handle))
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

/// Returns a draft for the handle's file, and that file. Returns `None` if the job uses the file in another
/// way too, because its other handles must see each write at once.
async fn stage_for(
    mount: &Mount,
    change: &Change<'_>,
    edit: &InPlaceFile,
    flags: OpenFlags,
    begin: Begin<'_>,
) -> Result<Option<(Arc<Upload>, FileStat)>, FileError> {
    let path = &edit.stored.path();
    let is_exclusive = flags.create && flags.exclusive;
    let needed = if is_exclusive { Permission::Upload } else { Permission::Overwrite };
    let rights = mount.authorize(change, &path.parent(), &[needed])?;

    // Two channels that append are two jobs, even if their client shares its other drafts.
    let appends = matches!(begin, Begin::IntoStored);
    let is_own = |channel: ChannelId| channel == mount.channel || (!appends && channel.shares_job_with(mount.channel));
    let has_draft = mount.find_upload(change, path).await?.is_some();
    let handles = mount.open_stored_with(edit.stored.file.inode()).filter(|stored| is_own(stored.channel)).count();
    if has_draft || handles > 1 || edit.stored.is_removed_by_job.load(Ordering::Acquire) {
        return Ok(None);
    }

    // An append goes to whatever has the name at CLOSE. An overlay would lack the bytes of a file that has left.
    let old = match mount.stored_at(change, path, true).await? {
        Some(old) if old.inode == edit.stored.file.inode() => old,
        _ if appends && !is_exclusive => edit.opened.clone(),
        _ => return Err(VfsError::Stale.into()),
    };

    let attributes = SetStat { mode: Some(old.mode), ..SetStat::default() };
    let upload =
        stage(mount, change, &rights, path, attributes, if is_exclusive { Begin::IntoStored } else { begin }).await?;
    if is_exclusive {
        upload.note_made_old_version();
    }
    Ok(Some((upload, old)))
}
