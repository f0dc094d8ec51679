//! Keeps track of a node's refused logins and banned addresses. Operators can query them through any node.

mod address;
mod cause;
mod history;
mod offers;
mod shared;

use std::net::IpAddr;
use std::sync::Arc;

use flotilla_auth::Cidr;
use flotilla_cluster::login_monitor::{BanList, LoginQuery, LoginReport, MAX_ROWS, RefusedLogin};
use flotilla_cluster::report::Refusals;
use parking_lot::Mutex;

pub use self::address::{AddressVerdict, PenaltyTable};
pub use self::cause::{RefusalCause, RefusalReason};
use self::history::RefusalHistory;
pub(crate) use self::offers::{KeyOffer, KeyOffers};
pub(crate) use self::shared::Guessed;
use self::shared::SharedAddresses;

/// Longer usernames are truncated to this many characters in logs and lists.
const MAX_NAME_CHARS: usize = 255;
/// The maximum recorded length of a client's SSH version string. RFC 4253 section 4.2 limits that string to 255 bytes.
const MAX_CLIENT_CHARS: usize = 255;
const MAX_REASON_CHARS: usize = 1_000;

/// Records this node's refused logins and lists its banned addresses.
#[derive(Default)]
pub struct LoginMonitor {
    refused: RefusalHistory,
    pub(crate) shared: SharedAddresses,
    ban_lists: Mutex<Vec<Arc<dyn BanList>>>,
    penalties: Mutex<Option<Arc<dyn PenaltyTable>>>,
}

/// The client of a refused login. Fields that are not known yet are empty.
pub(crate) struct RefusedClient<'a> {
    pub address: IpAddr,
    pub client: &'a str,
    pub username: &'a str,
    pub method: &'static str,
    /// Whether the username exists. Records of unknown names never evict those of real users.
    pub is_user: bool,
    /// Whether the client left without sending a password or a signature. Its log line then has a different `sender`
    /// field, so that tools which count failed logins skip it.
    pub guessed_nothing: bool,
}

impl LoginMonitor {
    /// Registers a ban list, so that operators can list and lift its bans.
    pub fn add_ban_list(&self, holds: Arc<dyn BanList>) {
        self.ban_lists().push(holds);
    }

    /// Records a connection that was refused before any login attempt. The first refusal is logged at once. Repeats are
    /// logged at most once a minute, with their count.
    pub fn record_refused_connection(&self, address: IpAddr, client: &str, why: &RefusalReason) {
        let refused = row(
            &RefusedClient { address, client, username: "", method: "", is_user: false, guessed_nothing: false },
            why,
        );
        let Some(times) = self.refused.record(refused.clone(), false) else { return };
        tracing::info!(
            sender = "turned_away",
            client_ip = %refused.address,
            cause = refused.cause,
            client_version = refused.client,
            protocol = refused.protocol(),
            times,
            error = refused.reason,
            "connection refused"
        );
    }

    /// Records and logs a failed login. Log filters depend on the order of the fields, so text from the client must not
    /// come first.
    pub(crate) fn refused(&self, visitor: &RefusedClient<'_>, protocol: &str, why: &RefusalReason) {
        let refused = row(visitor, why);
        let sender = if visitor.guessed_nothing { "login_given_up" } else { "connection_failed" };
        tracing::info!(
            sender,
            client_ip = %refused.address,
            cause = refused.cause,
            username = refused.username,
            login_type = refused.method,
            protocol,
            client_version = refused.client,
            error = refused.reason,
            "login refused"
        );
        self.refused.record(refused, visitor.is_user);
    }

    /// Returns the number of refusals since the node's start.
    pub(crate) fn refusals(&self) -> Refusals {
        *self.refused.count.lock()
    }

    /// Returns the refusals of existing users that last occurred at or after `since`, in Unix milliseconds.
    pub(crate) fn refused_users(&self, since: u64) -> Vec<RefusedLogin> {
        self.refused.of_users(since)
    }

    pub(crate) fn answer(&self, question: LoginQuery) -> LoginReport {
        match question {
            LoginQuery::Refused => LoginReport::Refused(self.refused.rows()),
            LoginQuery::Held => {
                let held = self.ban_lists().iter().flat_map(|holds| holds.bans()).take(MAX_ROWS).collect();
                LoginReport::Held(held)
            }
            LoginQuery::Release { range } => match range.parse::<Cidr>() {
                Ok(range) => self.release(&range),
                Err(error) => LoginReport::Unclear(error.to_string()),
            },
        }
    }

    fn release(&self, range: &Cidr) -> LoginReport {
        self.ban_lists().iter().for_each(|holds| holds.release(&|source| range.contains(source)));
        LoginReport::Released
    }

    fn ban_lists(&self) -> parking_lot::MutexGuard<'_, Vec<Arc<dyn BanList>>> {
        self.ban_lists.lock()
    }
}

fn row(visitor: &RefusedClient<'_>, why: &RefusalReason) -> RefusedLogin {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    RefusedLogin {
        at: now.map_or(0, |since| since.as_millis() as u64),
        times: 1,
        username: truncate(visitor.username, MAX_NAME_CHARS),
        address: visitor.address.to_canonical(),
        method: visitor.method.to_owned(),
        client: truncate(visitor.client, MAX_CLIENT_CHARS),
        cause: why.cause.as_str().to_owned(),
        reason: truncate(why.explanation.as_deref().unwrap_or(&why.text), MAX_REASON_CHARS),
    }
}

fn truncate(text: &str, chars: usize) -> String {
    text.chars().take(chars).collect()
}
