//! Raises the limit of open files, and warns if it stays too low.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The number of file descriptors budgeted per connection: the socket, the user's home folder, and one open file.
const PER_CONNECTION: u64 = 3;
const PER_NODE: u64 = 256;

/// Raises the process's soft limit on open files enough for `connections` client connections, but not above the hard
/// limit.
pub fn raise(connections: u64) {
    let limit = getrlimit(Resource::Nofile);
    let wanted = connections.saturating_mul(PER_CONNECTION).saturating_add(PER_NODE);
    let raised = limit.maximum.map_or(wanted, |maximum| maximum.min(wanted));
    if limit.current.is_some_and(|current| current < raised)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(raised), ..limit })
    {
        tracing::warn!(sender = "node", %error, "the limit of open files cannot be raised");
    }
    let now = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if now < wanted {
        tracing::warn!(
            sender = "node",
            limit = now,
            wanted,
            "fewer open files than sftp.max_connections needs: raise LimitNOFILE, or lower it"
        );
    }
}
