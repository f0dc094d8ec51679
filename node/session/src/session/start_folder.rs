//! The folder in which a session starts, and against which it resolves relative paths.

use std::sync::Arc;
use std::time::Duration;

use flotilla_vfs::VfsError;

use crate::session::mount::NEW_FOLDER_MODE;
use crate::{FileError, Session, VPath};

/// How long a login waits for its start folder, which may lie on a storage that hangs.
const CREATE_WAIT: Duration = Duration::from_secs(2);

impl Session {
    pub fn start_folder(&self) -> &VPath {
        &self.start_folder
    }

    /// Creates a missing start folder, whatever the user's permissions are. A failure does not refuse the login.
    pub(crate) async fn prepare_start_folder(self: &Arc<Self>) {
        if self.start_folder.is_root() || self.leads_to_mount(&self.start_folder) {
            return;
        }
        let session = Arc::clone(self);
        let created = tokio::spawn(async move {
            if let Err(error) = session.create_start_folder().await {
                tracing::warn!(sender = "folder", username = %session.username, %error, "start folder cannot be made");
            }
        });
        let _ = tokio::time::timeout(CREATE_WAIT, created).await;
    }

    async fn create_start_folder(&self) -> Result<(), FileError> {
        let (mount, path) = self.resolve(b".").await?;
        let work = mount.begin().await?;
        if mount.read_only || mount.root.stat(path.as_bytes(), true, &work.guard).await.is_ok() {
            return Ok(());
        }
        let (change, durability, mut folder) =
            (mount.begin_change(&work).await?, mount.config().durability, VPath::root());
        for name in path.as_bytes().split(|byte| *byte == b'/') {
            folder = folder.join(name);
            match change.root().make_dir(folder.as_bytes(), NEW_FOLDER_MODE, durability, &work.guard).await {
                Ok(()) | Err(VfsError::Exists) => {}
                Err(error) => return Err(mount.failure(error)),
            }
        }
        Ok(())
    }
}
