//! Handles MKDIR. Folders do not count against the quota.

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::SetStat;

use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::Session;
use crate::session::mount::{Mount, NEW_FOLDER_MODE};

pub(super) async fn run(session: &Session, path: &[u8], attributes: SetStat) -> Result<(), FileError> {
    if session.leads_to_mount(&session.parse(path)?) {
        return Err(FileError::Exists);
    }
    let (mount, path) = session.resolve_target(path).await?;
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path.parent(), &[Permission::CreateDirs])?;
    if path.is_root() || mount.find_upload_at(&work, &path).await?.is_some() {
        return Err(FileError::Exists);
    }
    let change = mount.begin_change(&work).await?;
    let mode = attributes.mode.unwrap_or(NEW_FOLDER_MODE) & 0o777;
    let durability = mount.config().durability;
    let made = change.root().make_dir(path.as_bytes(), mode, durability, &rights.guard()).await;
    mount.end_upload_series();
    made.map_err(|error| mount.failure(error))?;
    mount.resumes().end_notes_at(&work, &path).await?;
    mount.report_command(FileVerb::Mkdir, &path, None).await
}

/// Creates `folder` and its missing ancestors, each as MKDIR would.
pub(super) async fn with_parents(mount: &Mount, mut folder: VPath) -> Result<(), FileError> {
    let (mut missing, work) = (Vec::new(), mount.begin().await?);
    while !folder.is_root() && mount.root.stat(folder.as_bytes(), true, &work.guard).await.is_err() {
        missing.push(mount.client_path(&folder).absolute());
        folder = folder.parent();
    }
    drop(work);
    while let Some(folder) = missing.pop() {
        match run(&mount.session, &folder, SetStat::default()).await {
            Err(FileError::Exists) => {}
            made => made?,
        }
    }
    Ok(())
}
