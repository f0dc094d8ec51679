//! Handles RMDIR, which removes an empty folder.

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::VfsError;

use crate::files::FileError;
use crate::session::{Session, credited_inode};

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<(), FileError> {
    let (mount, path) = session.resolve_source(path).await?;
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path.parent(), &[Permission::DeleteDirs])?;
    if path.is_root() {
        return Err(FileError::Denied);
    }
    if mount.has_upload_in(&work, &path).await? {
        mount.authorize_resolved(&work, &path.parent(), &[Permission::DeleteDirs]).await?;
        return Err(VfsError::NotEmpty.into());
    }

    let change = mount.begin_change(&work).await?;
    let has_notes = !session.state().noted_uploads(mount.account_id).is_empty();
    let folder = if has_notes { mount.root.stat(path.as_bytes(), false, &work.guard).await.ok() } else { None };
    let durability = mount.config().durability;
    let removed = change.root().remove_dir(path.as_bytes(), durability, &rights.guard()).await;
    removed.map_err(|error| mount.failure(error))?;
    if let Some(folder) = folder {
        mount.resumes().end_notes(|target| target.folder == credited_inode(folder.inode), |_| true).await?;
    }
    mount.report_command(FileVerb::Rmdir, &path, None).await
}
