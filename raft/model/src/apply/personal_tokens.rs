//! Bounds the life of the tokens and API keys that a person makes after a sign-on (protocol rule 27.6).

use std::sync::Arc;

use super::{Scope, delete_token, validate};
use crate::change::JsonText;
use crate::command::{DeleteToken, KeepToken};
use crate::event::EventKind;
use crate::level::PERSONAL_TOKENS;
use crate::{CommandOutput, Effect, FieldChange, Name, Person, RecordKind, Refusal, Reply, Token, TokenKind};

/// The time that an operator has to replace or keep the tokens from before the bound.
const GRACE_MS: u64 = 30 * Person::TOKEN_LIFETIME_MS;

fn applies(scope: &Scope<'_>) -> bool {
    scope.state.feature_level() >= PERSONAL_TOKENS
}

/// Returns the earlier of two expiries, of which 0 means never.
fn earlier(one: u64, other: u64) -> u64 {
    [one, other].into_iter().filter(|time| *time != 0).min().unwrap_or(0)
}

/// Returns the person of a token that `maker` makes.
pub(super) fn person_for(scope: &Scope<'_>, maker: &Token) -> Option<Person> {
    let mut person = maker.person.clone()?;
    if let TokenKind::Login { admin } = &maker.kind
        && applies(scope)
    {
        person.admin = Some(admin.clone());
    }
    Some(person)
}

/// Returns the expiry of a token that `maker` makes.
pub(super) fn expiry_for(scope: &Scope<'_>, maker: &Token, asked: u64) -> u64 {
    if !applies(scope) || maker.person.is_none() {
        return asked;
    }

    // Only a sign-on begins a new day. Otherwise a leaver's token could make its own successor, day after day.
    let inherited = if maker.maker().is_some() { maker.expires_at } else { 0 };
    earlier(earlier(asked, inherited), scope.wall.0 + Person::TOKEN_LIFETIME_MS)
}

/// Returns the expiry of an API key after an update. An edit must not undo the bound.
pub(super) fn expiry_after_update(scope: &Scope<'_>, before: Option<&Token>, asked: u64) -> u64 {
    match before {
        Some(key) if applies(scope) && key.person.is_some() => earlier(asked, key.expires_at),
        _ => asked,
    }
}

/// Gives an end to each token that a person has made at an earlier level.
pub(super) fn bound_old_tokens(scope: &mut Scope<'_>) {
    let tokens = Vec::from_iter(scope.state.tokens().filter(|token| token.maker().is_some()).map(Arc::clone));

    scope.beside_budget(|scope| {
        for token in tokens {
            let expires_at = earlier(token.expires_at, scope.wall.0 + GRACE_MS);
            if expires_at != token.expires_at {
                replace(scope, &token, Token { expires_at, ..Token::clone(&token) });
            }
        }
    });
}

/// Removes all that people have made while they were signed on as `admin`.
pub(super) fn end_with_admin(scope: &mut Scope<'_>, admin: &Name) {
    let is_meant = |person: &Person| person.admin.as_ref() == Some(admin);
    let tokens = scope.state.tokens().filter(|token| token.person.as_ref().is_some_and(is_meant));
    let names = Vec::from_iter(tokens.map(|token| token.name.clone()));

    scope.beside_budget(|scope| {
        for name in names {
            delete_token::apply(scope, &DeleteToken { name, expected_revision: None }).expect("the token exists");
        }
    });
}

pub(super) fn keep(scope: &mut Scope<'_>, KeepToken { name, expires_at }: &KeepToken) -> Reply {
    let token = scope.get::<Token>(name).ok_or_else(|| Refusal::NameNotFound { name: format!("token {name}") })?;
    if token.maker().is_none() {
        return Err(validate::invalid("name", format_args!("{name} is no token or API key that a person has made")));
    }

    replace(scope, &token, Token { person: None, expires_at: *expires_at, ..Token::clone(&token) });
    Ok(CommandOutput::Revision(scope.index))
}

fn replace(scope: &mut Scope<'_>, before: &Token, after: Token) {
    let mut changes = scope.changes(Some(&before.fields()), Some(&after.fields()));
    if before.person != after.person {
        let shown = |token: &Token| token.person.as_ref().map(|person| person.name.clone()).shown();
        changes.push(FieldChange { field: "person".into(), before: shown(before), after: shown(&after) });
    }

    let (kind, name) = match &after.kind {
        TokenKind::ApiKey { id, .. } => (RecordKind::ApiKey, id.to_string()),
        _ => (RecordKind::Token, after.name.clone()),
    };
    scope.put(Token { updated_at: scope.wall.0, revision: scope.index, ..after });
    scope.event(EventKind::RecordUpdated { kind, name, changes });
    scope.effect(Effect::Settings);
}
