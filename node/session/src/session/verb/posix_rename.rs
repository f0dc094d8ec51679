//! Handles posix-rename, which replaces any file at the target and frees that file's quota (protocol rule 8.3).

use std::sync::Arc;

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::{FileKind, FileStat, GuardRef, VfsError};

use super::move_objects::ObjectRename;
use super::rename::report_if_moved;
use super::take;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::rights::{RightsGuard, StorageUser, differ_by_folder, require};
use crate::session::mount::{Change, Mount, RenameGuard};
use crate::session::upload::Upload;
use crate::session::{Session, Work};

pub(super) async fn run(session: &Session, from: &[u8], to: &[u8]) -> Result<(), FileError> {
    let ((mount, from), (target, to)) = (session.resolve_source(from).await?, session.resolve_target(to).await?);
    if mount.at != target.at {
        return Box::pin(super::rename_across::run((mount, from), (target, to), true)).await;
    }
    let work = mount.begin().await?;
    if from.is_root() || to.is_root() {
        return Err(FileError::Denied);
    }
    if Box::pin(super::rename_draft::run(&mount, &work, [&from, &to], true)).await? {
        return Ok(());
    }
    if from != to && mount.has_upload_in(&work, &to).await? {
        return Err(VfsError::NotEmpty.into());
    }

    let replaced = mount.find_upload_at(&work, &to).await?;
    if replaced.is_some()
        && mount.stored_at(&work, &from, false).await?.is_some_and(|it| it.kind == FileKind::Directory)
    {
        return Err(VfsError::NotDirectory.into());
    }
    rename_stored(&mount, &work, [&from, &to], replaced).await
}

/// `replaced` is the session's own upload at `to`.
async fn rename_stored(
    mount: &Mount,
    work: &Work,
    [from, to]: [&VPath; 2],
    replaced: Option<Arc<Upload>>,
) -> Result<(), FileError> {
    let rights = RightsGuard::for_rename(&work.guard, mount.user()?, from.clone(), to.clone())?;
    if !may_replace_anything(&mount.user()?, to) {
        authorize_replace(mount, work, &rights, to).await?;
    }
    let rights = super::rename_folder::guard(mount, work, &rights, from).await?;
    let change = mount.begin_change(work).await?;
    let taking = take::prepare(mount, work, from).await?;
    if from != to {
        mount.keep_before_rename(work, to).await?;
        mount.resumes().forget_left_notes(work, to).await?;
    }
    let renamed = replace(mount, &change, rights, [from, to], taking.seen.as_ref(), replaced).await;
    drop(taking);
    if let Err(failure) = renamed {
        return Err(mount.resumes().explain(work, from, failure).await);
    }
    if from != to {
        mount.follow_rename(work, from, to).await;
        take::forget(mount, from);
        take::forget(mount, to);
        mount.resumes().end_notes_at(work, to).await?;
    }
    mount.before_answer(work).await?;
    mount.report_command(FileVerb::Rename, from, Some(to)).await
}

async fn replace(
    mount: &Mount,
    change: &Change<'_>,
    rights: GuardRef,
    [from, to]: [&VPath; 2],
    seen: Option<&FileStat>,
    replaced: Option<Arc<Upload>>,
) -> Result<(), FileError> {
    let (root, durability) = (change.root(), mount.config().durability);
    if let Some(objects) = root.objects() {
        ObjectRename { mount, change, objects, replaces: true, seen }.run(from, to, &rights).await?;
        replace_own(mount, replaced).await;
        return Ok(());
    }
    let (guard, measuring) = (RenameGuard::guard(mount, change, rights), change.account.begin_capture());
    let renamed = root.rename_over(from.as_bytes(), to.as_bytes(), mount.session.epoch(), durability, &guard).await;
    drop(guard);
    report_if_moved(&renamed, (mount, from), (mount, to)).await;
    if matches!(renamed, Ok(_) | Err(VfsError::Taken { .. })) {
        replace_own(mount, replaced).await;
    }
    mount.credit_taken(Arc::clone(&change.account), measuring, renamed).await
}

/// Unlinks the session's own unpublished upload at the target, if there is one.
pub(super) async fn replace_own(mount: &Mount, replaced: Option<Arc<Upload>>) {
    if let Some(replaced) = replaced {
        // The upload has lost its name even if its note could not be ended.
        let _ = replaced.unlink(mount).await;
    }
}

/// Returns whether [`authorize_replace`] would allow any target, so that it need not ask the storage.
fn may_replace_anything(user: &StorageUser, to: &VPath) -> bool {
    !differ_by_folder(user) && require(user, &to.parent(), &[Permission::Upload, Permission::Overwrite]).is_ok()
}

/// Authorizes replacing the target. A file needs `overwrite`. A symlink needs `upload`, since no content is lost.
///
/// This checks the client's path. The guard checks the resolved folder during the replacement.
pub(super) async fn authorize_replace(
    mount: &Mount,
    work: &Work,
    rights: &Arc<RightsGuard>,
    to: &VPath,
) -> Result<(), FileError> {
    let right = match mount.root.stat(to.as_bytes(), false, &rights.guard()).await {
        Ok(found) if found.kind == FileKind::Symlink => Permission::Upload,
        Ok(_) => Permission::Overwrite,
        Err(VfsError::NotFound) => return Ok(()),
        Err(error) => return Err(mount.failure(error)),
    };
    mount.authorize(work, &to.parent(), &[right]).map(drop)
}
