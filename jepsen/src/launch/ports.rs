//! Gives each test cluster its own ports. They are below 32768, where the kernel's ephemeral range begins.

use std::io::ErrorKind;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

use anyhow::{Context, Result, bail};

use crate::net::Plane;

/// The number of port blocks, each of which has slots for five test clusters. A cluster's port offset is
/// `10_000 + 1_000 * block + 10 * slot`, so clusters of up to seven nodes never collide.
const BLOCKS: u16 = 14;
const SLOTS: u16 = 5;

/// A port offset that is reserved across processes until it is dropped.
pub struct Ports {
    pub offset: u16,
    _lock: UnixListener,
}

impl Ports {
    pub fn claim() -> Result<Ports> {
        for number in 0..BLOCKS * SLOTS {
            let (block, slot) = (number % BLOCKS, number / BLOCKS);
            let offset = 10_000 + 1_000 * block + 10 * slot;
            if let Some(lock) = lock(offset)?
                && all_free(offset)
            {
                return Ok(Ports { offset, _lock: lock });
            }
        }
        bail!("every offset of ports is taken: {} labs run", BLOCKS * SLOTS)
    }
}

/// Locks an offset, unless it is locked. An abstract socket works across users, and leaves no file behind.
fn lock(offset: u16) -> Result<Option<UnixListener>> {
    let name = SocketAddr::from_abstract_name(format!("flotilla-lab-ports/{offset}"))?;
    match UnixListener::bind_addr(&name) {
        Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(None),
        bound => bound.map(Some).context("locking a port offset"),
    }
}

/// Returns the port that `flotilla dev` gives a node's listener. Nodes are numbered from 1.
pub fn port(offset: u16, plane: Plane, node: usize) -> u16 {
    let first = match plane {
        Plane::Clients => 2021 + node,
        Plane::Admin => 7980 + 100 * node,
        Plane::Peers => 7982 + 100 * node,
    };
    first as u16 + offset
}

/// Returns whether the ports for seven nodes are free.
fn all_free(offset: u16) -> bool {
    let of_node = |node| [Plane::Clients, Plane::Admin, Plane::Peers].map(|plane| port(offset, plane, node));
    (1..=7).flat_map(of_node).all(|port| std::net::TcpListener::bind(("127.0.0.1", port)).is_ok())
}
