//! Finds the mount that holds a client's path.

use std::sync::Arc;

use flotilla_model::User;

use super::folder::OPEN_TIMEOUT;
use super::{Mount, MountState, open_folder_root, open_home_root};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::patterns::NameAccess;
use crate::session::{ChannelId, Session};

impl Session {
    pub(crate) fn home(&self) -> Mount {
        self.mount(Arc::clone(&self.home))
    }

    fn mount(&self, state: Arc<MountState>) -> Mount {
        Mount { session: self.arc(), channel: ChannelId::current(), state }
    }

    /// Returns the home and the virtual folders that the session has opened.
    pub(crate) fn open_mounts(&self) -> Vec<Mount> {
        let folders = self.folders.opened().into_iter().map(|state| self.mount(state));
        folders.chain([self.home()]).collect()
    }

    /// Normalizes a path that the client sent.
    pub fn parse(&self, sent: &[u8]) -> Result<VPath, FileError> {
        VPath::parse_from(self.start_folder(), sent)
    }

    /// Returns the mount that holds a client's path, and the canonical path within that mount.
    ///
    /// Mounts come from the user's current record, so a new one applies at once. Removing one ends the session.
    pub(crate) async fn resolve(&self, path: &[u8]) -> Result<(Mount, VPath), FileError> {
        let (path, user) = (self.parse(path)?, self.user_record()?);
        let absolute = path.absolute();
        let (mounted, within) = user.rules.mount_of(&absolute).unzip();
        let mount = self.open_mount(&user, mounted).await?;
        Ok((mount, within.map_or(path, |within| VPath::from_storage(within.to_vec()))))
    }

    /// Returns a virtual folder, or else the home.
    pub(crate) async fn open_mount(
        &self,
        user: &User,
        mounted: Option<&flotilla_model::Mount>,
    ) -> Result<Mount, FileError> {
        let mount = match mounted {
            Some(mounted) => self.mount(Box::pin(self.folder(user, mounted)).await?),
            None => self.home(),
        };
        if mount.root.stays_missing() {
            Box::pin(mount.make_root(&self.connection.login.as_owner(user), mounted)).await?;
        }
        Ok(mount)
    }

    /// Resolves a path that will be removed or renamed. Refuses mount points and their parents.
    pub(crate) async fn resolve_source(&self, path: &[u8]) -> Result<(Mount, VPath), FileError> {
        self.resolve_name(path, NameAccess::Use).await
    }

    /// Resolves a path, unless it leads to a mount or the file patterns refuse it.
    async fn resolve_name(&self, path: &[u8], access: NameAccess) -> Result<(Mount, VPath), FileError> {
        if self.leads_to_mount(&self.parse(path)?) {
            return Err(FileError::Denied);
        }
        let (mount, path) = self.resolve(path).await?;
        mount.user()?.check_path(&path, access)?;
        if mount.is_kept_name(&path) {
            return Err(FileError::Denied);
        }
        Ok((mount, path))
    }

    /// Resolves a path that will be created or replaced. Refuses mount points and their parents.
    pub(crate) async fn resolve_target(&self, path: &[u8]) -> Result<(Mount, VPath), FileError> {
        let (mount, path) = self.resolve_name(path, NameAccess::Create).await?;
        if mount.is_home() && self.leads_to_mount(&path.parent()) {
            Box::pin(mount.make_virtual_parent(&path.parent())).await?;
        }
        Ok((mount, path))
    }
}

impl Mount {
    /// Makes the missing directory of the home or of `mounted` again, as a new session would. After a failure the next
    /// operation reports that it is missing.
    async fn make_root(&self, user: &User, mounted: Option<&flotilla_model::Mount>) -> Result<(), FileError> {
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
}
