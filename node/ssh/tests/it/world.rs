//! The test fixture: an SSH server on a loopback port, with a one-node cluster and a temporary storage folder.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_cluster::{Cluster, LocalCluster};
use flotilla_model::command::*;
use flotilla_model::event::EventKind;
use flotilla_model::{UserPatch, UserSpec};
use flotilla_session::{Core, CoreConfig};
use flotilla_ssh::*;
use flotilla_vfs::{LocalOptions, LocalStorage};
use tokio_util::sync::CancellationToken;

pub use crate::support::*;

pub const USER: &str = "demo";

pub struct World {
    pub cluster: Arc<LocalCluster>,
    pub handle: Handle,
    pub drain: CancellationToken,
    pub running: tokio::task::JoinHandle<()>,
    pub keys: HostKeys,
    folder: tempfile::TempDir,
}

impl Drop for World {
    fn drop(&mut self) {
        self.running.abort();
    }
}

pub fn config(keys: &HostKeys) -> Config {
    Config {
        listen: vec![Listen { address: ([127, 0, 0, 1], 0).into(), proxy_protocol: ProxyProtocol::Off }],
        trusted_proxies: Vec::new(),
        host_keys: keys.clone(),
        algorithms: Algorithms::Default.into(),
        identification: "Flotilla".into(),
        login_banner: String::new(),
        limits: Limits::default(),
        engine: flotilla_sftp::Config::default(),
    }
}

impl World {
    /// Starts a node with the user `demo`.
    pub async fn build() -> World {
        Self::with(|_| {}).await
    }

    pub async fn with(change: impl FnOnce(&mut Config)) -> World {
        Self::behind(|cluster| cluster, change).await
    }

    /// Starts a node whose calls to the cluster go through the wrapper that `between` builds, so that a test can
    /// intercept them. `change` adjusts the configuration.
    pub async fn behind<C: Cluster>(
        between: impl FnOnce(Arc<LocalCluster>) -> Arc<C>,
        change: impl FnOnce(&mut Config),
    ) -> World {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("files")).unwrap();
        let cluster = LocalCluster::start();
        cluster.keep_renewed();
        let storage = LocalStorage::open("files", folder.path().join("files"), LocalOptions::default()).await.unwrap();
        let port = between(Arc::clone(&cluster)) as Arc<dyn Cluster>;
        let core = Core::new(CoreConfig::default(), Arc::clone(&port), vec![storage]);
        let keys = generate_host_keys().unwrap();
        let mut config = config(&keys);
        change(&mut config);
        let server = SshServer::bind(config, core, port).unwrap();
        let (handle, drain) = (server.handle(), CancellationToken::new());
        let running = tokio::spawn(server.run(drain.clone()));
        let world = World { cluster, handle, drain, running, keys, folder };
        world.create(USER, |_| {});
        world
    }

    pub fn create(&self, user: &str, change: impl FnOnce(&mut UserSpec)) {
        let mut spec = spec(user);
        change(&mut spec);
        self.cluster.apply(Command::CreateUser(CreateUser { username: name(user), spec })).reply.unwrap();
    }

    pub fn update(&self, patch: UserPatch) {
        let command = UpdateUser { username: name(USER), expected_revision: None, patch };
        self.cluster.apply(Command::UpdateUser(command)).reply.unwrap();
    }

    pub fn address(&self) -> SocketAddr {
        self.handle.addresses()[0]
    }

    /// Returns the path on disk of `below` in the test user's home folder.
    pub fn home(&self, below: &str) -> PathBuf {
        self.folder.path().join("files").join(USER).join(below)
    }

    /// Returns a path outside the storage, for a client's files.
    pub fn scratch(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Returns the number of the test user's open sessions in the replicated state.
    pub fn sessions(&self) -> usize {
        self.cluster.state().user_sessions(&name(USER)).count()
    }

    /// Returns why each session ended, in the log's order.
    pub fn close_reasons(&self) -> Vec<String> {
        let state = self.cluster.state();
        let closed = state.events_after(0).unwrap().filter_map(|event| match &event.fact {
            EventKind::SessionClosed { reason, .. } => Some(reason.clone()),
            _ => None,
        });
        closed.collect()
    }
}

/// Returns `bytes` bytes of test data in which no two blocks are equal.
pub fn content(bytes: usize) -> Vec<u8> {
    (0..bytes / 8 + 1)
        .flat_map(|word| (word as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes())
        .take(bytes)
        .collect()
}
