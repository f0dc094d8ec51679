//! Issues the tokens of a person who signs on as an admin (protocol rules 27.1 and 27.2).

use std::sync::Arc;

use super::personal_tokens::{self, expiry_for, person_for};
use super::{Scope, issue_token, make_join_token, put_api_key, put_token, validate};
use crate::command::{PutToken, SignOnCommand, WriteCondition};
use crate::{Person, Refusal, Reply, Token, TotpOwner};

pub(super) fn apply(scope: &mut Scope<'_>, command: &SignOnCommand) -> Reply {
    bounds(command)?;

    match command {
        SignOnCommand::LogIn { token, person } => {
            if scope.state.totp(&TotpOwner::Admin(token.admin.clone())).is_some() {
                let why = format_args!("admin {} needs a one-time code, which sign-on does not ask for", token.admin);
                return Err(validate::invalid("admin", why));
            }
            issue_token::apply(scope, token, Some(person.clone()))
        }
        SignOnCommand::PutToken { token, maker } => {
            let maker = find_maker(scope, maker)?;
            let token = PutToken { expires_at: expiry_for(scope, &maker, token.expires_at), ..token.clone() };
            put_token::apply(scope, &token, person_for(scope, &maker))
        }
        SignOnCommand::PutApiKey { key, maker } => {
            let maker = find_maker(scope, maker)?;
            let mut key = key.clone();
            if key.expected == WriteCondition::Absent {
                key.expires_at = expiry_for(scope, &maker, key.expires_at);
            }
            put_api_key::apply(scope, &key, person_for(scope, &maker))
        }
        SignOnCommand::MakeJoinToken { token, maker } => {
            let maker = find_maker(scope, maker)?;
            make_join_token::for_person(scope, token, person_for(scope, &maker))
        }
        SignOnCommand::KeepToken(command) => personal_tokens::keep(scope, command),
    }
}

pub(super) fn bounds(command: &SignOnCommand) -> Result<(), Refusal> {
    match command {
        SignOnCommand::LogIn { person, .. } => check_person(person),
        SignOnCommand::PutToken { token, .. } => put_token::bounds(token),
        SignOnCommand::PutApiKey { key, .. } => put_api_key::bounds(key),
        SignOnCommand::MakeJoinToken { .. } => Ok(()),
        SignOnCommand::KeepToken(command) => validate::text("name", &command.name, 1, validate::MAX_TEXT),
    }
}

pub(super) fn check_person(person: &Person) -> Result<(), Refusal> {
    Person::check_name(&person.name).map_err(|why| validate::invalid("name", why))?;
    Person::check_subject(&person.identity.subject).map_err(|why| validate::invalid("subject", why))?;
    validate::text("issuer", &person.identity.issuer, 1, validate::MAX_TEXT)
}

/// Refuses a token that was revoked during the request. A leaver could else make a new one behind the revocation.
fn find_maker(scope: &Scope<'_>, maker: &[u8; 32]) -> Result<Arc<Token>, Refusal> {
    let token = scope.state.token_by_hash(maker).cloned();
    token.ok_or_else(|| Refusal::NameNotFound { name: "the caller's token".into() })
}
