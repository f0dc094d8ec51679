//! Startup errors.

use std::io;
use std::net::SocketAddr;

use crate::folder::FolderError;

/// The reason why a node did not start. Each message includes its cause. The cause is not also a `source`, or an error
/// chain would print it twice.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error("log store: {0}")]
    Store(io::Error),
    #[error("peer certificates: {0}")]
    Tls(String),
    #[error("peer listener {0}: {1}")]
    Listen(SocketAddr, io::Error),
    #[error("engine settings: {0}")]
    Settings(String),
    #[error("engine: {0}")]
    Engine(String),
    #[error("threads: {0}")]
    Threads(io::Error),
}
