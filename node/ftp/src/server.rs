//! The FTP server, which binds its ports, admits control connections and runs until it is drained.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use flotilla_cluster::Cluster;
use flotilla_net::penalties::Offence;
use flotilla_net::{Admission, Arrival, OpenConnection, Refusal, Shutdown, accept, listener};
use flotilla_session::{Connection, Core, EndReason, Protocol};
use futures::future::BoxFuture;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use crate::config::{Config, Listen, TlsMode};
use crate::control;
use crate::passive::{DataPorts, Passive};
use crate::shared::ServerState;
use crate::tls::Tls;

/// The errors that prevent the FTP server from starting.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("no address to listen on")]
    NoListener,
    #[error("cannot listen on {address} ({setting}): {error}")]
    Bind { address: SocketAddr, setting: &'static str, error: io::Error },
    #[error(
        "cannot listen on {address} ({setting}): the port is in use. If no other program listens on it, Linux gave it \
         to an outgoing connection: add these ports to the sysctl net.ipv4.ip_local_reserved_ports, or choose ports \
         outside net.ipv4.ip_local_port_range"
    )]
    DataPortInUse { address: SocketAddr, setting: &'static str },
}

/// An FTP server that has bound its ports, but does not accept connections until [`FtpServer::run`] is called.
pub struct FtpServer {
    shared: Arc<ServerState>,
    listeners: Vec<TcpListener>,
    data_ports: DataPorts,
    shutdown: Shutdown,
}

impl FtpServer {
    /// Binds the listeners and the data ports, and adds the data ports to the node's report. Needs a tokio runtime.
    pub fn bind(
        config: Config,
        admission: Arc<Admission>,
        core: Arc<Core>,
        cluster: Arc<dyn Cluster>,
    ) -> Result<Self, Error> {
        if config.listen.is_empty() {
            return Err(Error::NoListener);
        }
        let bound = config.listen.iter().map(|listen| bind(listen.address));
        let listeners = bound.map(|bound| bound.map(|(listener, _)| listener)).collect::<Result<_, _>>()?;
        let shutdown = Shutdown::default();
        let passive = Arc::new(Passive::new(&config, Arc::clone(&admission)));
        let data_ports = DataPorts::bind(&config, Arc::clone(&passive), cluster, shutdown.clone())?;
        core.set_ftp_ports(data_ports.announced());
        let tls = config.certificate.clone().map(Tls::new);
        let Shutdown { drain, stop, .. } = shutdown.clone();
        let shared = Arc::new(ServerState { config, core, admission, passive, tls, drain, stop });
        Ok(FtpServer { shared, listeners, data_ports, shutdown })
    }

    /// Serves until `drain` is cancelled, and returns when all connections have ended, relayed ones included. They get
    /// `config.drain` to finish, and the data ports stay open meanwhile.
    ///
    /// The future is boxed, so that it is compiled here and not in the program's crate.
    pub fn run(self, drain: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(self.serve(drain))
    }

    async fn serve(self, drain: CancellationToken) {
        let data_loops = self.data_ports.start();
        let mut loops = JoinSet::new();
        for (listener, listen) in self.listeners.into_iter().zip(self.shared.config.listen.clone()) {
            let (shared, tasks) = (Arc::clone(&self.shared), self.shutdown.tasks.clone());
            let enter = move |tcp, peer| match shared.admission.enter(Protocol::Ftp, peer) {
                Ok(open) => _ = tasks.spawn(admit(Arc::clone(&shared), listen.clone(), tcp, open)),
                Err(refusal) => turn_away(&listen, &tcp, &refusal),
            };
            loops.spawn(accept::run(Protocol::Ftp, listener, drain.clone(), enter));
        }
        accept::join(loops, "ftp_accept").await;
        self.shutdown.run(self.shared.config.drain).await;
        accept::join(data_loops, "ftp_accept").await;
    }
}

/// Binds an address of `ftp.listen`, and returns the listener with its actual address.
fn bind(address: SocketAddr) -> Result<(TcpListener, SocketAddr), Error> {
    let bound = listener::bind(address).and_then(|listener| listener.local_addr().map(|actual| (listener, actual)));
    bound.map_err(|error| Error::Bind { address, setting: "ftp.listen", error })
}

/// Serves a control connection if its client is admitted, and penalizes a client that fails to log in.
async fn admit(shared: Arc<ServerState>, listen: Listen, mut tcp: TcpStream, mut open: OpenConnection) {
    let arrival = match shared.stop.run_until_cancelled(open.admit(&mut tcp, listen.proxy_protocol)).await {
        Some(Ok(arrival)) => arrival,
        Some(Err(refusal)) => return turn_away(&listen, &tcp, &refusal),
        None => return,
    };
    let (span, connection) = (arrival.span(), Arc::clone(&arrival.connection));
    let offence = serve(&shared, listen, tcp, arrival, &open).instrument(span.clone()).await;
    let _in_span = span.enter();
    if !has_logged_in(&connection) {
        shared.admission.record_closed(Protocol::Ftp, connection.remote(), connection.client(), &"no login", None);
    }
    open.penalise(offence, &shared.drain);
    shared.core.left_without_login(&connection);
}

/// Runs the protocol in a task of its own, which contains a panic. Cuts the connection when a drain times out, or
/// when its login is too slow for a crowded node.
async fn serve(
    shared: &Arc<ServerState>,
    listen: Listen,
    tcp: TcpStream,
    arrival: Arrival,
    open: &OpenConnection,
) -> Option<Offence> {
    let Arrival { connection, first, permit, login_deadline } = arrival;
    let (state, gate) = (Arc::clone(shared), Arc::clone(connection.gate()));
    let served = async move { control::serve(&state, &listen, tcp, first, &connection, permit, login_deadline).await };
    let mut task = tokio::spawn(served.in_current_span());
    let crowded_out = async {
        open.crowded_out().await;
        gate.lease().is_none()
    };
    let ended = tokio::select! {
        ended = &mut task => ended,
        true = crowded_out => {
            gate.cut(EndReason::Other("the login took too long for a crowded node".into()));
            task.await.map(|_| Some(Offence::Crowded))
        }
        () = shared.stop.cancelled() => {
            gate.cut(EndReason::Drained);
            task.await
        }
    };
    ended.unwrap_or_else(|error| {
        gate.cut(EndReason::Other("connection closed".into()));
        error.is_panic().then(|| {
            metrics::counter!("flotilla_panics_total", "in" => "ftp_session").increment(1);
            tracing::error!(sender = "ftp", "a session panicked and was ended");
            Offence::Crashed
        })
    })
}

/// Returns whether the connection has had a session. Only a successful login gives its gate a lease.
fn has_logged_in(connection: &Connection) -> bool {
    connection.gate().lease().is_some()
}

/// Sends 421 to a client that is banned or over a limit, without waiting. A client of implicit TLS could not read it.
fn turn_away(listen: &Listen, tcp: &TcpStream, refusal: &Refusal) {
    if listen.tls != TlsMode::Implicit && matches!(refusal, Refusal::Dropped(_) | Refusal::Full) {
        // Tokio's `try_write` would fail, because it does not know yet that a new socket is writable.
        let _ = SockRef::from(tcp).send(format!("421 {refusal}\r\n").as_bytes());
    }
}
