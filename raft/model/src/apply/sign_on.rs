//! Issues the tokens of a person who signs on as an admin (protocol rules 27.1 and 27.2).

use super::{Scope, issue_token, make_join_token, put_api_key, put_token, validate};
use crate::command::SignOnCommand;
use crate::{Person, Refusal, Reply, TotpOwner};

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
        SignOnCommand::PutToken { token, maker } => put_token::apply(scope, token, person_of(scope, maker)?),
        SignOnCommand::PutApiKey { key, maker } => put_api_key::apply(scope, key, person_of(scope, maker)?),
        SignOnCommand::MakeJoinToken { token, maker } => {
            make_join_token::for_person(scope, token, person_of(scope, maker)?)
        }
    }
}

pub(super) fn bounds(command: &SignOnCommand) -> Result<(), Refusal> {
    match command {
        SignOnCommand::LogIn { person, .. } => check_person(person),
        SignOnCommand::PutToken { token, .. } => put_token::bounds(token),
        SignOnCommand::PutApiKey { key, .. } => put_api_key::bounds(key),
        SignOnCommand::MakeJoinToken { .. } => Ok(()),
    }
}

pub(super) fn check_person(person: &Person) -> Result<(), Refusal> {
    Person::check_name(&person.name).map_err(|why| validate::invalid("name", why))?;
    Person::check_subject(&person.identity.subject).map_err(|why| validate::invalid("subject", why))?;
    validate::text("issuer", &person.identity.issuer, 1, validate::MAX_TEXT)
}

/// Refuses a token that was revoked during the request. A leaver could else make a new one behind the revocation.
fn person_of(scope: &Scope<'_>, maker: &[u8; 32]) -> Result<Option<Person>, Refusal> {
    let token = scope.state.token_by_hash(maker);
    let token = token.ok_or_else(|| Refusal::NameNotFound { name: "the caller's token".into() })?;
    Ok(token.person.clone())
}
