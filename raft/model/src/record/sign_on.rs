//! The people of an identity provider, and the users that they may log in as (protocol section 27).

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::extensible::extensible;
use crate::index::Indices;
use crate::{HTTP, LoginMethods, Name, State, Token, TotpOwner, User, Username, WallTime, is_hidden};

/// The login method of a session that a sign-on has opened.
pub const SIGN_ON: &str = "sign-on";

/// A person whose login the identity provider has confirmed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Person {
    /// The value of `name_claim` at the time of the login.
    pub name: String,
    pub identity: Identity,
    /// In a token that the person has made: the admin as whom the person had signed on. Level 16 did not record it.
    pub admin: Option<Name>,
}

extensible!(Person: [name + admin] identity);

/// What a provider never gives to a second person (OpenID Connect Core, 5.7).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Identity {
    pub issuer: String,
    pub subject: String,
}

/// Lets one person log in to the portal as a user. It is removed with the user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    pub username: Username,
    /// The person's name at the provider, as the operator has typed it.
    pub name: String,
    /// The identity of the first login. From then on, the name no longer counts.
    pub pin: Option<Identity>,
}

impl Person {
    /// The longest life of a token or an API key that a person makes. No provider reports that a person has left.
    pub const TOKEN_LIFETIME_MS: u64 = 24 * 3_600 * 1_000;

    /// The name is part of each event's actor, which has 512 bytes.
    const MAX_NAME_BYTES: usize = 128;
    /// OpenID Connect sets this bound for a subject.
    const MAX_SUBJECT_BYTES: usize = 255;

    /// Returns why a name cannot stand for a person in the history.
    pub fn check_name(name: &str) -> Result<(), String> {
        check_text(name, Person::MAX_NAME_BYTES)
    }

    pub fn check_subject(subject: &str) -> Result<(), String> {
        check_text(subject, Person::MAX_SUBJECT_BYTES)
    }
}

fn check_text(text: &str, max_bytes: usize) -> Result<(), String> {
    if text.is_empty() || text.len() > max_bytes {
        return Err(format!("it must have 1 to {max_bytes} bytes"));
    }
    if text.trim() != text || text.contains(is_hidden) {
        return Err("it has an invisible character, or a space at one end".into());
    }
    Ok(())
}

impl Binding {
    pub(crate) fn index(indices: &mut Indices, before: Option<&Self>, after: Option<&Self>) {
        if let Some(row) = before {
            indices.users_by_bound_name.remove(&row.name.to_ascii_lowercase());
            if let Some(pin) = &row.pin {
                indices.users_by_identity.remove(pin);
            }
        }

        if let Some(row) = after {
            indices.users_by_bound_name.insert(row.name.to_ascii_lowercase(), row.username.clone());
            if let Some(pin) = &row.pin {
                indices.users_by_identity.insert(pin.clone(), row.username.clone());
            }
        }
    }
}

impl State {
    /// Returns the valid tokens and API keys that people made before those had a bound. Jobs may still rely on them.
    pub fn ending_tokens(&self, now: WallTime) -> impl Iterator<Item = &Arc<Token>> {
        let is_old = |token: &Token| token.maker().is_some_and(|person| person.admin.is_none());
        self.tokens().filter(move |token| is_old(token) && token.expires_at > now.0)
    }

    pub fn binding(&self, username: &Username) -> Option<&Arc<Binding>> {
        self.bindings.get(username)
    }

    /// Returns the bindings in the order of their users' names.
    pub fn bindings_after(&self, after: Option<&Username>) -> impl Iterator<Item = &Arc<Binding>> + use<'_> {
        self.bindings.range((after.cloned().map_or(Unbounded, Excluded), Unbounded))
    }

    /// Returns the binding that has this name, whoever it is pinned to.
    pub fn binding_of_name(&self, name: &str) -> Option<&Arc<Binding>> {
        self.binding(self.indices.users_by_bound_name.get(&name.to_ascii_lowercase())?)
    }

    /// Returns the binding by which a person logs in.
    pub fn binding_of_person(&self, person: &Person) -> Option<&Arc<Binding>> {
        match self.indices.users_by_identity.get(&person.identity) {
            Some(username) => self.binding(username),
            None => self.binding_of_name(&person.name).filter(|binding| binding.pin.is_none()),
        }
    }

    /// Returns the restriction of a user that a sign-on would skip. A login also needs `Core::sign_on_obstacle`, which
    /// knows the node's directories.
    pub fn sign_on_obstacle(&self, user: &User) -> Option<&'static str> {
        let denied = &user.filters.denied_login_methods;
        let is_enrolled = self.totp(&TotpOwner::User(user.username.clone())).is_some();

        if self.setup(&user.username).is_some() {
            Some("user must first finish its setup, with its password")
        } else if is_enrolled || self.needs_code(user, HTTP) {
            Some("user needs a one-time code, which sign-on does not ask for")
        } else if LoginMethods::denies_all(denied) || LoginMethods::is_short_for_all(denied) {
            Some("user may not use any login method")
        } else if LoginMethods::BASIC.iter().all(|method| denied.iter().any(|name| name == method)) {
            Some("user must show a key and then its password, which sign-on does not ask for")
        } else {
            None
        }
    }
}
