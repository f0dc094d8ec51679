//! Handles REALPATH. Symlinks are resolved where the user may list. Other paths are only normalized lexically.

use flotilla_model::Permission;

use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::patterns::NameAccess;
use crate::rules::rights;
use crate::session::Session;

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<Vec<u8>, FileError> {
    let sent = session.parse(path)?;
    if session.leads_to_mount(&sent) {
        return session.check().map(|()| sent.absolute());
    }
    let (mount, path) = session.resolve(path).await?;
    let work = mount.begin().await?;
    if path.is_root() || mount.authorize_resolved(&work, &path.parent(), &[Permission::List]).await.is_err() {
        session.check()?;
        return Ok(sent.absolute());
    }
    match mount.root.real_path(path.as_bytes(), &work.guard).await {
        Ok(real) => {
            let real = VPath::from_storage(real);
            // Do not reveal a symlink's target in a folder that the user may not list.
            let user = mount.user()?;
            let is_shown = rights::allows(&user, &real.parent(), Permission::List)
                && [&path, &real].into_iter().all(|path| user.check_path(path, NameAccess::Look).is_ok());
            Ok(if is_shown { mount.client_path(&real).absolute() } else { sent.absolute() })
        }
        Err(flotilla_vfs::VfsError::Stopped(stopped)) => Err(mount.failure(stopped.into())),
        Err(_) => Ok(sent.absolute()),
    }
}
