//! Handles STAT and LSTAT. Both also see the session's unpublished uploads and the user's kept ones.

use flotilla_model::Permission;
use flotilla_vfs::FileStat;

use crate::files::Failure;
use crate::path::VPath;
use crate::session::Session;

pub(super) async fn run(session: &Session, path: &[u8], follow: bool) -> Result<FileStat, Failure> {
    let path = VPath::parse(path)?;
    let work = session.begin().await?;
    let rights = session.authorize(&work, &path.parent(), &[Permission::List])?;
    if let Some(upload) = session.find_upload(&work, &path).await? {
        session.authorize_own(&work, &path, &upload, &[Permission::List]).await?;
        return upload.stat(session, &work).await;
    }
    let found = async {
        session.root.stat(path.as_bytes(), follow, &rights.guard()).await.map_err(|error| session.failure(error))
    };
    session.or_kept(&work, &path, found).await
}

impl Session {
    /// Returns whether `path` is a folder that the user may write to or list. Unlike a stat, it does not require
    /// `list`.
    pub async fn takes_files(&self, path: &[u8]) -> bool {
        use Permission::*;
        let (Ok(path), Ok(work), Ok(user)) = (VPath::parse(path), self.begin().await, self.user()) else {
            return false;
        };
        let may_know =
            [Upload, Overwrite, CreateDirs, List].into_iter().any(|right| crate::rights::allows(&user, &path, right));
        let is_folder = |found: FileStat| found.kind == flotilla_vfs::FileKind::Directory;
        may_know && self.root.stat(path.as_bytes(), true, &work.guard).await.is_ok_and(is_folder)
    }
}
