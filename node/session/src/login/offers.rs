//! Clients that guess nothing. To offer one key after the other is how every client finds the right one, so none of them is a failed
//! login; a client that leaves after nothing else was refused once, and the operator should hear why.

use std::sync::{Mutex, PoisonError};

use flotilla_auth::name;

use crate::connection::Connection;
use crate::core::Core;
use crate::door::{Cause, Visitor, Why};

/// Of one connection: the last key that was offered in vain, and how many there were.
#[derive(Default)]
pub(crate) struct Offers(Mutex<Option<Offer>>);

struct Offer {
    username: String,
    is_user: bool,
    why: Why,
    times: usize,
}

impl Offers {
    fn slot(&self) -> std::sync::MutexGuard<'_, Option<Offer>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note(&self, username: &str, is_user: bool, why: Why) {
        let mut slot = self.slot();
        let times = slot.as_ref().map_or(0, |offer| offer.times) + 1;
        *slot = Some(Offer { username: username.to_owned(), is_user, why, times });
    }

    /// The client has tried something else, and that is what counts.
    pub(super) fn forget(&self) {
        *self.slot() = None;
    }
}

/// The client has named a user, and tried nothing yet.
pub(crate) fn begin(core: &Core, connection: &Connection, username: &str) {
    let why = Cause::NothingTried.because("the client tried neither a password nor a key");
    let offer = Offer { username: username.to_owned(), is_user: is_user(core, username), why, times: 0 };
    connection.offers.slot().get_or_insert(offer);
}

/// The client offered a key of a kind that is not taken, whoever's it is.
pub(crate) fn refuse(core: &Core, connection: &Connection, username: &str, text: String) {
    connection.offers.note(username, is_user(core, username), Cause::NoKeyTaken.because(text));
}

fn is_user(core: &Core, username: &str) -> bool {
    name::user_meant(&core.cluster.state(), username).is_some()
}

/// Once the connection is over.
pub(crate) fn tell(core: &Core, connection: &Connection) {
    let Some(offer) = connection.offers.slot().take() else { return };
    let why = match offer.why.cause {
        Cause::WrongCredential if offer.times == 1 => {
            Cause::NoKeyTaken.because("the key that the client offered is none of the user's")
        }
        Cause::WrongCredential => {
            Cause::NoKeyTaken.because(format!("none of the {} keys that the client offered is the user's", offer.times))
        }
        _ => offer.why,
    };
    let visitor = Visitor {
        address: connection.remote().ip(),
        client: connection.client(),
        username: &offer.username,
        method: if offer.times == 0 { "" } else { "publickey" },
        is_user: offer.is_user,
        guessed_nothing: true,
    };
    core.door.refused(&visitor, connection.protocol(), &why);
}
