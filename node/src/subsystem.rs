//! SFTP behind an external sshd. The command that sshd starts relays bytes to the local node, which serves the session.
//!
//! The command sends one line of JSON. The node replies with an empty line, or with a refusal reason. SFTP follows.

pub mod command;
pub mod listener;
mod refusal;

use std::net::SocketAddr;
use std::path::PathBuf;

/// The first message that `flotilla subsystem` sends to the node. Any local user can forge it, so the node identifies
/// the user by the socket's peer credentials instead.
#[derive(serde::Serialize, serde::Deserialize)]
struct Hello {
    remote: Option<SocketAddr>,
    preserve_home: bool,
    base_home_dir: Option<PathBuf>,
}
