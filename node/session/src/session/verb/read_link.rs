//! Handles READLINK, which returns a symlink's target as it is stored.

use flotilla_model::Permission;

use crate::files::FileError;
use crate::rules::patterns::NameAccess;
use crate::session::Session;

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<Vec<u8>, FileError> {
    let (mount, path) = session.resolve(path).await?;
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path.parent(), &[Permission::List])?;
    mount.user()?.check_path(&path, NameAccess::Look)?;
    mount.root.read_link(path.as_bytes(), &rights.guard()).await.map_err(|error| mount.failure(error))
}
