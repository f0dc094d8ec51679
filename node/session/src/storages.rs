//! Verifies that each configured storage is present and belongs to this cluster (protocol rule 8.1).
//!
//! A marker file in each storage names the storage and its cluster. A background task, separate from lease renewal,
//! reads it four times per lease TTL.

pub(crate) mod breaks;
pub(crate) mod own;
mod passphrase;
mod restore;
mod uploads;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use flotilla_cluster::Cluster;
use flotilla_cluster::lease::TTL_MS;
use flotilla_model::command::{AdoptStorage, MarkerWritten};
use flotilla_model::{AccountId, Command, CommandId, MountTarget, Root, SealedSecret, StorageName, User, Username};
use flotilla_vfs::{Marker, Storage, VfsError};

use crate::storages::own::{UserStorageCache, UserStorageFactory};
use crate::storages::passphrase::PassphraseChecks;
use crate::storages::uploads::UploadHealth;

const CHECK_INTERVAL: Duration = Duration::from_millis(TTL_MS / 4);
const SUBMIT_DEADLINE: Duration = Duration::from_secs(5);
/// The timeout for checking the marker file that identifies a storage. After it, the storage counts as hung.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// The error for sessions that opened the storage before it was remounted.
const REMOUNTED: &str = "it was mounted anew: log in again";

/// An opened storage, and the result of its last check.
pub(crate) struct StorageState {
    pub storage: Arc<dyn Storage>,
    name: StorageName,
    /// The reason why the storage is unusable, or `None` if it is usable.
    refused: ArcSwap<Option<Refusal>>,
    /// Whether this process has ever verified that the storage belongs to this cluster.
    was_usable: AtomicBool,
    /// Whether the log has learnt which copy of the storage this is.
    is_copy_logged: AtomicBool,
    /// The accounts whose files are known to fit the passphrase, or its absence. `None` if no such check is needed, as
    /// for a configured storage, whose marker shows it.
    checked_accounts: Option<PassphraseChecks>,
    pub uploads: UploadHealth,
}

/// The reason why a node begins no login or scan on a storage.
#[derive(Clone, PartialEq, Eq)]
struct Refusal {
    why: String,
    /// Whether the storage only fails to answer, and was the right one at its last answer. Its sessions then go on.
    is_stall: bool,
}

impl Refusal {
    fn for_all(why: String) -> Self {
        Refusal { why, is_stall: false }
    }
}

impl StorageState {
    fn new(storage: Arc<dyn Storage>, name: StorageName, refused: Option<String>) -> Arc<Self> {
        let refused = ArcSwap::from_pointee(refused.map(Refusal::for_all));
        Arc::new(StorageState {
            storage,
            name,
            refused,
            was_usable: false.into(),
            is_copy_logged: false.into(),
            checked_accounts: None,
            uploads: UploadHealth::default(),
        })
    }

    /// Wraps a storage that has no marker.
    pub fn unmarked(storage: Arc<dyn Storage>, name: StorageName, checks_passphrase: bool) -> Arc<Self> {
        let checked_accounts = checks_passphrase.then(PassphraseChecks::default);
        Arc::new(StorageState {
            storage,
            name,
            refused: ArcSwap::default(),
            was_usable: false.into(),
            is_copy_logged: false.into(),
            checked_accounts,
            uploads: UploadHealth::default(),
        })
    }

    /// Checks that the passphrase fits an account's stored files, once after the storage was opened.
    pub async fn check_passphrase(
        &self,
        account: AccountId,
        root: &Arc<dyn flotilla_vfs::Root>,
    ) -> Result<(), VfsError> {
        if let Some(checks) = &self.checked_accounts {
            checks.run(account, root).await?;
        }
        Ok(())
    }

    /// Fails if running sessions may not use the storage. Every operation calls this.
    pub fn check(&self) -> Result<(), VfsError> {
        match self.refused.load().as_ref() {
            Some(Refusal { why, is_stall: false }) => Err(VfsError::StorageRefused(why.clone())),
            _ => Ok(()),
        }
    }

    fn why_refused(&self) -> Option<String> {
        Option::as_ref(&self.refused.load()).map(|refusal| refusal.why.clone())
    }

    fn note(&self, refused: Option<Refusal>) {
        self.was_usable.fetch_or(refused.is_none(), Ordering::Relaxed);
        let before = self.refused.swap(Arc::new(refused.clone()));
        if *before != refused {
            match &refused {
                None => tracing::info!(sender = "storage", storage = %self.name, "storage is usable"),
                Some(Refusal { why, .. }) => {
                    tracing::error!(sender = "storage", storage = %self.name, why, "storage refused")
                }
            }
        }
    }
}

