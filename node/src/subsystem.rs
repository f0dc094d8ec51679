//! SFTP behind a real sshd. The command that sshd starts only carries bytes, and the local node does the rest.
//!
//! The command sends one line of JSON. The node answers with an empty line, or with the reason of a refusal. Then comes SFTP.

pub mod command;
pub mod listener;

use std::net::SocketAddr;
use std::path::PathBuf;

/// The command runs as the user, so the node learns who that is from the kernel and not from this.
#[derive(serde::Serialize, serde::Deserialize)]
struct Hello {
    remote: Option<SocketAddr>,
    preserve_home: bool,
    base_home_dir: Option<PathBuf>,
}
