//! Handles SETSTAT by path. A size is changed through an open file, so that growth is charged like a write.

use std::sync::Arc;

use flotilla_model::{Loss, Permission};
use flotilla_vfs::{FileStat, OpenHow, SetStat};

use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::rights::RightsGuard;
use crate::session::file::{attributes, release_inode, resize};
use crate::session::mount::Mount;
use crate::session::upload::version;
use crate::session::{Session, Work};

pub(super) async fn run(session: &Session, path: &[u8], wanted: SetStat) -> Result<(), FileError> {
    if is_ignored(session, path, &wanted)? {
        return session.check();
    }
    let (mount, path) = session.resolve_source(path).await?;
    let wanted = session.effective_attributes(wanted);
    change(&mount, &path, wanted).await.inspect(|()| mount.log_attributes(&path, wanted))
}

/// Mount points have fixed attributes. A change is ignored, because an error would fail a recursive upload.
fn is_ignored(session: &Session, path: &[u8], wanted: &SetStat) -> Result<bool, FileError> {
    Ok(wanted.size.is_none() && session.leads_to_mount(&session.parse(path)?))
}

async fn change(mount: &Mount, path: &VPath, wanted: SetStat) -> Result<(), FileError> {
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path.parent(), &attributes::needed(&wanted))?;
    if let Some(upload) = mount.find_upload(&work, path).await? {
        mount.authorize_resolved(&work, &path.parent(), &attributes::needed(&wanted)).await?;
        // An overtaken edit is never stored, so the client would get OK for a change that no file gets.
        upload.check_edited_file(mount, &work).await?;
        return upload.set_stat(mount, &work, wanted).await;
    }

    // A new time or size makes another version. The user knows it if it has known the old one.
    let is_seen = mount.check_seen(&work, path).await.is_ok();
    let mut changed = change_stored(mount, &work, &rights, path, wanted).await?;
    if !mount.root.has_objects() && (wanted.times.is_some() || wanted.size.is_some()) {
        changed = mount.stored_at(&work, path, true).await.unwrap_or_default();
    }
    if is_seen && let Some(changed) = changed {
        mount.note_written_version(&changed);
    }
    Ok(())
}

/// Returns the new version of a file in a store. Without it, the session's own change would block its REMOVE.
async fn change_stored(
    mount: &Mount,
    work: &Work,
    rights: &Arc<RightsGuard>,
    path: &VPath,
    wanted: SetStat,
) -> Result<Option<FileStat>, FileError> {
    if wanted.size.is_some() {
        mount.resumes().check_resizable(work, path).await?;
        mount.forget_stat(path);
    }
    let old_size = if wanted.size.is_some() { mount.stored_size(work, path).await } else { None };
    if wanted.size.zip(old_size).is_some_and(|(size, old_size)| size < old_size) {
        mount.keep_for_jobs(work, path, Loss::Content).await?;
    }
    let mut version = None;
    if mount.root.has_objects() {
        version = version::set_stat(mount, work, rights, path, wanted).await?;
    } else if let Some(size) = wanted.size {
        change_size(mount, work, path, size).await?;
    }
    if let Some(size) = wanted.size.filter(|size| old_size != Some(*size)) {
        mount.report_truncation(path, mount.link_target(work, path).await, size).await?;
    }
    let others = SetStat { size: None, ..wanted };
    if mount.root.has_objects() || others == SetStat::default() {
        return Ok(version);
    }
    let change = mount.begin_change(work).await?;
    let done = change.root().set_stat(path.as_bytes(), others, &rights.guard()).await;
    done.map(|()| None).map_err(|error| mount.failure(error))
}

pub(super) async fn of_link(session: &Session, path: &[u8], wanted: SetStat) -> Result<(), FileError> {
    if is_ignored(session, path, &wanted)? {
        return session.check();
    }
    let (mount, path) = session.resolve_source(path).await?;
    let wanted = session.effective_attributes(wanted);
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path.parent(), &attributes::needed(&wanted))?;
    if wanted == SetStat::default() {
        return Ok(());
    }
    let change = mount.begin_change(&work).await?;
    let done = change.root().set_link_stat(path.as_bytes(), wanted, &rights.guard()).await;
    done.map_err(|error| mount.failure(error)).inspect(|()| mount.log_attributes(&path, wanted))
}

async fn change_size(mount: &Mount, work: &Work, path: &VPath, size: u64) -> Result<(), FileError> {
    let rights = mount.authorize(work, &path.parent(), &[Permission::Overwrite])?;
    mount.check_size(size)?;
    if mount.root.has_versions() {
        return version::set_stat(mount, work, &rights, path, SetStat { size: Some(size), ..SetStat::default() })
            .await
            .map(drop);
    }
    let change = mount.begin_change(work).await?;
    let how = OpenHow { write: true, ..OpenHow::default() };
    let file = change.root().open(path.as_bytes(), how, &rights.guard()).await.map_err(|error| mount.failure(error))?;
    let (file, inode_handle) = mount.note_inode(work, file).await?;
    let resized = resize(mount, &change, file.writable(&change), inode_handle.inode(), size).await;
    release_inode(mount, &file, inode_handle, true).await;
    resized
}
