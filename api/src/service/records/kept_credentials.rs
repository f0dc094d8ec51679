//! Warns of credentials that outlast a request which would revoke them in SFTPGo.

use flotilla_model::{Name, State, Username};

use super::generic::api_keys_of;
use crate::service::Caller;
use crate::service::request::request_context;

/// The most names in one warning, which must fit in a header.
const MAX_NAMED: usize = 10;

/// Warns that an empty `password` has not removed a user's password, if the user has one.
pub(crate) fn warn_of_password(state: &State, caller: &Caller, username: &Username) {
    if state.user(username).is_some_and(|user| caller.sees(user) && user.password_hash.is_some()) {
        request_context::warn(
            "password: an empty value keeps the stored password. DELETE /users/NAME/password removes it".into(),
        );
    }
}

/// Warns that an admin's own API keys work without `allow_api_key_auth`, if the admin has any.
pub(crate) fn warn_of_api_keys(state: &State, admin: &Name) {
    let keys = api_keys_of(state, admin);
    if !keys.is_empty() {
        request_context::warn(format!(
            "filters.allow_api_key_auth: without admin.revoke_as_sftpgo, the admin's own API keys still work: {}. \
             DELETE /apikeys/ID ends one",
            listed(&keys)
        ));
    }
}

/// Returns the warning about the users and admins who keep a password that a dump lacks, if there are any.
pub(crate) fn warning_of_dump(users: &[String], admins: &[String]) -> Option<String> {
    let mut sentences = Vec::new();
    if !users.is_empty() {
        sentences.push(format!("Users: {}. DELETE /users/NAME/password removes one", listed(users)));
    }
    if !admins.is_empty() {
        sentences.push(format!("Admins: {}", listed(admins)));
    }

    if sentences.is_empty() {
        return None;
    }
    Some(format!("password: a stored password stays if the dump has none. {}", sentences.join(". ")))
}

fn listed(names: &[String]) -> String {
    if names.len() <= MAX_NAMED {
        return names.join(", ");
    }
    format!("{} and {} more", names[..MAX_NAMED].join(", "), names.len() - MAX_NAMED)
}
