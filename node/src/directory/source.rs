//! The part in which the kinds of directories differ: how they are asked.

use anyhow::{Context, Result};
use async_trait::async_trait;
use flotilla_api::sources::directories::Answer;
use flotilla_auth::PublicKey;
use flotilla_session::Credential;
use flotilla_session::credentials::directory::Question;
use serde_json::{Value, json};

use crate::config::directory::GroupMapping;

pub const MAX_ANSWER_BYTES: usize = 1 << 20;
pub const REFUSED: Reply = Reply::No("has refused the login");
pub const NO_SUCH_USER: &str = "does not know this user";
pub const UNKNOWN: Reply = Reply::No(NO_SUCH_USER);

/// Marks an error that any other credential would meet too.
#[derive(Debug, thiserror::Error)]
#[error("it is out of service")]
pub struct Outage;

#[async_trait]
pub trait Source: Send + Sync {
    fn kind(&self) -> &'static str;
    /// Returns whether the source has a say in this login.
    fn takes(&self, question: &Question<'_>) -> bool;
    /// Returns whether the source decides about passwords, so that a stored one never counts.
    fn replaces_passwords(&self) -> bool {
        true
    }
    /// Returns whether `external_auth_cache_time` covers a password or key that was accepted with this answer.
    fn may_cache(&self, answer: &Answer) -> bool {
        answer.is_vouched
    }
    /// Asks about a login. `stored` is the user's record as REST shows it. An error decides nothing.
    async fn ask(&self, question: &Question<'_>, stored: Option<Value>) -> Result<Reply>;
}

pub enum Reply {
    /// A refusal. The text continues "directory NAME".
    No(&'static str),
    User(Box<Answer>),
}

impl From<Answer> for Reply {
    fn from(answer: Answer) -> Reply {
        Reply::User(Box::new(answer))
    }
}

/// Returns a hook's answer. As in SFTPGo, a user without a `status` is disabled.
pub fn of_hook(name: &str, fields: Value) -> Result<Answer> {
    let username = flotilla_auth::name::username(name).context("the user cannot have this name")?;
    Ok(Answer::new(username, fields, json!({"status": 0})))
}

/// Returns the answer of a server that knows only a few fields. Its status never changes, so it opens no account.
pub fn of_server(name: &str, mut fields: Value) -> Result<Answer> {
    fields["status"] = 1.into();
    Ok(Answer { defaults: json!({"permissions": {"/": ["*"]}}), ..of_hook(name, fields)? })
}

/// Returns the password, or an empty text if there is none in UTF-8.
pub fn password<'a>(question: &Question<'a>) -> &'a str {
    match question.credential {
        Credential::Password(password) => str::from_utf8(password.expose()).unwrap_or_default(),
        _ => "",
    }
}

pub fn public_key<'a>(question: &Question<'a>) -> Option<&'a PublicKey> {
    match question.credential {
        Credential::PublicKeyOffer(key) | Credential::PublicKey(key) => Some(key),
        _ => None,
    }
}

/// Returns the client's certificate as a line of text.
pub fn certificate<'a>(question: &Question<'a>) -> Option<&'a str> {
    match question.credential {
        Credential::Certificate(certificate) => Some(&certificate.line),
        _ => None,
    }
}

pub fn is_password(question: &Question<'_>) -> bool {
    matches!(question.credential, Credential::Password(_))
}

/// Returns a JSON user with the groups that all users join, and those of `matched`. Without mappings it has no field.
pub fn with_groups(mappings: &[GroupMapping], matched: &[&str]) -> Value {
    let joined =
        Vec::from_iter(mappings.iter().filter(|one| one.member_of.as_deref().is_none_or(|dn| matched.contains(&dn))));
    let primary = joined.iter().find(|one| one.primary).map(|one| &one.name);
    let mut groups = Vec::new();
    for one in &joined {
        let group = json!({"name": one.name, "type": if primary == Some(&one.name) { 1 } else { 2 }});
        if !groups.contains(&group) {
            groups.push(group);
        }
    }
    if mappings.is_empty() { json!({}) } else { json!({"groups": groups}) }
}
