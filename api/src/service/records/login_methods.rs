//! Validates `denied_login_methods`, and explains the steps of a user's login.

use flotilla_model::{Filters, LoginMethods, State, User, Username};
use flotilla_session::login::filters::{code_source, missing_secret};
use flotilla_session::rules::{Ruling, Source};
use flotilla_session::{HomeStorage, Protocol};

use crate::error::ApiError;
use crate::service::request::checks;

const FIELD: &str = "filters.denied_login_methods";
const SSH_PASSWORD: &str = "password-over-SSH";
/// SFTPGo's methods that this server does not offer.
const TLS_METHODS: [&str; 2] = ["TLSCertificate", "TLSCertificate+password"];

pub(crate) fn check_names(denied: &[String]) -> Result<(), ApiError> {
    let other_ssh_methods = &LoginMethods::ALL[LoginMethods::BASIC.len()..];
    let known = [&LoginMethods::BASIC[..], &[SSH_PASSWORD], other_ssh_methods, &TLS_METHODS].concat();
    checks::one_of(FIELD, denied, &known)
}

/// Warns of a list that seems to leave two steps open, but closes SSH.
pub(crate) fn warn_if_locked(username: &Username, filters: &Filters) {
    if !is_ambiguous(filters) {
        return;
    }
    let remedy =
        "This list is short for all methods. To demand a key and then a password, deny keyboard-interactive too";
    crate::service::request::request_context::warn(format!("{FIELD}: {username} cannot log in. {remedy}"));
}

/// Says what must follow the first credential, if anything. It refuses if the user cannot give that.
pub(super) fn later_steps(state: &State, user: &User, protocol: Protocol, home: HomeStorage) -> Option<Ruling> {
    let (methods, code) = (LoginMethods::over_ssh(&user.filters), state.needs_code(user, protocol.filter_name()));
    let password = protocol == Protocol::Ssh && methods.has_two_steps() && !(code && methods.key_then_prompt);
    let has_password = user.password_hash.is_some() || home.checks_password || !user.rules.checked_by.is_empty();
    let source = match password {
        true => Source::of(state, user, |spec| spec.filters.denied_login_methods.clone()),
        false => code_source(state, user, protocol),
    };
    Some(match (password, code) {
        (false, false) => return None,
        (true, _) if !has_password => source.refuses("a password must follow the key, but user has none"),
        _ if let Some(refusal) = missing_secret(state, user, protocol) => refusal,
        (true, true) => source.allows("a password and a one-time code must follow the key"),
        (true, false) => source.allows("a password must follow the key"),
        (false, true) => source.allows("a one-time code must follow"),
    })
}

fn is_ambiguous(filters: &Filters) -> bool {
    LoginMethods::is_short_for_all(&filters.denied_login_methods) && !has_all(&filters.denied_protocols, &["SSH"])
}

fn has_all(list: &[String], names: &[&str]) -> bool {
    names.iter().all(|name| list.iter().any(|listed| listed == name))
}
