//! An admitted session, with its connection, account, root and open files.

mod change;
mod channel;
mod command_log;
mod end;
mod kept;
mod lifecycle;
mod log;
mod notes;
mod room;
mod series;
mod tell;
mod uploads;
mod work;

use std::collections::HashMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, Weak};

use flotilla_cluster::Lease;
use flotilla_model::{AccountId, LogIndex, SessionId, User, Username};
use flotilla_vfs::{GuardRef, Owner, Root};
use tokio::sync::Semaphore;
use tokio::time::Instant;

pub(crate) use change::{Change, ReadOnly};
pub use channel::ChannelRefused;
pub(crate) use kept::Resume;
pub(crate) use lifecycle::Lifecycle;
pub(crate) use log::named;
pub(crate) use notes::target_of;
pub(crate) use room::settle;
pub use tell::Via;
pub(crate) use work::Work;

use crate::connection::Connection;
use crate::file::Upload;
use crate::files::OpenFile;
use crate::ledger::{AccountHandle, Entering, Progress};
use crate::services::Services;
use crate::storages::StorageState;

/// A user's bandwidth limits in KB/s (1000 bytes). Zero means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bandwidth {
    pub upload: u64,
    pub download: u64,
}

/// The maximum number of captured files that a session measures in the background. Further ones are measured before the
/// reply.
const MEASURED_AT_ONCE: usize = 64;

/// One authenticated connection. Implements `Files`.
pub struct Session {
    me: Weak<Session>,
    pub(crate) services: Arc<Services>,
    connection: Arc<Connection>,
    lifecycle: Arc<Lifecycle>,
    lease: Arc<Lease>,
    id: SessionId,
    username: Username,
    incarnation: LogIndex,
    account_id: AccountId,
    home: flotilla_model::Root,
    /// `None` once the session has left its account.
    account: Mutex<Option<Arc<AccountHandle>>>,
    progress: Arc<Progress>,
    storage: Arc<StorageState>,
    pub(crate) root: ReadOnly<dyn Root>,
    guard: GuardRef,
    started: Instant,
    jobs: Arc<Semaphore>,
    handles: Arc<Semaphore>,
    measuring: Arc<Semaphore>,
    channels: channel::Channels,
    /// The open files, which are abandoned when the session ends.
    open_files: Mutex<HashMap<u64, Arc<dyn OpenFile>>>,
    /// The session's unpublished uploads, which are looked up by parent inode and name.
    uploads: Mutex<Vec<Arc<Upload>>>,
    series: Mutex<series::Series>,
    shown: kept::Shown,
    /// Each CLOSE of an upload holds a read lock, so that the session's end can wait for them.
    pub(crate) publishing: tokio::sync::RwLock<()>,
    next_handle: AtomicU64,
    bytes_uploaded: AtomicU64,
    bytes_downloaded: AtomicU64,
}

impl Session {
    /// Opens the root, enters the account and creates the session. The slot must already be taken. The text of an error
    /// goes to the client.
    pub(crate) async fn enter(
        services: &Arc<Services>,
        connection: &Arc<Connection>,
        lifecycle: &Arc<Lifecycle>,
        lease: Arc<Lease>,
        id: SessionId,
        user: &User,
    ) -> Result<Arc<Session>, String> {
        let gate = connection.gate();
        gate.set_lease(Arc::clone(&lease));
        // Use the account from the open. If the home has changed since, the session is cut anyway.
        let account_id = services.cluster.state().session(id).map_or(user.account, |row| row.account);
        let storage =
            services.storages.of(&user.home, Some(&user.username)).await.map_err(|error| error.to_string())?;
        let own = |id: u32| (id != 0).then_some(id);
        let owner = Owner { uid: own(user.uid), gid: own(user.gid) };
        let root = storage.storage.open_root_as(user.home.path(), account_id.0, owner).await;
        let root = root.map_err(|error| format!("home folder cannot be opened: {error}"))?;
        let checked = services.storages.own.check_passphrase(&user.username, &storage.storage, &*root).await;
        checked.map_err(|error| format!("the files of the home cannot be read: {error}"))?;
        let progress = Progress::new(services.config.jobs_per_session, Some(Arc::clone(gate)));
        let entering = Entering {
            session: id,
            account: account_id,
            username: user.username.clone(),
            incarnation: user.incarnation,
            progress: Arc::clone(&progress),
        };
        let account = services.ledger.enter(entering, Arc::clone(&lease)).await.map_err(|error| error.to_string())?;
        gate.check().map_err(|reason| reason.to_string())?;
        let session = Arc::new_cyclic(|me| Session {
            me: me.clone(),
            services: Arc::clone(services),
            connection: Arc::clone(connection),
            lifecycle: Arc::clone(lifecycle),
            lease,
            id,
            username: user.username.clone(),
            incarnation: user.incarnation,
            account_id,
            home: user.home.clone(),
            account: Mutex::new(Some(Arc::new(account))),
            progress,
            storage,
            root: ReadOnly::new(root),
            guard: Arc::clone(gate) as GuardRef,
            started: Instant::now(),
            jobs: Arc::new(Semaphore::new(services.config.jobs_per_session)),
            handles: Arc::new(Semaphore::new(services.config.handles_per_session)),
            measuring: Arc::new(Semaphore::new(MEASURED_AT_ONCE)),
            channels: channel::Channels::default(),
            open_files: Mutex::default(),
            uploads: Mutex::default(),
            series: Mutex::default(),
            shown: kept::Shown::default(),
            publishing: Default::default(),
            next_handle: AtomicU64::new(0),
            bytes_uploaded: AtomicU64::new(0),
            bytes_downloaded: AtomicU64::new(0),
        });
        lifecycle.hold(Arc::clone(&session));
        metrics::gauge!("flotilla_sessions").increment(1.0);
        Ok(session)
    }

    pub fn id(&self) -> SessionId {
        self.id
    }
    pub fn username(&self) -> &Username {
        &self.username
    }
    pub fn connection(&self) -> &Arc<Connection> {
        &self.connection
    }

    /// Returns the user's current bandwidth limits.
    pub fn bandwidth(&self) -> Bandwidth {
        self.user().map_or(Bandwidth::default(), |user| Bandwidth {
            upload: user.upload_bandwidth,
            download: user.download_bandwidth,
        })
    }

    pub(crate) fn arc(&self) -> Arc<Session> {
        self.me.upgrade().expect("whoever calls a method holds the session")
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.lease.epoch().0
    }

    pub(crate) fn account_id(&self) -> AccountId {
        self.account_id
    }
}
