//! Handles OPENDIR. The `list` permission is checked on the folder itself.

use flotilla_model::Permission;

use crate::file::OpenDirectory;
use crate::files::{FileError, OpenDir};
use crate::session::Session;

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<Box<dyn OpenDir>, FileError> {
    let (mount, path) = session.resolve(path)?;
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path, &[Permission::List])?;
    let handle = session.take_handle()?;
    let dir = mount.root.open_dir(path.as_bytes(), &rights.guard()).await.map_err(|error| mount.failure(error))?;
    let kept = mount.kept_in(&work, &path).await?;
    let hidden = kept.iter().map(|entry| entry.name.clone()).collect();
    mount.note_listing(&path);
    Ok(Box::new(OpenDirectory { mount: mount.clone(), path, dir, kept, hidden, _handle: handle }))
}
