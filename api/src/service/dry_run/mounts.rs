//! The part of an access check that concerns virtual folders.

use flotilla_model::{Permission, State, User};
use flotilla_session::{HomeStorage, VPath};

use crate::service::Service;

impl Service {
    /// Returns the storage of the virtual folder that holds `folder`, and whether its mount allows the operation.
    /// Returns `None` for a path in the home.
    pub(super) fn check_mount(
        &self,
        state: &State,
        user: &User,
        (wanted, folder): &(Permission, VPath),
    ) -> Option<(HomeStorage, Result<String, String>)> {
        let (mount, _) = user.rules.mount_of(&folder.absolute())?;
        let target = state.resolve_mount(&user.username, user.role.as_ref(), mount);
        let storage = self.core.as_ref().zip(target.as_ref().ok()).map(|(core, target)| core.storage_of(&target.root));
        let storage = storage.unwrap_or_default();
        let mounted = format!("folder {} is mounted at {}", mount.folder, mount.virtual_path);
        let only_reads = matches!(wanted, Permission::List | Permission::Download);
        let verdict = match target {
            Err(refusal) => Err(refusal.to_string()),
            Ok(_) if storage.is_refused => Err(format!("{mounted}, and this node cannot use its storage")),
            Ok(_) if mount.read_only && !only_reads => Err(format!("{mounted} for reading only")),
            Ok(_) => Ok(mounted),
        };
        Some((storage, verdict))
    }
}
