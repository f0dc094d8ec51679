//! Renames one of the session's open drafts, and removes the version that it replaces (protocol rule 11.9).

use std::sync::Arc;

use flotilla_model::Permission;
use flotilla_vfs::{FileKind, VfsError};

use super::posix_rename;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::Work;
use crate::session::mount::Mount;
use crate::session::upload::{IfTaken, Upload};

/// Returns `false` if the session has no draft at `from`. `replaces` is set for posix-rename.
pub(super) async fn run(
    mount: &Mount,
    work: &Work,
    [from, to]: [&VPath; 2],
    replaces: bool,
) -> Result<bool, FileError> {
    let Some(upload) = mount.find_upload_at(work, from).await? else { return Ok(false) };
    let source_rights = mount.authorize(work, &from.parent(), &[Permission::RenameFiles])?;
    let rights = mount.authorize(work, &to.parent(), &[Permission::RenameFiles])?;
    for path in [from, to] {
        mount.authorize_resolved(work, &path.parent(), &[Permission::RenameFiles]).await?;
    }

    let other = mount.find_upload_at(work, to).await?;
    if replaces {
        posix_rename::authorize_replace(mount, work, &rights, to).await?;
    }
    let target = mount.stored_at(work, to, false).await?;
    let is_taken = target.is_some();
    if !replaces && (is_taken || other.is_some()) {
        return Err(FileError::Exists);
    }
    // As in rename(2), nothing happens if both names lead to the same file.
    if other.as_ref().is_some_and(|other| Arc::ptr_eq(other, &upload)) {
        return Ok(true);
    }

    // A draft would write through the link.
    if target.is_some_and(|target| target.kind == FileKind::Symlink) {
        return Err(FileError::Unsupported("renaming a file onto a symbolic link before its CLOSE"));
    }

    // The old version must not show under the new name. It stays where it is if the user may not remove it.
    let removes_version = has_old_version(mount, work, from, &upload).await?
        && mount.authorize_resolved(work, &from.parent(), &[Permission::DeleteFiles]).await.is_ok();
    if !upload.retarget(mount, &rights, to).await? {
        return Ok(false);
    }

    let removed = match upload.old_version().filter(|_| removes_version) {
        None => Ok(()),
        Some(old) => match mount.remove_refused_upload(from, old.inode).await {
            Ok(()) => mount.report_removal(from, old.size).await,
            // A collector has just taken it.
            Err(FileError::NotFound | FileError::Storage(VfsError::NotFound)) => Ok(()),
            failed => failed,
        },
    };
    if removed.is_err() && has_old_version(mount, work, from, &upload).await.unwrap_or(true) {
        upload.end_on_error(mount, upload.retarget(mount, &source_rights, from).await.map(drop)).await?;
        return removed.map(|()| true);
    }

    if is_taken {
        upload.set_if_taken(IfTaken::Replace);
    }
    posix_rename::replace_own(mount, other).await;
    upload.end_on_error(mount, upload.note_new_name(mount, work).await).await?;
    removed.map(|()| true)
}

/// Returns whether `path` still has the file that the upload replaces. A later arrival is somebody else's.
async fn has_old_version(mount: &Mount, work: &Work, path: &VPath, upload: &Upload) -> Result<bool, FileError> {
    let Some(old) = upload.old_version() else { return Ok(false) };
    Ok(mount.stored_at(work, path, false).await?.is_some_and(|stored| stored.inode == old.inode))
}
