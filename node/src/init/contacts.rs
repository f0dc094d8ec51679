//! Finds the addresses of the nodes that a new machine contacts.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::time::timeout;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The most addresses of one contact. A cluster has no more nodes.
const MAX_ADDRESSES: usize = 64;

/// Returns all addresses of `host:port`. The name of a Kubernetes Service stands for all pods, and most may be waiting.
pub(super) async fn addresses(contact: &str) -> io::Result<Vec<SocketAddr>> {
    let found = timeout(LOOKUP_TIMEOUT, lookup_host(contact)).await??;
    Ok(found.take(MAX_ADDRESSES).collect())
}
