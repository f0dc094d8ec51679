//! The ports of `flotilla dev`. They are fixed, but shift by an offset if any is in use.

use std::net::TcpListener;

use anyhow::{Context, Result, bail, ensure};

/// The amount by which all ports are shifted on each attempt to find free ports, unless `--port-offset` is given.
const STEP: u16 = 1_000;
const MAX_OFFSET: u16 = 50_000;

pub(super) struct Ports {
    pub sftp: u16,
    pub admin: u16,
    pub peer: u16,
    pub portal: u16,
}

impl Ports {
    pub fn of(node: u16, offset: u16) -> Ports {
        Ports {
            sftp: 2021 + node + offset,
            admin: 7980 + 100 * node + offset,
            peer: 7982 + 100 * node + offset,
            portal: 7983 + 100 * node + offset,
        }
    }
}

/// Returns an offset at which all ports are free. Tries only `wanted` if given, and otherwise finds the lowest.
pub(super) fn free_offset(nodes: u16, wanted: Option<u16>, with_portal: bool) -> Result<u16> {
    let occupied = |offset| occupied(nodes, offset, with_portal);
    if let Some(offset) = wanted {
        ensure!(offset <= MAX_OFFSET, "--port-offset {offset}: at most {MAX_OFFSET}");
        return match occupied(offset) {
            Some(port) => bail!("{port} is occupied (another cluster? --port-offset)"),
            None => Ok(offset),
        };
    }
    let Some(port) = occupied(0) else { return Ok(0) };
    let mut others = (1..=MAX_OFFSET / STEP).map(|step| step * STEP);
    let free = others.find(|offset| occupied(*offset).is_none()).context("no port offset has all ports free")?;
    eprintln!("{port} is occupied: all ports are {free} higher (choose others with --port-offset)");
    Ok(free)
}

/// Describes the first port that is in use, if any.
fn occupied(nodes: u16, offset: u16, with_portal: bool) -> Option<String> {
    let ports = (1..=nodes).flat_map(|node| {
        let ports = Ports::of(node, offset);
        let always = [("SFTP", ports.sftp), ("admin", ports.admin), ("peer", ports.peer)];
        always
            .into_iter()
            .chain(with_portal.then_some(("portal", ports.portal)))
            .map(move |(what, port)| (node, what, port))
    });
    let mut taken = ports.filter(|(.., port)| TcpListener::bind(("127.0.0.1", *port)).is_err());
    taken.next().map(|(node, what, port)| format!("node {node}: {what} port {port}"))
}
