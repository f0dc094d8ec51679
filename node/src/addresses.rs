//! Checks the listen addresses before startup, so that a bind error can name its configuration key.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};

use anyhow::{Result, bail};

use crate::config::{Config, ProxyProtocol};

/// Returns all listen addresses of a node, with their configuration keys. FTP's passive ports are left out.
pub fn listeners(config: &Config) -> Vec<(String, SocketAddr)> {
    let one = |key: &str, address: SocketAddr| (key.to_owned(), address);
    let sftp = config.sftp.listen.iter().enumerate();
    let sftp = sftp.map(|(n, listen)| (format!("sftp.listen[{n}].address"), listen.address));
    let health = config.health.listen.map(|address| one("health.listen", address));
    let first = [one("peers.listen", config.peers.listen), one("admin.listen", config.admin.listen)];
    let ftp = config.ftp.iter().flat_map(|ftp| &ftp.listen).enumerate();
    let ftp = ftp.map(|(n, listen)| (format!("ftp.listen[{n}].address"), listen.address));
    let relay = config.served_ftp().and_then(|ftp| ftp.relay_address(config.peers.listen));
    let relay = relay.map(|address| one("ftp.relay_port", address));
    let portal = config.portal.iter().flat_map(|portal| &portal.listen).enumerate();
    let portal = portal.map(|(n, listen)| (format!("portal.listen[{n}].address"), listen.address));
    first.into_iter().chain(health).chain(sftp).chain(ftp).chain(relay).chain(portal).collect()
}

/// Returns the key of the first listener for partners that requires the PROXY protocol.
pub fn first_behind_proxy(config: &Config) -> Option<String> {
    let sftp = config.sftp.listen.iter().position(|listen| listen.proxy_protocol == ProxyProtocol::Required);
    let mut ftp = config.ftp.iter().flat_map(|ftp| &ftp.listen);
    let ftp = ftp.position(|listen| listen.proxy_protocol == ProxyProtocol::Required);
    let mut portal = config.portal.iter().flat_map(|portal| &portal.listen);
    let portal = portal.position(|listen| listen.proxy_protocol == ProxyProtocol::Required);
    [("sftp", sftp), ("ftp", ftp), ("portal", portal)]
        .into_iter()
        .find_map(|(name, n)| Some(format!("{name}.listen[{}]", n?)))
}

/// Returns whether listeners on these two addresses cannot have the same port.
pub fn overlap(one: IpAddr, other: IpAddr) -> bool {
    one == other || (one.is_ipv4() == other.is_ipv4() && (one.is_unspecified() || other.is_unspecified()))
}

/// Binds each configured address and releases it again.
pub fn check(config: &Config) -> Result<()> {
    for (key, address) in listeners(config) {
        if let Err(error) = TcpListener::bind(address) {
            bail!("{key} = {address}: {error}; {}", advice(&error));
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
        io::ErrorKind::AddrInUse => "another program uses this address: stop the program, or change the key",
        io::ErrorKind::AddrNotAvailable => "no interface of this machine has that address",
        io::ErrorKind::PermissionDenied => "ports below 1024 need CAP_NET_BIND_SERVICE",
        _ => "change the key",
    }
}
