//! Clients that guess nothing. To offer one key after the other is how every client finds the right one, so none of them is a failed
//! login; a client that leaves after nothing else was refused once, and the operator should hear why.

use flotilla_auth::name;

use crate::connection::Connection;
use crate::core::Core;
use crate::door::{Cause, Offer, Visitor};

impl Core {
    /// The client has named a user, and tried nothing yet.
    pub fn begin_login(&self, connection: &Connection, username: &str) {
        let why = Cause::NothingTried.because("the client tried neither a password nor a key");
        let offer = Offer { username: username.to_owned(), is_user: is_user(self, username), why, times: 0 };
        connection.offers.slot().get_or_insert(offer);
    }

    /// The client offered a key of a kind that is not taken, whoever's it is; `text` says which.
    pub fn refuse_kind_of_key(&self, connection: &Connection, username: &str, text: String) {
        connection.offers.note(username, is_user(self, username), Cause::NoKeyTaken.because(text));
    }

    /// The client has gone, or was sent away, without a login: if all that it did was to offer keys, or nothing, this tells of it.
    pub fn left_without_login(&self, connection: &Connection) {
        let Some(offer) = connection.offers.slot().take() else { return };
        let why = match offer.why.cause {
            Cause::WrongCredential if offer.times == 1 => {
                Cause::NoKeyTaken.because("the key that the client offered is none of the user's")
            }
            Cause::WrongCredential => Cause::NoKeyTaken
                .because(format!("none of the {} keys that the client offered is the user's", offer.times)),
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
        self.services.door.refused(&visitor, connection.protocol(), &why);
    }
}

fn is_user(core: &Core, username: &str) -> bool {
    name::user_meant(&core.services.cluster.state(), username).is_some()
}
