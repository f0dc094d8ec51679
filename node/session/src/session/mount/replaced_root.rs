//! What a session does when the directory of a mount is replaced or removed (protocol rule 8.7). The storage itself
//! finds a new directory at the mount's path.

use flotilla_model::{Permission, User};

use super::folder::OPEN_TIMEOUT;
use super::{Mount, open_folder_root, open_home_root};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::Work;
use crate::session::file::Upload;

impl Mount {
    /// Makes the missing directory of the home or of `mounted` again, as a new session would. After a failure the next
    /// operation reports that it is missing.
    pub(super) async fn make_root(
        &self,
        user: &User,
        mounted: Option<&flotilla_model::Mount>,
    ) -> Result<(), FileError> {
        let (services, _work) = (&self.session.services, self.begin().await?);
        let target = mounted.map(|mount| self.session.state().resolve_mount(&user.username, user.role.as_ref(), mount));
        let make = async {
            match target {
                None => _ = open_home_root(services, user, self.account_id).await,
                Some(Ok(target)) => _ = open_folder_root(services, user, &target).await,
                Some(Err(_)) => {}
            }
        };
        let _ = tokio::time::timeout(OPEN_TIMEOUT, make).await;
        Ok(())
    }

    /// Leads an upload that is about to be published into the mount's new directory, if that was replaced since OPEN.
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
