//! Handles REALPATH. Symlinks are resolved where the user may list. Other paths are only normalized lexically.

use flotilla_model::Permission;

use crate::files::FileError;
use crate::path::VPath;
use crate::rights;
use crate::session::Session;

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<Vec<u8>, FileError> {
    let (mount, path) = session.resolve(path)?;
    let work = mount.begin().await?;
    if path.is_root() || mount.authorize_resolved(&work, &path.parent(), &[Permission::List]).await.is_err() {
        session.check()?;
        return Ok(path.absolute());
    }
    match mount.root.real_path(path.as_bytes(), &work.guard).await {
        Ok(real) => {
            let real = VPath::from_storage(real);
            // Do not reveal a symlink's target in a folder that the user may not list.
            let is_shown = rights::allows(&mount.user()?, &real.parent(), Permission::List);
            Ok(if is_shown { real.absolute() } else { path.absolute() })
        }
        Err(flotilla_vfs::VfsError::Stopped(stopped)) => Err(mount.failure(stopped.into())),
        Err(_) => Ok(path.absolute()),
    }
}
