//! Reports clients that leave without having sent a password or a signature.
//!
//! Clients find the right public key by offering one after another, so a rejected offer is not a failed login. If a
//! client leaves after only such offers, one refusal is recorded, so that the operator sees the reason.

use flotilla_auth::name;

use super::Certificate;
use super::authenticate::UNSIGNED;
use super::verify::ELECTION_WAIT;
use crate::connection::Connection;
use crate::core::Core;
use crate::login_monitor::{KeyOffer, RefusalCause, RefusedClient};
use crate::text::bounded_text;

impl Core {
    /// Records that the client has sent a username but no credential yet.
    pub fn begin_login(&self, connection: &Connection, username: &str) {
        let why = RefusalCause::NothingTried.because("the client tried neither a password nor a key");
        let is_user = is_user(self, username);
        let offer =
            KeyOffer { username: username.to_owned(), is_user, why, times: 0, keys: Vec::new(), declined: None };
        connection.offers.slot().get_or_insert(offer);
    }

    /// Records the offer of a key or certificate that no user could log in with. `text` says why.
    pub fn refuse_kind_of_key(&self, connection: &Connection, username: &str, text: &str) {
        let text = bounded_text(text.to_owned());
        connection.offers.note_declined(username, is_user(self, username), text);
    }

    /// Returns whether the client should sign with the certificate that it offers.
    ///
    /// The answer depends on the authority alone. Anybody can offer a certificate, and must not learn which users exist.
    pub async fn invite_certificate(&self, connection: &Connection, username: &str, certificate: &Certificate) -> bool {
        let cluster = &self.services.cluster;
        let obstacle = || certificate.find_authority(&cluster.state()).err();

        // Without a quorum, the signed request gets the answer "try again later".
        if obstacle().is_some()
            && cluster.refusal_barrier(ELECTION_WAIT).await.is_ok()
            && let Some(why) = obstacle()
        {
            self.refuse_kind_of_key(connection, username, &why.to_string());
            return false;
        }

        connection.offers.note(username, is_user(self, username), RefusalCause::NoKeyTaken.because(UNSIGNED), None);
        true
    }

    /// Reports a connection that ended without a login, if its client only offered keys or tried nothing.
    pub fn left_without_login(&self, connection: &Connection) {
        let Some(offer) = connection.offers.slot().take() else { return };
        let declined = offer.declined.as_ref().map(|why| format!("; {why}")).unwrap_or_default();
        let rejected =
            |text: &str| RefusalCause::NoKeyTaken.because(format!("{text}: {}{declined}", offer.keys.join(", ")));
        let why = match offer.why.cause {
            RefusalCause::WrongCredential if offer.times == 1 => {
                rejected("the key that the client offered is none of the user's")
            }
            RefusalCause::WrongCredential => {
                rejected(&format!("none of the {} keys that the client offered is the user's", offer.times))
            }
            _ => offer.why.clone(),
        };
        let visitor = RefusedClient {
            address: connection.remote().ip(),
            client: connection.client(),
            username: &offer.username,
            method: if offer.times == 0 { "" } else { "publickey" },
            is_user: offer.is_user,
            guessed_nothing: true,
        };
        self.services.login_monitor.refused(&visitor, connection.protocol().name(), &why);
    }
}

fn is_user(core: &Core, username: &str) -> bool {
    name::find_login_user(&core.services.cluster.state(), username).is_some()
}