/// The status of a configured storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageStatus {
    pub name: StorageName,
    /// The reason why the storage is unusable, or `None` if it is usable.
    pub refused: Option<String>,
    /// The reason why a usable storage takes no upload.
    pub upload_problem: Option<String>,
}

/// The properties of a home's storage that decide access.
#[derive(Clone, Copy, Debug, Default)]
pub struct HomeStorage {
    /// Whether the storage ignores case.
    pub case_folding: bool,
    /// Whether it is a configured storage that failed its last check.
    pub is_refused: bool,
    /// Whether the store verifies the user's password.
    pub checks_password: bool,
    /// Whether files are encrypted or in an object store, as on every storage that is not configured.
    pub has_versions: bool,
}

/// This node's configured storages and per-user storages.
pub struct Storages {
    pub(crate) user_storages: UserStorageCache,
    cluster: Arc<dyn Cluster>,
    by_name: BTreeMap<StorageName, ArcSwap<StorageState>>,
}

impl Storages {
    pub fn new(
        cluster: Arc<dyn Cluster>,
        storages: Vec<Arc<dyn Storage>>,
        factory: Option<Arc<dyn UserStorageFactory>>,
    ) -> Arc<Self> {
        let mut by_name = BTreeMap::new();
        for storage in storages {
            let Ok(name) = StorageName::parse(storage.name()) else {
                tracing::error!(sender = "storage", name = storage.name(), "storage name is invalid: not used");
                continue;
            };
            let state = StorageState::new(storage, name.clone(), Some("it has not been looked at yet".to_owned()));
            by_name.insert(name, ArcSwap::new(state));
        }
        Arc::new(Storages { user_storages: UserStorageCache::new(factory), cluster, by_name })
    }

    pub fn status(&self) -> Vec<StorageStatus> {
        let one = |state: &ArcSwap<StorageState>| {
            let state = state.load();
            let refused = state.why_refused();
            let upload_problem = if refused.is_none() { state.uploads.problem() } else { None };
            StorageStatus { name: state.name.clone(), refused, upload_problem }
        };
        self.by_name.values().map(one).collect()
    }

    pub(crate) fn describe(&self, home: &Root) -> HomeStorage {
        let state = self.by_name.get(&home.storage).map(ArcSwap::load_full);
        HomeStorage {
            case_folding: state.as_ref().is_some_and(|state| state.storage.capability().case_folding),
            has_versions: state.as_ref().is_none_or(|state| state.storage.has_versions()),
            is_refused: state.is_some_and(|state| state.why_refused().is_some()),
            checks_password: false,
        }
    }

    pub(crate) fn is_store(&self, name: &StorageName) -> bool {
        self.by_name.get(name).is_some_and(|state| !state.load().storage.is_mounted())
    }

    /// Describes a right that the keys of a configured storage lack for uploads to this home.
    pub(crate) async fn missing_right(&self, home: &Root) -> Result<Option<String>, VfsError> {
        let Some(state) = self.by_name.get(&home.storage).map(ArcSwap::load_full) else { return Ok(None) };
        state.storage.missing_right(home.path()).await
    }

    pub(crate) fn names(&self) -> Vec<StorageName> {
        self.by_name.keys().cloned().collect()
    }

    /// Returns the storage that holds a root folder.
    ///
    /// An own store has no marker file. It is opened with the credentials of the user `by` or of its mounts. Without
    /// `by`, those of a user who may write there come first, then a folder's, then any user's.
    pub(crate) async fn of(&self, root: &Root, by: Option<&Username>) -> Result<Arc<StorageState>, VfsError> {
        let state = self.cluster.state();
        if let Some(account) = state.account_by_root(root).filter(|_| !self.by_name.contains_key(&root.storage)) {
            let (named, all) = (by.and_then(|name| state.user(name)), || state.users_of_account(account.id));
            let mut writers = all().filter(|user| flotilla_model::rights::allow_changes(&user.permissions));
            let of_user = |user: &Arc<User>| self.user_storages.of_home(&state, user, root).transpose();
            let mut of_folders = state.folder_secrets(root, by);
            let found = if by.is_some() { named.and_then(of_user) } else { writers.find_map(of_user) }
                .or_else(|| of_folders.find_map(|secret| self.user_storages.sealed(secret, root).transpose()))
                .or_else(|| all().take_while(|_| by.is_none()).find_map(of_user));
            if let Some(found) = found {
                return found;
            }
        }
        self.usable(&root.storage).await
    }

