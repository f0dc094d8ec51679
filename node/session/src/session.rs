//! An admitted session, with its connection, mounts and open files.
//!
//! Each of the folders `verb`, `upload`, `file`, `reporting`, `resume` and `mount` may call only the later ones in this
//! list. The other modules here stand outside that order.

pub(crate) mod bandwidth;
mod channel;
mod channel_id;
mod end;
pub(crate) mod file;
mod host_keys;
mod lifecycle;
mod log;
mod meters;
pub(crate) mod mount;
pub(crate) mod recent;
pub(crate) mod refusals;
pub(crate) mod reporting;
mod request_source;
mod resume;
pub(crate) mod services;
pub(crate) mod slot;
pub(crate) mod start_folder;
pub(crate) mod transfer_quota;
pub(crate) mod upload;
pub(crate) mod verb;
mod work;

use std::collections::HashMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};

use flotilla_cluster::Lease;
use flotilla_model::{LogIndex, SessionId, User, Username};
use flotilla_vfs::GuardRef;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

pub use channel::ChannelRefused;
pub use channel_id::ChannelId;
pub(crate) use lifecycle::Lifecycle;
pub(crate) use log::credited_inode;
pub use request_source::RequestSource;
pub(crate) use work::Work;

use crate::connection::Connection;
use crate::files::OpenFile;
use crate::ledger::{EnterRequest, Progress};
use crate::session::mount::{Folders, MountState, open_home_root};
use crate::session::services::Services;

/// The maximum number of removed files whose quota a session frees in the background. Beyond that, the client's reply
/// waits for this work.
const MAX_BACKGROUND_MEASUREMENTS: usize = 64;

/// One authenticated connection. Implements `Files`.
pub struct Session {
    me: Weak<Session>,
    pub(crate) services: Arc<Services>,
    pub(crate) connection: Arc<Connection>,
    lifecycle: Arc<Lifecycle>,
    pub(crate) lease: Arc<Lease>,
    pub(crate) id: SessionId,
    pub(crate) username: Username,
    pub(crate) incarnation: LogIndex,
    pub(crate) home: Arc<MountState>,
    pub(crate) folders: Folders,
    pub(crate) start_folder: crate::VPath,
    pub(crate) meter: Arc<meters::UserMeter>,
    /// Whether the user had a transfer quota at the login. A new one ends the session.
    pub(crate) has_transfer_quota: bool,
    /// Whether the session copies and moves files for automations. The user's permissions then do not bind it.
    pub(crate) is_automation: bool,
    pub(crate) progress: Arc<Progress>,
    guard: GuardRef,
    started: Instant,
    jobs: Arc<Semaphore>,
    handles: Arc<Semaphore>,
    pub(crate) measuring: Arc<Semaphore>,
    channels: channel::Channels,
    /// The open files, which are abandoned when the session ends.
    open_files: Mutex<HashMap<u64, Arc<dyn OpenFile>>>,
    /// A lock that each CLOSE of an upload holds for reading. An ending session takes it for writing, to wait for those
    /// CLOSEs.
    pub(crate) publishing: tokio::sync::RwLock<()>,
    /// A lock that each removal of an ended note holds for reading. Apply refuses those of a closed session.
    forgetting: Arc<tokio::sync::RwLock<()>>,
    next_handle: AtomicU64,
    /// The position in the journal of the session's last file event.
    last_event: AtomicU64,
    bytes_uploaded: AtomicU64,
    bytes_downloaded: AtomicU64,
    /// The downloaded bytes that still wait for the socket. A slow client may request minutes' worth ahead.
    bytes_unsent: AtomicU64,
}

impl Session {
    /// Opens the user's home and quota account, and creates the session. Its `OpenSession` must already be applied. The
    /// text of an error goes to the client.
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

        let progress = Progress::new(services.config.jobs_per_session, Some(Arc::clone(gate)));
        let entering = EnterRequest {
            session: id,
            account: account_id,
            username: user.username.clone(),
            incarnation: user.incarnation,
            progress: Arc::clone(&progress),
        };
        let (storage, root) = open_home_root(services, user, account_id).await?;
        let handle = services.ledger.enter(entering, Arc::clone(&lease)).await.map_err(|error| error.to_string())?;
        let home = Arc::new(MountState::new(user.home.clone(), account_id, Some(handle), storage, root));
        gate.check().map_err(|reason| reason.to_string())?;
        let start_folder =
            crate::VPath::parse(user.rules.start_directory.as_bytes()).map_err(|error| error.to_string())?;
        let session = Arc::new_cyclic(|me| Session {
            me: me.clone(),
            services: Arc::clone(services),
            connection: Arc::clone(connection),
            lifecycle: Arc::clone(lifecycle),
            lease,
            id,
            username: user.username.clone(),
            incarnation: user.incarnation,
            home,
            folders: Folders::default(),
            start_folder,
            meter: services.meters.of(user, id.epoch),
            has_transfer_quota: user.rules.transfer_quota.is_limited(),
            is_automation: RequestSource::current() == RequestSource::Automation,
            progress,
            guard: Arc::clone(gate) as GuardRef,
            started: Instant::now(),
            jobs: Arc::new(Semaphore::new(services.config.jobs_per_session)),
            handles: Arc::new(Semaphore::new(services.config.handles_per_session)),
            measuring: Arc::new(Semaphore::new(MAX_BACKGROUND_MEASUREMENTS)),
            channels: channel::Channels::default(),
            open_files: Mutex::default(),

            publishing: Default::default(),
            forgetting: Arc::default(),
            next_handle: AtomicU64::new(0),
            last_event: AtomicU64::new(0),
            bytes_uploaded: AtomicU64::new(0),
            bytes_downloaded: AtomicU64::new(0),
            bytes_unsent: AtomicU64::new(0),
        });
        lifecycle.hold(Arc::clone(&session));
        metrics::gauge!("flotilla_sessions").increment(1.0);
        session.prepare_start_folder().await;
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

    pub(crate) fn arc(&self) -> Arc<Session> {
        self.me.upgrade().expect("whoever calls a method holds the session")
    }

    pub(crate) fn is_http(&self) -> bool {
        self.connection.protocol() == crate::Protocol::Http
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.lease.epoch().0
    }
}
