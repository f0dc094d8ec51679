//! The SSH server, which binds its listeners and runs until it is drained.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, RwLock};

use arc_swap::ArcSwap;
use flotilla_cluster::Cluster;
use flotilla_net::accept;
use flotilla_net::listener::{self, ProxyProtocol};
use flotilla_net::penalties::Penalties;
use flotilla_net::startups::Startups;
use flotilla_session::Core;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::{Config, ReloadableConfig};
use crate::connection;
use crate::error::Error;
use crate::host_keys::HostKeys;
use crate::policy;
use crate::shared::ServerState;

/// An SSH server that has bound its listeners, but does not accept connections until [`SshServer::run`] is called.
pub struct SshServer {
    shared: Arc<ServerState>,
    listeners: Vec<(TcpListener, ProxyProtocol)>,
    addresses: Vec<SocketAddr>,
}

/// A handle to inspect and reconfigure a running SSH server.
#[derive(Clone)]
pub struct Handle {
    shared: Arc<ServerState>,
    addresses: Vec<SocketAddr>,
}

impl Handle {
    /// Returns the bound addresses, in the order of the configuration.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Applies the settings to new connections. The idle timeout also applies to open ones.
    pub fn reload(&self, settings: ReloadableConfig) {
        self.shared.reloadable.store(Arc::new(settings));
    }

    /// Uses these host keys for new connections.
    pub fn replace_host_keys(&self, keys: &HostKeys) {
        let mut russh = self.shared.russh.write().expect("no panic while the settings are locked");
        *russh = Arc::new(policy::russh_config(&self.shared.config, keys));
    }

    /// Returns the number of open connections, logged in or not.
    pub fn connections(&self) -> usize {
        self.shared.open.load(Ordering::Acquire)
    }
}

impl SshServer {
    /// Binds all listeners. Needs a tokio runtime.
    pub fn bind(config: Config, core: Arc<Core>, cluster: Arc<dyn Cluster>) -> Result<Self, Error> {
        if config.listen.is_empty() {
            return Err(Error::NoListener);
        }
        let mut listeners = Vec::new();
        let mut addresses = Vec::new();
        for listen in &config.listen {
            let failed = |source| Error::Bind { address: listen.address, source };
            let listener = listener::bind(listen.address).map_err(failed)?;
            addresses.push(listener.local_addr().map_err(failed)?);
            listeners.push((listener, listen.proxy_protocol));
        }
        let penalties = Penalties::new(config.limits.penalties.clone());
        core.login_monitor().add_ban_list(Arc::clone(&penalties) as _);
        let shared = Arc::new(ServerState {
            russh: RwLock::new(Arc::new(policy::russh_config(&config, &config.host_keys))),
            startups: Startups::new(&config.limits.startups()),
            reloadable: ArcSwap::from_pointee(ReloadableConfig::of(config.trusted_proxies.clone(), &config.limits)),
            penalties,
            config,
            core,
            cluster,
            open: AtomicUsize::new(0),
            tasks: TaskTracker::new(),
            drain: CancellationToken::new(),
            stop: CancellationToken::new(),
        });
        Ok(SshServer { shared, listeners, addresses })
    }

    /// Replaces russh's configuration. It must be called before [`Self::handle`].
    #[cfg(test)]
    pub(crate) fn set_russh(&mut self, config: russh::server::Config) {
        let shared = Arc::get_mut(&mut self.shared).expect("nothing else shares it yet");
        shared.russh = RwLock::new(Arc::new(config));
    }

    pub fn handle(&self) -> Handle {
        Handle { shared: Arc::clone(&self.shared), addresses: self.addresses.clone() }
    }

    /// Serves until `drain` is cancelled, and returns when all connections have ended.
    ///
    /// On cancellation, the server stops accepting and closes the connections that have no running transfer. Running
    /// transfers get `limits.drain` to finish, and their connections are then closed by force.
    pub async fn run(self, drain: CancellationToken) {
        let mut loops = JoinSet::new();
        for (listener, proxy) in self.listeners {
            let shared = Arc::clone(&self.shared);
            let serve = move |tcp, peer| connection::spawn(&shared, tcp, peer, proxy);
            loops.spawn(accept::run(listener, drain.clone(), serve));
        }
        while let Some(ended) = loops.join_next().await {
            if ended.is_err() {
                tracing::error!("an accept loop panicked");
                metrics::counter!("flotilla_panics_total", "in" => "ssh_accept").increment(1);
            }
        }
        let shared = self.shared;
        shared.drain.cancel();
        shared.tasks.close();
        if tokio::time::timeout(shared.config.limits.drain, shared.tasks.wait()).await.is_err() {
            tracing::info!(
                connections = shared.open.load(Ordering::Acquire),
                "drain time is over, cutting what is left"
            );
            shared.stop.cancel();
            shared.tasks.wait().await;
        }
    }
}
