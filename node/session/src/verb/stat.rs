//! Handles STAT and LSTAT. Both also see the session's unfinished uploads, and the user's interrupted uploads that can
//! be resumed.

use flotilla_model::Permission;
use flotilla_vfs::FileStat;

use crate::files::FileError;
use crate::session::Session;

pub(super) async fn run(session: &Session, path: &[u8], follow: bool) -> Result<FileStat, FileError> {
    let (mount, path) = session.resolve(path)?;
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path.parent(), &[Permission::List])?;
    if let Some(upload) = mount.find_upload(&work, &path).await? {
        mount.authorize_own(&work, &path, &upload, &[Permission::List]).await?;
        return upload.stat(&mount, &work).await;
    }
    let found =
        async { mount.root.stat(path.as_bytes(), follow, &rights.guard()).await.map_err(|error| mount.failure(error)) };
    mount.or_kept(&work, &path, found).await
}

impl Session {
    /// Returns whether `path` is a folder that the user may write to or list. Unlike a stat, it does not require
    /// `list`.
    pub async fn takes_files(&self, path: &[u8]) -> bool {
        use Permission::*;
        let Ok((mount, path)) = self.resolve(path) else { return false };
        let (Ok(work), Ok(user)) = (mount.begin().await, mount.user()) else {
            return false;
        };
        let may_know =
            [Upload, Overwrite, CreateDirs, List].into_iter().any(|right| crate::rights::allows(&user, &path, right));
        let is_folder = |found: FileStat| found.kind == flotilla_vfs::FileKind::Directory;
        may_know && mount.root.stat(path.as_bytes(), true, &work.guard).await.is_ok_and(is_folder)
    }
}
