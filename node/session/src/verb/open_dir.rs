//! Handles OPENDIR. The `list` permission is checked on the folder itself.

use flotilla_model::Permission;

use crate::file::OpenDirectory;
use crate::files::{Failure, OpenDir};
use crate::path::VPath;
use crate::session::Session;

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<Box<dyn OpenDir>, Failure> {
    let path = VPath::parse(path)?;
    let work = session.begin().await?;
    let rights = session.authorize(&work, &path, &[Permission::List])?;
    let handle = session.take_handle()?;
    let dir = session.root.open_dir(path.as_bytes(), &rights.guard()).await.map_err(|error| session.failure(error))?;
    let kept = session.kept_in(&work, &path).await?;
    let hidden = kept.iter().map(|entry| entry.name.clone()).collect();
    session.note_listing(&path);
    Ok(Box::new(OpenDirectory { session: session.arc(), path, dir, kept, hidden, _handle: handle }))
}
