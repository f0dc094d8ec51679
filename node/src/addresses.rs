//! Checks the listen addresses before startup, so that a bind error can name its configuration key.

use std::io;
use std::net::{SocketAddr, TcpListener};

use anyhow::{Result, bail};

use crate::config::Config;

/// Returns all listen addresses of a node, with their configuration keys.
pub fn listeners(config: &Config) -> Vec<(String, SocketAddr)> {
    let one = |key: &str, address: SocketAddr| (key.to_owned(), address);
    let sftp = config.sftp.listen.iter().enumerate();
    let sftp = sftp.map(|(n, listen)| (format!("sftp.listen[{n}].address"), listen.address));
    let health = config.health.listen.map(|address| one("health.listen", address));
    let first = [one("peers.listen", config.peers.listen), one("admin.listen", config.admin.listen)];
    first.into_iter().chain(health).chain(sftp).collect()
}

/// Binds each configured address and releases it again.
pub fn check(config: &Config) -> Result<()> {
    // Held until all are bound, so that one address given twice is found too.
    let mut held = Vec::new();
    for (key, address) in listeners(config) {
        match TcpListener::bind(address) {
            Ok(listener) => held.push(listener),
            Err(error) => bail!("{key} = {address}: {error}; {}", advice(&error)),
        }
    }
    Ok(())
}

/// Checks that `peers.listen` is an address of this machine. A joining node depends on its peers dialing that address.
pub fn check_own(config: &Config) -> Result<()> {
    let address = config.peers.listen;
    match TcpListener::bind((address.ip(), 0)) {
        Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
            bail!("peers.listen = {address}: {}", advice(&error))
        }
        _ => Ok(()),
    }
}

fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => {
            "another program or another key in this file uses this address: stop the program, or change the key"
        }
        io::ErrorKind::AddrNotAvailable => "no interface of this machine has that address",
        io::ErrorKind::PermissionDenied => "ports below 1024 need CAP_NET_BIND_SERVICE",
        _ => "change the key",
    }
}