    /// Like [`Self::of`], for a session that has the root open. That session waits for a stalled file system.
    pub(crate) async fn of_open_root(&self, root: &Root, by: &Username) -> Result<Arc<StorageState>, VfsError> {
        let refused = match self.of(root, Some(by)).await {
            Ok(state) => return Ok(state),
            Err(refused) => refused,
        };

        match self.by_name.get(&root.storage).map(ArcSwap::load_full) {
            Some(state) if state.check().is_ok() => Ok(state),
            _ => Err(refused),
        }
    }

    /// Returns the storage of a virtual folder. An own store is opened only with the folder's credentials.
    pub(crate) async fn of_folder(&self, target: &MountTarget) -> Result<Arc<StorageState>, VfsError> {
        match target.secret.as_ref().and_then(|secret| self.user_storages.sealed(secret, &target.root).transpose()) {
            Some(found) => found,
            None => self.usable(&target.root.storage).await,
        }
    }

    /// Opens the storage that `secret` describes. Without a secret, returns the configured storage `name`.
    pub(crate) async fn sealed_or_configured(
        &self,
        secret: Option<&SealedSecret>,
        name: &StorageName,
    ) -> Result<Arc<StorageState>, VfsError> {
        let Some((factory, secret)) = self.user_storages.factory.as_ref().zip(secret) else {
            return self.usable(name).await;
        };
        Ok(StorageState::new(factory.open(secret)?, name.clone(), None))
    }

    /// Returns a configured storage, after verifying that it belongs to this cluster.
    pub(crate) async fn usable(&self, name: &StorageName) -> Result<Arc<StorageState>, VfsError> {
        let missing = || VfsError::StorageRefused(format!("{name} is not configured on this node"));
        let refused = |why: &str| VfsError::StorageRefused(format!("{name}: {why}"));
        let state = self.refresh(self.by_name.get(name).ok_or_else(missing)?).await;
        let state = state.ok_or_else(|| refused("this node has too many open files to read its marker"))?;
        match state.why_refused() {
            None => Ok(state),
            Some(why) => Err(refused(&why)),
        }
    }

    /// Checks all storages periodically, and never returns. The checks run concurrently, so a hung storage does not
    /// delay the others.
    pub async fn watch(self: Arc<Self>) {
        let each = self.by_name.values().map(|state| self.watch_one(state));
        let uploads = self.by_name.values().map(uploads::watch);
        tokio::join!(
            futures::future::join_all(each),
            futures::future::join_all(uploads),
            self.user_storages.forget_unused()
        );
    }

