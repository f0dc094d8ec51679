//! The terms of a recheck, in which a directory is asked again about a user who has logged in (protocol rule 19.7).

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{LogIndex, User, Username};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::connection::PasswordVersion;
use crate::{Connection, Protocol};

const MAX_ANSWERS: usize = 10_000;
/// How long a failure is reused, so that requests do not flood a directory that is down.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// How long a directory's answer counts after a login. `None` sets no bound.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecheckPolicy {
    /// The interval of rechecks for tickets and links. It is `None` if the directory answers only to a credential.
    /// Each new session of a ticket or a link is rechecked, and again at this interval while it is in use.
    pub passes: Option<Duration>,
    /// The interval of rechecks for open sessions.
    pub sessions: Option<Duration>,
    /// The longest life of a ticket that cannot be rechecked.
    pub ticket_lifetime: Option<Duration>,
}

/// What a directory learns in a recheck, in place of a credential.
#[derive(Clone, Copy)]
pub struct Recheck<'a> {
    /// The id of the entry to which the user is linked.
    pub entry: Option<&'a str>,
    /// Whether the client has logged in with a password.
    pub by_password: bool,
}

/// The facts about a login on which a hook's answer may depend.
#[derive(Clone, Copy)]
pub(crate) struct Client {
    pub address: IpAddr,
    pub protocol: Protocol,
    pub by_password: bool,
    /// The version of the password that the client has logged in with.
    pub password_version: Option<PasswordVersion>,
}

impl Client {
    pub fn of(connection: &Connection, by_password: bool, password_version: Option<PasswordVersion>) -> Client {
        let address = connection.remote().ip().to_canonical();
        Client { address, protocol: connection.protocol(), by_password, password_version }
    }
}

/// Why a directory has not confirmed a user.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Unconfirmed {
    /// Only operators may see the text.
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Unavailable(String),
}

pub(crate) struct RecentAnswer {
    pub asked_at: Instant,
    pub result: Result<Option<PasswordVersion>, Unconfirmed>,
}

impl RecentAnswer {
    /// Returns what the answer means for one client.
    pub fn for_client(&self, client: Option<Client>) -> Result<(), Unconfirmed> {
        let present = self.result.clone()?;
        if client.and_then(|client| client.password_version).is_some_and(|used| present > Some(used)) {
            return Err(Unconfirmed::Refused("the password has been changed since this login".into()));
        }
        Ok(())
    }

    /// Returns whether the answer serves a caller who arrived at `arrival`.
    pub fn serves(&self, client: Option<Client>, arrival: Instant, max_age: Duration) -> bool {
        let lifetime = match self.for_client(client) {
            Ok(()) => max_age,
            Err(Unconfirmed::Unavailable(_)) => FAILURE_PAUSE,
            // The user may have been admitted again since, and its new login must not end.
            Err(Unconfirmed::Refused(_)) => Duration::ZERO,
        };
        arrival <= self.asked_at + lifetime
    }
}

/// A user's name and incarnation, and the client if the answer may depend on it.
type Key = (Username, LogIndex, Option<(IpAddr, &'static str, bool)>);
/// The place of one answer. Its lock lets only one caller ask.
type Place = Arc<tokio::sync::Mutex<Option<RecentAnswer>>>;

/// The latest rechecks of one directory on this node.
#[derive(Default)]
pub(crate) struct RecentAnswers(Mutex<HashMap<Key, Place>>);

impl RecentAnswers {
    pub fn place_of(&self, user: &User, client: Option<Client>) -> Place {
        let client = client.map(|client| (client.address, client.protocol.filter_name(), client.by_password));

        let mut places = self.0.lock();
        if places.len() >= MAX_ANSWERS {
            places.clear();
        }
        Arc::clone(places.entry((user.username.clone(), user.incarnation, client)).or_default())
    }
}
