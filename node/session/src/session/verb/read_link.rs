//! Handles READLINK, which returns a symlink's target as it is stored.

use flotilla_model::Permission;
use flotilla_vfs::VfsError;

use crate::files::FileError;
use crate::rules::patterns::NameAccess;
use crate::session::Session;

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<Vec<u8>, FileError> {
    let (mount, path) = session.resolve(path).await?;
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path.parent(), &[Permission::List])?;
    mount.user()?.check_path(&path, NameAccess::Look)?;
    match mount.root.read_link(path.as_bytes(), &rights.guard()).await {
        Err(VfsError::Invalid(_)) => Err(FileError::NotSymlink),
        Err(VfsError::NotFound) if mount.find_upload_at(&work, &path).await?.is_some() => Err(FileError::NotSymlink),
        read => read.map_err(|error| mount.failure(error)),
    }
}
