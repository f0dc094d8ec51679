//! A mount is one root folder in a session's view, with its storage, its quota account and its open uploads.
//!
//! Each file operation first finds the mount of its path with [`Session::resolve`]. The user's home is the only mount,
//! at `/`.

mod change;
mod command_log;
mod events;
mod kept;
mod notes;
mod operation;
mod quota;
mod series;
mod uploads;

use std::ops::Deref;
use std::sync::Arc;

use flotilla_cluster::Lease;
use flotilla_model::{AccountId, User};
use flotilla_vfs::{Owner, Root, VfsError};
use parking_lot::Mutex;

pub(crate) use change::{Change, ReadOnly};
pub(crate) use command_log::Line;
pub(crate) use kept::Resume;
pub(crate) use notes::target_of;
pub(crate) use quota::settle;

use crate::file::Upload;
use crate::files::FileError;
use crate::ledger::{AccountHandle, EnterRequest};
use crate::path::VPath;
use crate::services::{CoreConfig, Services};
use crate::session::Session;
use crate::storages::StorageState;

/// A handle to one mount of a session. It is cheap to clone, and each open file holds one.
#[derive(Clone)]
pub(crate) struct Mount {
    pub session: Arc<Session>,
    state: Arc<MountState>,
}

/// The state of a mount. The session owns it, so it has no reference to the session.
pub(crate) struct MountState {
    pub account_id: AccountId,
    location: flotilla_model::Root,
    /// The handle on the mount's quota account, or `None` once the ending session has released it.
    account: Mutex<Option<Arc<AccountHandle>>>,
    storage: Arc<StorageState>,
    pub root: ReadOnly<dyn Root>,
    /// The session's unpublished uploads, which are looked up by parent inode and name.
    uploads: Mutex<Vec<Arc<Upload>>>,
    series: Mutex<series::Series>,
    shown_sizes: kept::ShownSizes,
}

impl Deref for Mount {
    type Target = MountState;

    fn deref(&self) -> &MountState {
        &self.state
    }
}

impl Mount {
    pub fn config(&self) -> &CoreConfig {
        &self.session.services.config
    }
}

impl MountState {
    /// Opens the user's home and its quota account. The error is the refusal text for the client.
    pub async fn open_home(
        services: &Arc<Services>,
        user: &User,
        entering: EnterRequest,
        lease: &Arc<Lease>,
    ) -> Result<Self, String> {
        let account_id = entering.account;
        let (storage, root) = open_home_root(services, user, account_id).await?;
        let account = services.ledger.enter(entering, Arc::clone(lease)).await.map_err(|error| error.to_string())?;
        Ok(MountState {
            account_id,
            location: user.home.clone(),
            account: Mutex::new(Some(Arc::new(account))),
            storage,
            root: ReadOnly::new(root),
            uploads: Mutex::default(),
            series: Mutex::default(),
            shown_sizes: kept::ShownSizes::default(),
        })
    }

    /// Releases the quota account, and waits until the session's usage is reported. Call it after the session's last
    /// operation has ended.
    pub async fn leave_account(&self) {
        let account = self.account.lock().take();
        // The jobs have returned, so this should be the last reference. Otherwise the handle leaves when it is dropped.
        if let Some(account) = account.and_then(Arc::into_inner) {
            account.leave().await;
        }
    }
}

/// Opens the user's home, and creates it if it is missing. The storage's marker and passphrase are checked.
pub(crate) async fn open_home_root(
    services: &Services,
    user: &User,
    account_id: AccountId,
) -> Result<(Arc<StorageState>, Arc<dyn Root>), String> {
    let storage = services.storages.of(&user.home, Some(&user.username)).await.map_err(|error| error.to_string())?;
    let own = |id: u32| (id != 0).then_some(id);
    let owner = Owner { uid: own(user.uid), gid: own(user.gid) };
    let root = storage.storage.open_root_as(user.home.path(), account_id.0, owner).await;
    let root = root.map_err(|error| format!("home folder cannot be opened: {error}"))?;
    let checked = services.storages.user_storages.check_passphrase(&user.username, &storage.storage, &*root).await;
    checked.map_err(|error| format!("the files of the home cannot be read: {error}"))?;

    Ok((storage, root))
}

impl Session {
    pub(crate) fn home(&self) -> Mount {
        Mount { session: self.arc(), state: Arc::clone(&self.home) }
    }

    /// Returns the mount that holds a client's path, and the canonical path within that mount.
    pub(crate) fn resolve(&self, path: &[u8]) -> Result<(Mount, VPath), FileError> {
        Ok((self.home(), VPath::parse(path)?))
    }

    /// Resolves the two paths of a rename or a hard link, which must be in one mount.
    pub(crate) fn resolve_pair(&self, from: &[u8], to: &[u8]) -> Result<(Mount, VPath, VPath), FileError> {
        let ((mount, from), (target_mount, to)) = (self.resolve(from)?, self.resolve(to)?);
        if Arc::ptr_eq(&mount.state, &target_mount.state) {
            Ok((mount, from, to))
        } else {
            Err(VfsError::CrossDevice.into())
        }
    }
}
