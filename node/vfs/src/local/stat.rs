//! `stat` and `lstat`.

use crate::{FileStat, GuardRef, VfsError, VfsResult};

use super::fs_kind::fstat_fresh;
use super::resolve::{Access, HOPS, check_path};
use super::root::OpenRoot;
use super::system::file_stat;

impl OpenRoot {
    pub(super) fn stat(&self, path: &[u8], follow: bool, guard: &GuardRef) -> VfsResult<FileStat> {
        check_path(path)?;
        if path.is_empty() {
            return Ok(file_stat(&fstat_fresh(guard, &self.folder)?));
        }
        self.refuse_stranded(path, guard)?;
        if !follow {
            return Ok(file_stat(&self.resolve(path, Access::Names, guard)?.stat(guard)?));
        }
        match self.follow(path, Access::Names, HOPS, guard) {
            Ok(found) => found.stat.map(|stat| file_stat(&stat)).ok_or(VfsError::NotFound),
            // A link to `..` or to the root names a folder, but has no final component.
            Err(VfsError::IsDirectory) => {
                let folder = self.folder(path, Access::Names, guard)?;
                self.authorize_folder(&folder, guard)?;
                Ok(file_stat(&fstat_fresh(guard, &folder)?))
            }
            Err(error) => Err(error),
        }
    }

    /// Fails if a failed rename has yet to put a file back at `path`. "Not found" would make a job give the file up, and
    /// a mirror delete its copy.
    pub(super) fn refuse_stranded(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()> {
        if !self.shared.stranded.has_file_for(&self.path, path) {
            return Ok(());
        }

        self.resolve(path, Access::Names, guard)?;
        Err(VfsError::Io(std::io::Error::other("a rename of the file is unfinished")))
    }
}
