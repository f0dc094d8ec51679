//! What an upload does when the directory of its mount is replaced (protocol rule 8.7). The storage itself finds the new
//! directory at the mount's path.

use flotilla_model::Permission;

use super::Upload;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::Work;
use crate::session::mount::Mount;

impl Mount {
    /// Leads an upload that is about to be published into the mount's new directory, if that was replaced since OPEN.
    /// CLOSE fails if the new directory lacks the upload's subfolder.
    pub(crate) async fn follow_root(&self, work: &Work, upload: &Upload) -> Result<(), FileError> {
        let staged = upload.staged();
        let needs_name = !upload.is_stored() && !upload.is_unlinked() && !upload.is_over_stored_file();
        if !needs_name || !staged.is_root_replaced(&work.guard).await.map_err(|error| self.failure(error))? {
            return Ok(());
        }
        let path = VPath::from_storage(upload.target().1);
        let rights = self.authorize(work, &path.parent(), &[Permission::Upload])?;
        upload.retarget(self, &rights, &path).await.map(drop)
    }
}
