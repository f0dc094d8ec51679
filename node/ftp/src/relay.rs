//! Relays a data connection to the node that owns its port, where the balancer does not route by port.
//!
//! The node finds the owner (`blocks`) and connects to its relay port. The owner sends a nonce, and gets a signed
//! `header` that names the client. The client's bytes then pass unchanged (`pipe`), so TLS ends at the owner.

mod blocks;
mod header;
mod pipe;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hmac;
use flotilla_net::listener::set_socket_options;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::config::RelayConfig;
use crate::passive::{Client, Incoming, Refused};
pub(crate) use blocks::Blocks;
use header::Nonce;

/// The maximum number of connections that a node relays at a time.
const MAX_RELAYED: usize = 2048;
/// The maximum number of connections to the relay port whose header is being read.
const MAX_HANDSHAKES: usize = 512;
/// The time allowed for connecting and for the header.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

/// Both ends of the relay protocol.
pub(crate) struct Relay {
    config: RelayConfig,
    blocks: Arc<Blocks>,
    relayed: Semaphore,
    handshakes: Semaphore,
}

impl Relay {
    pub(crate) fn new(config: RelayConfig, blocks: Arc<Blocks>) -> Self {
        Relay { config, blocks, relayed: Semaphore::new(MAX_RELAYED), handshakes: Semaphore::new(MAX_HANDSHAKES) }
    }

    /// Relays a connection to the owner of `port`, and returns when it has ended.
    pub(crate) async fn forward(&self, client: Client, port: u16, incoming: Incoming) -> Result<(), Refused> {
        let address = self.blocks.relay_address(port).await.ok_or("no_owner")?;
        let _permit = self.relayed.try_acquire().map_err(|_| "busy")?;
        let owner = handshake(self.connect(&address, client, port)).await.ok_or("owner_unreachable")?;
        metrics::counter!("flotilla_ftp_relayed_total").increment(1);
        if let Err(error) = pipe::run(incoming, owner).await {
            tracing::debug!(sender = "ftp", %error, address, "a relayed connection was reset");
        }
        Ok(())
    }

    async fn connect(&self, address: &str, client: Client, port: u16) -> io::Result<Incoming> {
        let mut owner = Incoming::new(TcpStream::connect(address).await?)?;
        set_socket_options(&owner.tcp);
        let mut nonce = Nonce::default();
        owner.tcp.read_exact(&mut nonce).await?;
        let header = header::sign(&self.key()?, &nonce, client, port);
        owner.tcp.write_all(&header).await?;
        Ok(owner)
    }

    /// Authenticates a connection to the relay port. Returns the client, and the passive port that it connected to.
    pub(crate) async fn receive(&self, tcp: &mut TcpStream) -> Result<(Client, u16), Refused> {
        let _permit = self.handshakes.try_acquire().map_err(|_| "busy")?;
        handshake(self.challenge(tcp)).await.ok_or("relay_header")
    }

    async fn challenge(&self, tcp: &mut TcpStream) -> io::Result<(Client, u16)> {
        let nonce: Nonce = rand::random();
        tcp.write_all(&nonce).await?;
        let mut header = [0; header::LENGTH];
        tcp.read_exact(&mut header).await?;
        header::verify(&self.key()?, &nonce, &header).ok_or_else(|| io::Error::other("wrong signature"))
    }

    fn key(&self) -> io::Result<hmac::Key> {
        let cluster_key = (self.config.cluster_key)().ok_or_else(|| io::Error::other("the cluster key is missing"))?;
        Ok(header::derive_key(cluster_key.as_bytes()))
    }
}

/// Runs one side of the handshake within its time, and logs a failure.
async fn handshake<T>(side: impl Future<Output = io::Result<T>>) -> Option<T> {
    let ended = timeout(HANDSHAKE_TIMEOUT, side).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    ended.inspect_err(|error| tracing::debug!(sender = "ftp", %error, "a relay handshake failed")).ok()
}
