//! Asks the storage where a path leads, and what is stored there.

use flotilla_vfs::{FileStat, VfsError};

use super::Mount;
use crate::session::Work;
use crate::{FileError, VPath};

impl Mount {
    pub(crate) async fn real_path(&self, work: &Work, path: &VPath) -> Result<VPath, FileError> {
        let real = self.root.real_path(path.as_bytes(), &work.guard).await.map_err(|error| self.failure(error))?;
        Ok(VPath::from_storage(real))
    }

    pub(crate) async fn stored_at(
        &self,
        work: &Work,
        path: &VPath,
        follow: bool,
    ) -> Result<Option<FileStat>, FileError> {
        match self.root.stat(path.as_bytes(), follow, &work.guard).await {
            Err(VfsError::NotFound) => Ok(None),
            found => found.map(Some).map_err(|error| self.failure(error)),
        }
    }

    /// Returns the size of the stored file at `path`, if it can be found.
    pub(crate) async fn stored_size(&self, work: &Work, path: &VPath) -> Option<u64> {
        self.root.stat(path.as_bytes(), true, &work.guard).await.ok().map(|found| found.size)
    }
}
