//! Handles an OPEN that resumes an interrupted upload (protocol rule 11.4).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::NotedUpload;
use flotilla_model::command::NoteStep;
use flotilla_vfs::{FileStat, SetStat, VfsError};

use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::rights::RightsGuard;
use crate::session::Work;
use crate::session::mount::{Change, Mount, ReadOnly};
use crate::session::upload::stage::{Begin, stage};
use crate::session::upload::{Upload, UploadQuota};

pub(super) async fn run(
    mount: &Mount,
    work: &Work,
    rights: &Arc<RightsGuard>,
    path: &VPath,
    kept: &NotedUpload,
    replaced: Option<&FileStat>,
) -> Result<Arc<Upload>, FileError> {
    let is_at_rest = mount.session.state().is_at_rest(mount.account_id, kept);
    // The fence turns a dead writer's file into a part, and the writer may have died a moment ago.
    mount.account()?.fence_now(&work.guard).await.map_err(|error| mount.failure(error))?;
    let change = &mount.begin_change(work).await?;
    let resumed = match is_at_rest {
        true => take(mount, change, rights, path, kept, replaced).await,
        false => copy(mount, change, rights, path, kept, replaced.is_some()).await,
    };
    let Err(FileError::NotFound) = resumed else { return resumed };
    mount.remove_part(&kept.file).await?;
    Err(FileError::UploadTaken)
}

async fn take(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: &VPath,
    NotedUpload { file, length, .. }: &NotedUpload,
    replaced: Option<&FileStat>,
) -> Result<Arc<Upload>, FileError> {
    if !mount.note(file, NoteStep::Resume { length: *length }).await? {
        return Err(FileError::UploadTaken);
    }
    let _moving = change.account.begin_rename();
    let staged = match change.root().resume(path.as_bytes(), file, mount.session.epoch(), &rights.guard()).await {
        Ok(staged) => ReadOnly::new(staged),
        Err(error) => {
            // The part may have been moved into staging before the error.
            let _ = mount.parts()?.set_aside(file, mount.session.epoch(), &mount.session.lease_guard()).await;
            mount.resumes().note_length(file, *length, true).await?;
            return Err(mount.failure(error));
        }
    };
    let guard = mount.session.lease_guard();
    let found = staged.fstat(&guard).await;
    let size = found.as_ref().map_or(*length, |found| found.size);
    let room = UploadQuota::new(change.account.charge(), Some(size.min(*length)));
    let upload = mount.add_upload(Upload::new(staged, room, 0));
    upload.set_old_version(replaced.cloned());
    upload.guards_name.store(replaced.is_some(), Ordering::Release);
    upload.confirm_note(mount).await;

    // A killed node leaves more bytes than it noted, and all are counted. The rest of the upload needs that quota.
    let _shrinks = (size != *length).then(|| change.account.begin_shrink());
    let mut measuring = change.account.begin_capture();
    measuring.measure_now();
    let cut = match found {
        Err(error) => Err(error),
        Ok(_) if size < *length => Err(VfsError::NotFound),
        Ok(_) => upload.staged().cut(*length, &guard).await,
    };
    if cut.is_ok() && size > *length {
        measuring.credit_tail(upload.staged().inode(), size - length);
    }
    upload.end_on_error(mount, cut.map_err(|error| mount.failure(error))).await.map(|()| upload)
}

/// Resumes an interrupted upload from a copy of its partial file. The original is not reused, because the node that
/// wrote it may only be frozen and write to it again.
async fn copy(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: &VPath,
    kept: &NotedUpload,
    replaces: bool,
) -> Result<Arc<Upload>, FileError> {
    let failure = |error| mount.failure(error);
    let part = mount.parts()?.open(&kept.file, &change.guard).await.map_err(failure)?;
    let mode = Some(part.stat(&change.guard).await.map_err(failure)?.mode);
    let attributes = SetStat { size: Some(kept.length), mode, ..SetStat::default() };
    let upload = stage(mount, change, rights, path, attributes, Begin::Empty).await?;
    let copied = async {
        upload.copy_from(mount, change, &*part, kept.length).await?;
        drop(part);
        // A replacement ends the earlier note once it has its own.
        if replaces {
            Ok(())
        } else {
            mount.resumes().end_notes(|at| *at == kept.target, |noted| mount.resumes().sees(noted)).await.map(drop)
        }
    };
    upload.end_on_error(mount, copied.await).await.map(|()| upload)
}
