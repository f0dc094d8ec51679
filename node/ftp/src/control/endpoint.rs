//! The commands that say where the next data connection comes from: PASV, EPSV, PORT and EPRT.

use std::net::{IpAddr, SocketAddr};

use flotilla_net::listener::ProxyProtocol;

use super::Control;
use super::client::Client;
use crate::command::argument;
use crate::data::Endpoint;
use crate::reply::{Outcome, Reply, require};

/// The lowest port that the server connects to. Lower ports belong to other services (RFC 2577).
const FIRST_CLIENT_PORT: u16 = 1024;

impl Control<'_> {
    pub(super) fn allows_active(&self) -> bool {
        self.shared.config.active && self.listen.proxy_protocol == ProxyProtocol::Off
    }
}

impl Client<'_, '_> {
    pub async fn passive(&mut self) -> Outcome {
        require(!self.only_epsv, 503, "only EPSV may follow EPSV ALL")?;
        let IpAddr::V4(dialled) = self.control.connection.local().ip().to_canonical() else {
            return Err(Reply::new(502, "PASV needs IPv4: use EPSV"));
        };
        let [a, b, c, d] = self.control.listen.advertise.unwrap_or(dialled).octets();
        let [high, low] = self.reserve_port().await?.to_be_bytes();
        Ok(Reply::new(227, format!("Entering Passive Mode ({a},{b},{c},{d},{high},{low})")))
    }

    pub async fn extended_passive(&mut self, text: &[u8]) -> Outcome {
        let family = if self.control.connection.local().ip().to_canonical().is_ipv4() { "1" } else { "2" };
        match argument::keyword(text).as_str() {
            "ALL" => {
                self.only_epsv = true;
                Ok(Reply::new(200, "OK"))
            }
            wanted if wanted.is_empty() || wanted == family => {
                Ok(Reply::new(229, format!("Entering Extended Passive Mode (|||{}|)", self.reserve_port().await?)))
            }
            _ => Err(Reply::new(522, format!("network protocol not supported, use ({family})"))),
        }
    }

    async fn reserve_port(&mut self) -> Outcome<u16> {
        self.endpoint = None;
        let Control { shared, listen, connection, .. } = *self.control;
        let expected = tokio::select! {
            expected = shared.passive.expect(listen, connection.remote().ip(), self.data_addresses()) => expected,
            _ = connection.gate().closed() => None,
        };
        let expected =
            expected.ok_or_else(|| Reply::new(425, "no passive port is free for this address: try again"))?;
        let port = expected.port();
        self.endpoint = Some(Endpoint::Passive(expected));
        Ok(port)
    }

    pub fn active(&mut self, target: Option<SocketAddr>) -> Outcome {
        self.endpoint = None;
        require(self.control.allows_active(), 502, "active mode is off: use passive mode")?;
        require(!self.only_epsv, 503, "only EPSV may follow EPSV ALL")?;
        let target = target.ok_or_else(|| Reply::new(501, "the address is malformed"))?;
        let is_own = target.ip() == self.control.connection.remote().ip() && target.port() >= FIRST_CLIENT_PORT;
        require(is_own, 501, "the address must be the client's own, with a port from 1024 on")?;
        self.endpoint = Some(Endpoint::Active(target));
        Ok(Reply::new(200, "OK"))
    }
}
