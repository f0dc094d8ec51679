//! Handles posix-rename, which replaces a file at the target. That file is captured and credited (protocol rule 8.3).

use std::sync::Arc;

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::{FileKind, VfsError};

use super::move_objects::Move;
use super::mover::Mover;
use super::rename::authorize_upload;
use crate::file::Upload;
use crate::files::Failure;
use crate::path::VPath;
use crate::rights::Rights;
use crate::session::{Change, Session, Work};

pub(super) async fn run(session: &Session, from: &[u8], to: &[u8]) -> Result<(), Failure> {
    let (from, to) = (VPath::parse(from)?, VPath::parse(to)?);
    let work = session.begin().await?;
    if from.is_root() || to.is_root() {
        return Err(Failure::Denied);
    }
    while let Some(upload) = session.find_upload(&work, &from).await? {
        let rights = authorize_upload(session, &work, &from, &to)?;
        session.authorize_led_to(&work, &from.parent(), &[Permission::RenameFiles]).await?;
        authorize_replace(session, &work, &rights, &to).await?;
        let replaced = session.find_upload(&work, &to).await?;
        // As in rename(2), nothing happens if both names lead to the same file.
        if replaced.as_ref().is_some_and(|replaced| Arc::ptr_eq(replaced, &upload)) {
            return Ok(());
        }
        if upload.retarget(session, &rights, &to).await? {
            replace_own(session, replaced).await;
            return Ok(());
        }
    }
    let rights = Rights::to_move(&work.guard, session.user()?, from.clone(), to.clone())?;
    authorize_replace(session, &work, &rights, &to).await?;
    let change = session.begin_change(&work).await?;
    let replaced = session.find_upload(&work, &to).await?;
    if let Err(failure) = replace(session, &change, &rights, [&from, &to], replaced).await {
        return Err(session.explain(&work, &from, failure).await);
    }
    session.end_notes_at(&work, &to).await?;
    session.before_answer(&work).await?;
    session.tell_command(FileVerb::Rename, &from, Some(&to)).await
}

async fn replace(
    session: &Session,
    change: &Change<'_>,
    rights: &Arc<Rights>,
    [from, to]: [&VPath; 2],
    replaced: Option<Arc<Upload>>,
) -> Result<(), Failure> {
    let (root, durability) = (session.root.writable(change), session.services.config.durability);
    if let Some(objects) = root.objects() {
        Move { session, change, objects, replaces: true }.run(from, to, &rights.guard()).await?;
        replace_own(session, replaced).await;
        return Ok(());
    }
    let (guard, measuring) = (Mover::guard(session, change, rights), change.account.measuring());
    let renamed = root.rename_over(from.as_bytes(), to.as_bytes(), session.epoch(), durability, &guard).await;
    drop(guard);
    if matches!(renamed, Ok(_) | Err(VfsError::Taken { .. })) {
        replace_own(session, replaced).await;
    }
    session.credit_taken(Arc::clone(&change.account), measuring, renamed).await
}

/// Fails the session's own unpublished upload at the target, if there is one.
async fn replace_own(session: &Session, replaced: Option<Arc<Upload>>) {
    if let Some(replaced) = replaced {
        replaced.fail(session, "its own session renamed another file over it before CLOSE").await;
    }
}

/// Authorizes replacing the target. A file needs `overwrite`. A symlink needs `upload`, since no content is lost.
///
/// This checks the client's path. The guard checks the resolved folder during the replacement.
async fn authorize_replace(session: &Session, work: &Work, rights: &Arc<Rights>, to: &VPath) -> Result<(), Failure> {
    let right = match session.root.stat(to.as_bytes(), false, &rights.guard()).await {
        Ok(found) if found.kind == FileKind::Symlink => Permission::Upload,
        Ok(_) => Permission::Overwrite,
        Err(VfsError::NotFound) => return Ok(()),
        Err(error) => return Err(session.failure(error)),
    };
    session.authorize(work, &to.parent(), &[right]).map(drop)
}
