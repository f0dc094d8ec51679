//! Handles RMDIR, which removes an empty folder.

use flotilla_model::{FileVerb, Permission};

use crate::files::Failure;
use crate::path::VPath;
use crate::session::{Session, named};

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<(), Failure> {
    let path = VPath::parse(path)?;
    let work = session.begin().await?;
    let rights = session.authorize(&work, &path.parent(), &[Permission::DeleteDirs])?;
    if path.is_root() {
        return Err(Failure::Denied);
    }
    let change = session.begin_change(&work).await?;
    let has_notes = !session.state().noted_uploads(session.account_id()).is_empty();
    let folder = if has_notes { session.root.stat(path.as_bytes(), false, &work.guard).await.ok() } else { None };
    let durability = session.services.config.durability;
    let removed = session.root.writable(&change).remove_dir(path.as_bytes(), durability, &rights.guard()).await;
    removed.map_err(|error| session.failure(error))?;
    if let Some(folder) = folder {
        session.end_notes(|target| target.folder == named(folder.inode), None).await?;
    }
    session.tell_command(FileVerb::Rmdir, &path, None).await
}
