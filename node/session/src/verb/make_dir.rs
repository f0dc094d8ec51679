//! Handles MKDIR. Folders do not count against the quota.

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::SetStat;

use crate::files::Failure;
use crate::path::VPath;
use crate::session::Session;

/// The default mode of a new folder. The backend's umask applies.
const NEW_FOLDER_MODE: u32 = 0o777;

pub(super) async fn run(session: &Session, path: &[u8], attributes: SetStat) -> Result<(), Failure> {
    let path = VPath::parse(path)?;
    let work = session.begin().await?;
    let rights = session.authorize(&work, &path.parent(), &[Permission::CreateDirs])?;
    if path.is_root() {
        return Err(Failure::Exists);
    }
    let change = session.begin_change(&work).await?;
    let mode = attributes.mode.unwrap_or(NEW_FOLDER_MODE) & 0o777;
    let durability = session.services.config.durability;
    let made = session.root.writable(&change).make_dir(path.as_bytes(), mode, durability, &rights.guard()).await;
    session.end_upload_series();
    made.map_err(|error| session.failure(error))?;
    session.end_notes_at(&work, &path).await?;
    session.tell_command(FileVerb::Mkdir, &path, None).await
}

/// Creates `folder` and its missing ancestors, each as MKDIR would.
pub(super) async fn with_parents(session: &Session, mut folder: VPath) -> Result<(), Failure> {
    let (mut missing, work) = (Vec::new(), session.begin().await?);
    while !folder.is_root() && session.root.stat(folder.as_bytes(), true, &work.guard).await.is_err() {
        missing.push(folder.absolute());
        folder = folder.parent();
    }
    drop(work);
    while let Some(folder) = missing.pop() {
        match run(session, &folder, SetStat::default()).await {
            Err(Failure::Exists) => {}
            made => made?,
        }
    }
    Ok(())
}
