//! The findings of an access check that come before the user's name: listeners, lists and bans.

use std::net::IpAddr;

use flotilla_model::{State, User};
use flotilla_session::Protocol;
use flotilla_session::login_monitor::{AddressVerdict, LoginMonitor};
use flotilla_session::rules::{Ruling, Source};

use crate::access::Verb;
use crate::clock::wall_ms;
use crate::service::activity::events::{EventCursor, EventSearch, EventView, PageOptions, Position};
use crate::service::activity::logins::LoginFilter;
use crate::service::{Caller, Service};

/// How far back a user's last login is sought.
const RECENT_MS: u64 = 30 * flotilla_archive::DAY_MS;
/// Among how many sessions it is sought. The newest may be those of jobs.
const RECENT_SESSIONS: usize = 100;

/// The kinds of FTP that a node's listeners serve.
#[derive(Clone, Copy)]
pub struct FtpOffer {
    pub with_tls: bool,
    pub without_tls: bool,
}

impl Service {
    pub fn with_ftp(self, offer: FtpOffer) -> Service {
        Service { ftp: Some(offer), ..self }
    }

    /// Says whether this node has a listener for the portal.
    pub fn with_portal(self, is_served: bool) -> Service {
        Service { lacks_portal: !is_served, ..self }
    }

    /// Returns the refusal of the listeners, if none serves this client.
    pub(super) fn listener_ruling(&self, protocol: Protocol, has_tls: bool) -> Option<Ruling> {
        if protocol == Protocol::Http && self.lacks_portal {
            return Some(Source::Listener.refuses("this node has no listener for the portal (portal.listen)"));
        }
        let rule = match self.ftp.filter(|_| protocol == Protocol::Ftp)? {
            FtpOffer { with_tls: false, without_tls: false } => "this node has no FTP listener (ftp.listen)",
            FtpOffer { without_tls: false, .. } if !has_tls => "this node's FTP listeners demand TLS (ftp.listen)",
            _ => return None,
        };
        Some(Source::Listener.refuses(rule))
    }

    /// Returns what the lists and the bans say about an address, if anything. Only those who may see the lists learn
    /// the entry.
    pub fn address_ruling(
        &self,
        caller: &Caller,
        state: &State,
        address: IpAddr,
        protocol: Protocol,
    ) -> Option<Ruling> {
        let check = |monitor: &LoginMonitor| monitor.check_address(state, address, protocol.filter_name(), true);
        let verdict =
            self.core.as_ref().map_or_else(|| check(&LoginMonitor::default()), |core| check(core.login_monitor()));
        let listed = |range, list| match caller.authorize(Verb::ListBans) {
            Ok(()) if range != flotilla_model::Cidr::of_client(address) => {
                format!("{address} is on the {list} list, within {range}")
            }
            _ => format!("{address} is on the {list} list"),
        };
        Some(match verdict {
            AddressVerdict::Free => return None,
            AddressVerdict::Safe(range) => Source::Ban.allows(listed(range, "safe")),
            AddressVerdict::Blocked(range) => Source::Ban.refuses(listed(range, "block")),
            AddressVerdict::Banned => {
                Source::Ban.refuses(format!("{address} is banned for a while after failed logins"))
            }
            AddressVerdict::SharedBan => Source::Ban
                .allows(format!("{address} is banned, but several users share it, so right credentials get in")),
        })
    }

    /// Returns the first of a user's addresses that is refused now, with the rule.
    pub fn barred_address(
        &self,
        caller: &Caller,
        state: &State,
        addresses: impl IntoIterator<Item = (IpAddr, Protocol)>,
    ) -> Option<(IpAddr, Ruling)> {
        addresses.into_iter().find_map(|(address, protocol)| {
            Some((address, self.address_ruling(caller, state, address, protocol).filter(|ruling| !ruling.allows)?))
        })
    }

    /// Returns the addresses of a user's last refusal and last login, as far as the caller may know them.
    pub(super) async fn last_addresses(&self, caller: &Caller, user: &User) -> Vec<IpAddr> {
        let (username, since) = (user.username.to_string(), wall_ms().saturating_sub(RECENT_MS));
        let filter = LoginFilter { username: username.clone(), since, ..LoginFilter::default() };
        let search =
            EventSearch { username, from_time: since, kinds: vec!["session_opened".into()], ..Default::default() };
        let from = EventCursor { changes_only: false, position: Position::Beginning };
        let options =
            PageOptions { limit: RECENT_SESSIONS, newest_first: true, allow_short_page: true, ..Default::default() };
        let (refusals, logins) =
            futures::join!(self.refused_logins(caller, &filter, true), self.events(caller, from, search, options));
        let refused = refusals.ok().and_then(|report| Some(report.rows.first()?.1.address));
        let login = logins.ok().and_then(|(_, page)| page.events.into_iter().find(EventView::is_login));
        let remote = login.and_then(|login| login.details.get("remote_address")?.parse().ok());
        refused.into_iter().chain(remote.map(|remote: std::net::SocketAddr| remote.ip())).collect()
    }
}
