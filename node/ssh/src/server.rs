//! The SSH server, which binds its listeners and runs until it is drained.

use std::net::SocketAddr;
use std::sync::{Arc, RwLock};

use flotilla_cluster::Cluster;
use flotilla_net::listener::{self, ProxyProtocol};
use flotilla_net::{Admission, ReloadableConfig, Shutdown, accept};
use flotilla_session::{Core, Protocol};
use futures::future::BoxFuture;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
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

    /// Returns the limits and bans of new connections, for the node's other servers to share.
    pub fn admission(&self) -> Arc<Admission> {
        Arc::clone(&self.shared.admission)
    }

    /// Applies the settings to new connections. The idle timeout also applies to open ones.
    pub fn reload(&self, settings: ReloadableConfig) {
        self.shared.admission.reload(settings);
    }

    /// Uses these host keys for new connections.
    pub fn replace_host_keys(&self, keys: &HostKeys) {
        let mut russh = self.shared.russh.write().expect("no panic while the settings are locked");
        *russh = Arc::new(policy::russh_config(&self.shared.config, keys));
    }

    /// Returns the number of open connections of all protocols, logged in or not.
    pub fn connections(&self) -> usize {
        self.shared.admission.connections()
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
        let shared = Arc::new(ServerState {
            russh: RwLock::new(Arc::new(policy::russh_config(&config, &config.host_keys))),
            admission: Admission::new(config.admission(), Arc::clone(core.login_monitor()), Arc::clone(&cluster)),
            config,
            core,
            cluster,
            shutdown: Shutdown::default(),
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
    ///
    /// The future is boxed, so that it is compiled here and not in the program's crate.
    pub fn run(self, drain: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(self.serve(drain))
    }

    async fn serve(self, drain: CancellationToken) {
        let mut loops = JoinSet::new();
        for (listener, proxy) in self.listeners {
            let shared = Arc::clone(&self.shared);
            let serve = move |tcp, peer| connection::spawn(&shared, tcp, peer, proxy);
            loops.spawn(accept::run(Protocol::Ssh, listener, drain.clone(), serve));
        }
        tokio::select! {
            () = accept::join(loops, "ssh_accept") => {}
            () = self.shared.admission.share_bans() => {}
        }
        self.shared.shutdown.run(self.shared.config.limits.drain).await;
    }
}
