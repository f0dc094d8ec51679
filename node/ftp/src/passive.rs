//! Passive mode, in which the client opens the data connection.
//!
//! All sessions share the node's block of ports. A session registers a wait for its client's address at one port
//! (`waits`), and the listeners (`ports`) hand each connection to the matching wait.

mod incoming;
mod ports;
mod waits;

use std::net::IpAddr;
use std::sync::Arc;

use flotilla_model::Cidr;
use flotilla_net::Admission;
use flotilla_net::listener::ProxyProtocol;

use crate::config::{Config, Listen};
pub(crate) use incoming::{Client, Incoming};
pub(crate) use ports::{DataPorts, Refused};
use waits::Waits;
pub(crate) use waits::{Expected, Strangers};

/// The passive ports, as the sessions see them.
pub(crate) struct Passive {
    listen: Vec<Listen>,
    admission: Arc<Admission>,
    waits: Arc<Waits>,
}

impl Passive {
    pub(crate) fn new(config: &Config, admission: Arc<Admission>) -> Self {
        let waits = Waits::new(config.passive_ports.clone(), config.data_timeout);
        Passive { listen: config.listen.clone(), admission, waits }
    }

    /// Reserves a port for one data connection from `client`, or from an address in `others`. Returns `None` if none
    /// is free within a few seconds.
    ///
    /// The calling task identifies the session, so a session must always call this from the same task.
    pub(crate) async fn expect(&self, listen: &Listen, client: IpAddr, others: Vec<Cidr>) -> Option<Expected> {
        let proxied = listen.proxy_protocol == ProxyProtocol::Required;
        if !proxied && self.needs_header(listen.address.ip(), client) {
            tracing::warn!(
                sender = "ftp",
                "passive mode refused: the data ports need a PROXY header from this address (sftp.trusted_proxies); \
                 give the listeners with and without PROXY different IP addresses (ftp.listen)"
            );
            return None;
        }
        self.waits.expect(Client { address: client.to_canonical(), proxied }, &others).await
    }

    /// Returns whether a data connection from `peer` to `local` must begin with a PROXY header.
    ///
    /// Where listeners with and without PROXY share an address, the peer's address decides. The first bytes cannot,
    /// because a download sends none and an upload may send any.
    fn needs_header(&self, local: IpAddr, peer: IpAddr) -> bool {
        let has = |mode| self.listen.iter().any(|one| one.proxy_protocol == mode && covers(one.address.ip(), local));
        has(ProxyProtocol::Required) && (!has(ProxyProtocol::Off) || self.admission.is_trusted_proxy(peer))
    }
}

/// Returns whether a socket that is bound to `bound` receives the connections to `local`.
fn covers(bound: IpAddr, local: IpAddr) -> bool {
    bound == local || (bound.is_unspecified() && bound.is_ipv4() == local.is_ipv4())
}
