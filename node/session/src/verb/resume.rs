//! Handles an OPEN that resumes an interrupted upload (protocol rule 11.5).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::NotedUpload;
use flotilla_model::command::NoteStep;
use flotilla_vfs::{SetStat, VfsError};

use super::stage::stage;
use crate::file::{Upload, UploadRoom};
use crate::files::Failure;
use crate::path::VPath;
use crate::rights::Rights;
use crate::session::{Change, ReadOnly, Session, Work};

pub(super) async fn run(
    session: &Session,
    work: &Work,
    rights: &Arc<Rights>,
    path: &VPath,
    kept: &NotedUpload,
    replaces: bool,
) -> Result<Arc<Upload>, Failure> {
    let is_at_rest = session.state().is_at_rest(session.account_id(), kept);
    // The fence turns a dead writer's file into a part, and the writer may have died a moment ago.
    session.account()?.fence_now(&work.guard).await.map_err(|error| session.failure(error))?;
    let change = &session.begin_change(work).await?;
    let resumed = match is_at_rest {
        true => take(session, change, rights, path, kept, replaces).await,
        false => copy(session, change, rights, path, kept, replaces).await,
    };
    let Err(Failure::NotFound) = resumed else { return resumed };
    session.remove_part(&kept.file).await?;
    Err(Failure::UploadTaken)
}

async fn take(
    session: &Session,
    change: &Change<'_>,
    rights: &Arc<Rights>,
    path: &VPath,
    NotedUpload { file, length, .. }: &NotedUpload,
    replaces: bool,
) -> Result<Arc<Upload>, Failure> {
    if !session.note(file, NoteStep::Resume { length: *length }).await? {
        return Err(Failure::UploadTaken);
    }
    let _moving = change.account.moving();
    let staged =
        match session.root.writable(change).resume(path.as_bytes(), file, session.epoch(), &rights.guard()).await {
            Ok(staged) => ReadOnly::new(staged),
            Err(error) => {
                // The part may have been moved into staging before the error.
                let _ = session.parts()?.set_aside(file, session.epoch(), &session.lease_guard()).await;
                session.note_length(file, *length, true).await?;
                return Err(session.failure(error));
            }
        };
    let guard = session.lease_guard();
    let size = staged.fstat(&guard).await.map_or(0, |found| found.size);
    let room = UploadRoom::new(change.account.charge(), Some(size.min(*length)));
    let upload = session.add_upload(Upload::new(staged, room, 0));
    upload.replaces.store(replaces, Ordering::Release);
    // A killed node leaves more bytes than it noted, and all are counted. The rest of the upload needs that quota.
    let _shrinks = (size != *length).then(|| change.account.shrinking());
    let mut measuring = change.account.measuring();
    measuring.measure_now();
    let cut = if size < *length { Err(VfsError::NotFound) } else { upload.staged().cut(*length, &guard).await };
    if cut.is_ok() && size > *length {
        measuring.credit_tail(upload.staged().inode(), size - length);
    }
    upload.unless_failed(session, cut.map_err(|error| session.failure(error))).await.map(|()| upload)
}

/// Resumes from a copy of the part. The writer's node may only be frozen and write once more, so its file is never
/// published.
async fn copy(
    session: &Session,
    change: &Change<'_>,
    rights: &Arc<Rights>,
    path: &VPath,
    kept: &NotedUpload,
    replaces: bool,
) -> Result<Arc<Upload>, Failure> {
    let failure = |error| session.failure(error);
    let part = session.parts()?.open(&kept.file, &change.guard).await.map_err(failure)?;
    let mode = Some(part.stat(&change.guard).await.map_err(failure)?.mode);
    let attributes = SetStat { size: Some(kept.length), mode, ..SetStat::default() };
    let upload = stage(session, change, rights, path, attributes, None).await?;
    let copied = async {
        upload.copy_from(session, change, &*part, kept.length).await?;
        drop(part);
        // A replacement ends the earlier note once it has its own.
        if replaces { Ok(()) } else { session.end_notes(|at| *at == kept.target, None).await.map(drop) }
    };
    upload.unless_failed(session, copied.await).await.map(|()| upload)
}
