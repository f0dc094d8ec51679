//! Raises the limit of open files, and warns if it stays too low.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::config::Config;

/// The number of file descriptors budgeted per connection: the socket, the user's home folder, and one open file.
const PER_CONNECTION: u64 = 3;
const PER_NODE: u64 = 256;

/// Raises the process's soft limit on open files to what the configuration needs, but not above the hard limit.
pub fn raise(config: &Config) {
    let limit = getrlimit(Resource::Nofile);
    let wanted = needed(config);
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

/// Returns the budget of descriptors. FTP adds a data socket to each connection, and the listeners of its data ports.
fn needed(config: &Config) -> u64 {
    let ftp = config.served_ftp();
    let data_ports = ftp.map_or(0, |ftp| ftp.listen.len() * ftp.data_ports().1.0.len()) as u64;
    let per_connection = PER_CONNECTION + u64::from(ftp.is_some());
    (config.sftp.max_connections as u64).saturating_mul(per_connection).saturating_add(PER_NODE + data_ports)
}