    async fn watch_one(&self, place: &ArcSwap<StorageState>) {
        let mut was_blind = false;
        loop {
            let is_blind = self.refresh(place).await.is_none();
            if is_blind && !was_blind {
                let storage = &place.load().name;
                tracing::warn!(sender = "storage", %storage, "too many open files to read the marker: raise LimitNOFILE");
            }
            was_blind = is_blind;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Checks a storage and returns its state. Reopens it first if it could not be opened or is no longer at its path.
    ///
    /// Returns `None` if no file descriptor was free for the check. The previous result then stays in effect.
    async fn refresh(&self, place: &ArcSwap<StorageState>) -> Option<Arc<StorageState>> {
        let mut state = place.load_full();
        if let Some(storage) = state.storage.reopen() {
            let refused = state.why_refused();
            let next = StorageState::new(storage, state.name.clone(), refused);
            // A concurrent check may already have reopened it.
            if Arc::ptr_eq(&place.compare_and_swap(&state, Arc::clone(&next)), &state) {
                state.refused.store(Arc::new(Some(Refusal::for_all(REMOUNTED.to_owned()))));
            }
            state = place.load_full();
        }
        match self.check_until_adopted(&state).await {
            Ok(MarkerCheck::NoDescriptors) => return None,
            Ok(MarkerCheck::NoAnswer(why)) => {
                let is_stall = state.check().is_ok();
                state.note(Some(Refusal { why, is_stall }));
            }
            found => state.note(found.err().map(Refusal::for_all)),
        }
        Some(state)
    }

    async fn check_until_adopted(&self, state: &StorageState) -> Result<MarkerCheck, String> {
        // Adoption takes several rounds to read, propose, write and confirm the marker.
        for _ in 0..4 {
            let looked = tokio::time::timeout(CHECK_TIMEOUT, self.check_marker(state));
            match looked.await.unwrap_or_else(|_| Ok(MarkerCheck::NoAnswer("it does not answer".into())))? {
                MarkerCheck::Again => {}
                last => return Ok(last),
            }
        }
        Err("its adoption by the cluster is not complete yet".into())
    }

    async fn check_marker(&self, state: &StorageState) -> Result<MarkerCheck, String> {
        let was_written = self.cluster.state().storage(&state.name).is_some_and(|row| row.marker_written);
        let marker = match state.storage.read_marker().await {
            Ok(marker) => marker,
            Err(error) if error.lacks_descriptors() => return Ok(MarkerCheck::NoDescriptors),
            Err(VfsError::StorageRefused(why)) => return Err(why),
            Err(VfsError::Io(error)) => {
                return Ok(MarkerCheck::NoAnswer(format!("its marker cannot be read: {error}")));
            }
            Err(error) => return Err(format!("its marker cannot be read: {error}")),
        };
        let cluster = self.cluster.state();
        let Some(settings) = cluster.settings() else { return Err("the cluster has no identity yet".into()) };
        let own_id = settings.cluster_id.as_str();
        let row = cluster.storage(&state.name);
        match (marker, row) {
            (Some(marker), _) if marker.cluster_id != own_id => {
                Err(format!("its marker names another cluster, {}", marker.cluster_id))
            }
            (Some(marker), _) if marker.storage_id.contains(Marker::ENCRYPTED) => {
                Err("its files are encrypted: give this node the storage's passphrase_file".into())
            }
            (Some(marker), Some(row)) if marker.storage_id != row.storage_id => Err(format!(
                "its marker names another storage, {}: are the folders of the nodes shared?",
                marker.storage_id
            )),
            (Some(_), Some(row)) if row.marker_written => self.log_copy(state).await.map(|()| MarkerCheck::Usable),
            (Some(marker), Some(_)) => self.report_marker_written(state, marker).await,
            (Some(_), None) => Err("its marker names a storage that this cluster does not know".into()),
            // The marker was written during our read.
            (None, Some(row)) if row.marker_written && !was_written => Ok(MarkerCheck::Again),
            // A lost marker is rewritten only in an object store that this process has already verified. A new process
            // may have a wrong bucket or passphrase.
            (None, Some(row))
                if row.marker_written && (state.storage.is_mounted() || !state.was_usable.load(Ordering::Relaxed)) =>
            {
                Err(format!(
                    "its marker is missing: is the share mounted, and is it the same folder as on the other nodes? \
                 If a job has removed the marker, run `flotilla cluster restore-marker {}`",
                    state.name
                ))
            }
            (None, row)
                if !row.is_some_and(|row| row.marker_written)
                    && cluster.expects_files_in(&state.name)
                    && !restore::has_counted_file(&cluster, &state.name, &*state.storage).await? =>
            {
                Err(format!(
                    "the backup counts files in it, but none is found: is the share mounted? To begin with an empty \
                     storage, run `flotilla cluster restore-marker {} --force`",
                    state.name
                ))
            }
            (None, Some(row)) if row.marker_written || row.marker_by == self.cluster.node() => {
                let marker = Marker { storage_id: row.storage_id.clone(), cluster_id: own_id.to_owned() };
                self.write(state, marker).await
            }
            (None, Some(row)) => self.adopt(state, row.storage_id.clone()).await,
            (None, None) => self.adopt(state, fresh_id()).await,
        }
    }

    async fn adopt(&self, state: &StorageState, storage_id: String) -> Result<MarkerCheck, String> {
        let command = AdoptStorage { name: state.name.clone(), storage_id, node: self.cluster.node() };
        self.submit(Command::AdoptStorage(command)).await
    }

    async fn write(&self, state: &StorageState, marker: Marker) -> Result<MarkerCheck, String> {
        match state.storage.write_marker(&marker).await {
            Ok(()) | Err(VfsError::Exists) => self.report_marker_written(state, marker).await,
            Err(error) => Err(format!("its marker cannot be written: {error}")),
        }
    }

    async fn report_marker_written(&self, state: &StorageState, marker: Marker) -> Result<MarkerCheck, String> {
        let command = MarkerWritten { name: state.name.clone(), storage_id: marker.storage_id };
        self.submit(Command::MarkerWritten(command)).await
    }

    async fn submit(&self, command: Command) -> Result<MarkerCheck, String> {
        let submitted = self.cluster.submit(CommandId::Unnumbered, "storage", command, SUBMIT_DEADLINE).await;
        match submitted.map_err(|error| error.to_string())?.reply {
            Ok(_) => Ok(MarkerCheck::Again),
            Err(refusal) => Err(format!("the cluster has not recorded it: {refusal}")),
        }
    }
}

enum MarkerCheck {
    Usable,
    /// One step of registering the storage with the cluster is done, so the check must be repeated.
    Again,
    /// No file descriptor was free to read the marker file that identifies the storage.
    NoDescriptors,
    /// The read has timed out or failed, which says nothing about whose storage it is.
    NoAnswer(String),
}

/// Returns a random UUID as text.
fn fresh_id() -> String {
    let hex = format!("{:032x}", flotilla_cluster::new_request_id().0);
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}
