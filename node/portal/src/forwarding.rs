//! Finds the client of a request that has come through an HTTP proxy (protocol rule 24.12).

use std::net::IpAddr;
use std::time::Duration;

use flotilla_net::Peer;
use flotilla_net::trusted_proxies::{AddressHeader, forwarded_scheme};
use http::HeaderMap;
use http::uri::Scheme;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client::Client;
use crate::failure::{Failure, Outcome};

const ADDRESS_HEADERS: [&str; 3] = ["x-forwarded-for", "forwarded", "x-real-ip"];
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// The sender of a request.
pub(crate) struct Sender {
    pub peer: Peer,
    pub has_tls: bool,
}

/// The time of the last warning about a proxy that the operator has not named.
#[derive(Default)]
pub(crate) struct ProxyWarning(Mutex<Option<Instant>>);

/// Fails if a trusted HTTP proxy names no client. Its own address would escape the bans and the address rules.
pub(crate) fn sender_of(client: &Client, headers: &HeaderMap) -> Outcome<Sender> {
    let portal = &client.portal;
    let has_tls = portal.tls.is_some();

    if client.proxy_header != Some(AddressHeader::XForwardedFor) {
        if ADDRESS_HEADERS.iter().any(|name| headers.contains_key(*name)) {
            portal.proxy_warning.give(client.socket.connection().remote().ip());
        }
        return Ok(Sender { peer: client.open.peer().clone(), has_tls });
    }

    let why = "X-Forwarded-For: a proxy in portal.trusted_proxies must send its client's address";
    let address = portal.config.proxies.forwarded_address(headers).ok_or_else(|| Failure::invalid(why))?;
    let has_tls = forwarded_scheme(headers).map_or(has_tls, |scheme| scheme == Scheme::HTTPS);
    Ok(Sender { peer: client.open.peer().forwarded(address), has_tls })
}

impl ProxyWarning {
    fn give(&self, proxy: IpAddr) {
        let mut last = self.0.lock();
        if last.is_some_and(|time| time.elapsed() < WARNING_INTERVAL) {
            return;
        }

        *last = Some(Instant::now());
        tracing::warn!(
            sender = "portal",
            %proxy,
            "a forwarded address is ignored, so bans and address rules see only the proxy: \
             set portal.trusted_proxies and portal.proxy_header"
        );
    }
}
