//! A mount is one root folder in a session's view, with its storage and its quota account.
//!
//! Each file operation first finds the mount of its path with [`Session::resolve`]. The user's home is mounted at `/`
//! from the login on. A virtual folder is opened at its first use.
//!
//! The operations also share the steps here: authorizing, beginning a change, and reserving and freeing quota.
//!
//! This module may call none of the session's other folders. [`MountState`] only stores their `PerMount` structs.

mod account;
mod change;
mod claim;
mod credit;
mod folder;
mod look_up;
mod operation;
mod parts;
mod points;
mod quota;
mod rename_guard;
mod route;
mod seen;
mod series;
mod side_names;
mod writers;

use std::ops::Deref;
use std::sync::Arc;

use flotilla_model::{AccountId, EventMount, UploadMode, User};
use flotilla_vfs::{InodeName, Owner, Root};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

pub(crate) use change::{Change, ReadOnly};
pub(crate) use claim::{Claim, side_path};
pub(crate) use folder::{Folders, open_folder_root};
pub(crate) use points::mount_point_stat;
pub(crate) use quota::settle;
pub(crate) use rename_guard::RenameGuard;
pub(crate) use side_names::{claim_mark, is_jobs_side_name, pending_files_at};

use crate::files::path::VPath;
use crate::ledger::AccountHandle;
use crate::rules::UploadPlace;
use crate::session::services::{CoreConfig, Services};
use crate::session::{ChannelId, Session};
use crate::storages::StorageState;

/// The default mode of a new folder. The backend's umask applies.
pub(crate) const NEW_FOLDER_MODE: u32 = 0o777;

/// A handle to one mount of a session. It is cheap to clone, and each open file holds one.
#[derive(Clone)]
pub(crate) struct Mount {
    pub session: Arc<Session>,
    /// The channel of the request that has resolved this mount. It decides which unfinished uploads are seen.
    pub channel: ChannelId,
    state: Arc<MountState>,
}

/// The state of a mount. The session owns it, so it has no reference to the session.
pub(crate) struct MountState {
    pub account_id: AccountId,
    location: flotilla_model::Root,
    /// The mount point in the client's view.
    pub at: VPath,
    pub read_only: bool,
    /// The virtual folder, or `None` for the home.
    pub folder: Option<EventMount>,
    /// The handle on the quota account. It is set once the account is entered, and emptied when the session ends.
    account: OnceCell<Mutex<Option<Arc<AccountHandle>>>>,
    storage: Arc<StorageState>,
    pub root: ReadOnly<dyn Root>,
    /// The file that the session published last. No other program is likely to be writing it.
    pub last_published: Mutex<Option<InodeName>>,
    series: Mutex<series::Series>,
    downloads: super::recent::Downloads,

    // The folders above `mount` store their state here. The fields are private, so that no other folder uses them.
    pub resume: crate::session::resume::PerMount,
    pub reporting: crate::session::reporting::PerMount,
    pub file: crate::session::file::PerMount,
    pub upload: crate::session::upload::PerMount,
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

    pub fn upload_place(&self) -> UploadPlace {
        self.config().upload_place(self.root.has_versions())
    }

    pub fn upload_mode(&self) -> UploadMode {
        self.upload_place().mode(&self.session.rules())
    }

    /// Returns whether an edit changes the stored file. Otherwise it writes a new version (protocol rule 13.6).
    pub fn edits_in_place(&self) -> bool {
        !self.root.has_versions() && !self.reviews_uploads()
    }

    /// Returns whether the `upload` hook checks a file before it gets its final name, rather than afterwards.
    pub(crate) fn reviews_uploads(&self) -> bool {
        let config = self.config();
        let can_show = self.root.has_objects() || self.storage.storage.capability().hard_links;
        config.reviews_uploads && can_show && self.upload_mode() != UploadMode::Direct
    }

    pub(crate) fn file_path(&self, path: &VPath) -> String {
        self.config().storage_paths.of(&self.location, path.to_log_string().as_bytes()).display().to_string()
    }
}

impl MountState {
    /// Creates a writable mount at `/`.
    pub fn new(
        location: flotilla_model::Root,
        account_id: AccountId,
        account: Option<AccountHandle>,
        storage: Arc<StorageState>,
        root: Arc<dyn Root>,
    ) -> Self {
        MountState {
            account_id,
            location,
            at: VPath::root(),
            read_only: false,
            folder: None,
            account: OnceCell::new_with(account.map(|handle| Mutex::new(Some(Arc::new(handle))))),
            storage,
            root: ReadOnly::new(root),
            last_published: Mutex::default(),
            series: Mutex::default(),
            downloads: Default::default(),
            resume: Default::default(),
            reporting: Default::default(),
            file: Default::default(),
            upload: Default::default(),
        }
    }

    pub fn location(&self) -> &flotilla_model::Root {
        &self.location
    }

    pub fn has_hard_links(&self) -> bool {
        self.storage.storage.capability().hard_links
    }

    /// Returns whether a file gets a free name by a link and an unlink, as on NFS (protocol rule 8.9).
    pub fn renames_by_link(&self) -> bool {
        !self.storage.storage.capability().no_replace
    }

    pub fn is_home(&self) -> bool {
        self.folder.is_none()
    }

    /// Converts a path within the mount to the storage's name and the path there.
    pub fn location_of(&self, path: &VPath) -> (&str, VPath) {
        (self.location.storage.as_str(), VPath::from_storage(self.location.path().into()).join(path.as_bytes()))
    }

    /// Converts a path within the mount to the path that the client sees.
    pub fn client_path(&self, path: &VPath) -> VPath {
        self.at.join(path.as_bytes())
    }
}

/// Opens the user's home, and creates it if it is missing. The storage's marker and passphrase are checked.
pub(crate) async fn open_home_root(
    services: &Services,
    user: &User,
    account_id: AccountId,
) -> Result<(Arc<StorageState>, Arc<dyn Root>), String> {
    let storage = services.storages.of(&user.home, Some(&user.username)).await.map_err(|error| error.to_string())?;
    let root = storage.storage.open_root_as(user.home.path(), account_id.0, owner_of(user)).await;
    let root = root.map_err(|error| format!("home folder cannot be opened: {error}"))?;
    let checked = storage.check_passphrase(account_id, &root).await;
    checked.map_err(|error| format!("the files of the home cannot be read: {error}"))?;

    Ok((storage, root))
}

fn owner_of(user: &User) -> Owner {
    let own = |id: u32| (id != 0).then_some(id);
    Owner { uid: own(user.uid), gid: own(user.gid) }
}
