//! Handles RENAME, which fails if the target exists (SFTP draft-02, section 6.5).

use flotilla_model::FileVerb;
use flotilla_vfs::{VfsError, VfsResult};

use super::move_objects::ObjectRename;
use super::take;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::rights::RightsGuard;
use crate::session::mount::{Mount, RenameGuard};
use crate::session::{Session, Work};

pub(super) async fn run(session: &Session, from: &[u8], to: &[u8]) -> Result<(), FileError> {
    let ((mount, from), (target, to)) = (session.resolve_source(from).await?, session.resolve_target(to).await?);
    if mount.at != target.at {
        return Box::pin(super::rename_across::run((mount, from), (target, to), false)).await;
    }
    let work = mount.begin().await?;
    if from.is_root() || to.is_root() {
        return Err(FileError::Denied);
    }
    if Box::pin(super::rename_draft::run(&mount, &work, [&from, &to], false)).await? {
        return Ok(());
    }
    if mount.find_upload_at(&work, &to).await?.is_some() {
        return Err(FileError::Exists);
    }
    rename_stored(&mount, &work, [&from, &to]).await
}

pub(super) async fn rename_stored(mount: &Mount, work: &Work, [from, to]: [&VPath; 2]) -> Result<(), FileError> {
    let rights = RightsGuard::for_rename(&work.guard, mount.user()?, from.clone(), to.clone())?;
    let rights = super::rename_folder::guard(mount, work, &rights, from).await?;
    let change = mount.begin_change(work).await?;
    let taking = take::prepare(mount, work, from).await?;
    let root = change.root();
    let renamed = if let Some(objects) = root.objects() {
        ObjectRename { mount, change: &change, objects, replaces: false, seen: taking.seen.as_ref() }
            .run(from, to, &rights)
            .await
    } else {
        let (durability, guard) = (mount.config().durability, RenameGuard::guard(mount, &change, rights));
        let renamed = root.rename(from.as_bytes(), to.as_bytes(), mount.session.epoch(), durability, &guard).await;
        drop((guard, taking));
        report_if_moved(&renamed, (mount, from), (mount, to)).await;
        renamed.map_err(|error| mount.failure(error))
    };
    if let Err(failure) = renamed {
        return Err(mount.resumes().explain(work, from, failure).await);
    }
    mount.follow_rename(work, from, to).await;
    take::forget(mount, from);
    take::forget(mount, to);
    mount.resumes().end_notes_at(work, to).await?;
    mount.before_answer(work).await?;
    mount.report_command(FileVerb::Rename, from, Some(to)).await
}

/// Reports a rename that has failed only after its move, because the file at the new name may be owed a job.
pub(super) async fn report_if_moved<T>(renamed: &VfsResult<T>, from: (&Mount, &VPath), to: (&Mount, &VPath)) {
    if renamed.as_ref().is_err_and(VfsError::follows_change) {
        // The client gets the rename's own error.
        let _ = from.0.report_rename_to(from.1, to.0, to.1).await;
    }
}
