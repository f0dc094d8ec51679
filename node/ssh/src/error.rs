//! The errors that prevent the SSH server from starting.

use std::net::SocketAddr;

use crate::host_keys::HostKeyError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("no address to listen on")]
    NoListener,
    #[error("cannot listen on {address}: {source}")]
    Bind {
        address: SocketAddr,
        #[source]
        source: std::io::Error,
    },
    #[error(transparent)]
    HostKeys(#[from] HostKeyError),
}
