//! A node's door: which logins it refused, and whom it holds off. Operators ask for it through any node.

mod book;
mod cause;
mod offers;

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use flotilla_auth::Cidr;
use flotilla_cluster::door::{DoorAnswer, DoorQuestion, Holds, MAX_ROWS, RefusedLogin};

use self::book::Book;
pub use self::cause::{Cause, Why};
pub(crate) use self::offers::{Offer, Offers};

/// Longer names are cut in logs and lists, at a character's end.
const NAME_CHARS: usize = 255;
/// RFC 4253 section 4.2 gives a version string 255 bytes.
const CLIENT_CHARS: usize = 255;
const REASON_CHARS: usize = 1_000;

/// One per node.
#[derive(Default)]
pub struct Door {
    refused: Book,
    holds: Mutex<Vec<Arc<dyn Holds>>>,
}

/// Who stood at the door, as far as it came.
pub(crate) struct Visitor<'a> {
    pub address: IpAddr,
    pub client: &'a str,
    pub username: &'a str,
    pub method: &'static str,
    /// A user has that name: strangers' names never push theirs out of the book.
    pub is_user: bool,
    /// It has guessed nothing: no line for those who count failures.
    pub guessed_nothing: bool,
}

impl Door {
    /// Lists from now on whom this one holds off.
    pub fn add(&self, holds: Arc<dyn Holds>) {
        self.holds().push(holds);
    }

    /// A connection that came to nothing before anybody could log in. One line at once, then at most one a minute with how many came.
    pub fn turned_away(&self, address: IpAddr, client: &str, why: &Why) {
        let refused =
            row(&Visitor { address, client, username: "", method: "", is_user: false, guessed_nothing: false }, why);
        let Some(times) = self.refused.note(refused.clone(), false) else { return };
        tracing::info!(
            sender = "turned_away",
            client_ip = %refused.address,
            cause = refused.cause,
            client_version = refused.client,
            times,
            error = refused.reason,
            "connection refused"
        );
    }

    /// A login that failed. The order of the fields is what filters of log lines go by: nothing that a client wrote comes first.
    pub(crate) fn refused(&self, visitor: &Visitor<'_>, protocol: &str, why: &Why) {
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
        self.refused.note(refused, visitor.is_user);
    }

    pub(crate) fn answer(&self, question: DoorQuestion) -> DoorAnswer {
        match question {
            DoorQuestion::Refused => DoorAnswer::Refused(self.refused.rows()),
            DoorQuestion::Held => {
                let held = self.holds().iter().flat_map(|holds| holds.held()).take(MAX_ROWS).collect();
                DoorAnswer::Held(held)
            }
            DoorQuestion::Release { range } => match range.parse::<Cidr>() {
                Ok(range) => self.release(&range),
                Err(error) => DoorAnswer::Unclear(error.to_string()),
            },
        }
    }

    fn release(&self, range: &Cidr) -> DoorAnswer {
        self.holds().iter().for_each(|holds| holds.release(&|source| range.contains(source)));
        DoorAnswer::Released
    }

    fn holds(&self) -> std::sync::MutexGuard<'_, Vec<Arc<dyn Holds>>> {
        self.holds.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn row(visitor: &Visitor<'_>, why: &Why) -> RefusedLogin {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    RefusedLogin {
        at: now.map_or(0, |since| since.as_millis() as u64),
        times: 1,
        username: cut(visitor.username, NAME_CHARS),
        address: visitor.address.to_canonical(),
        method: visitor.method.to_owned(),
        client: cut(visitor.client, CLIENT_CHARS),
        cause: why.cause.word().to_owned(),
        reason: cut(&why.text, REASON_CHARS),
    }
}

fn cut(text: &str, chars: usize) -> String {
    text.chars().take(chars).collect()
}
