//! Stores the hash of a new join token, and revokes one that a person has made.

use std::sync::Arc;

use super::{Scope, validate};
use crate::command::MakeJoinToken;
use crate::event::EventKind;
use crate::{CommandOutput, Effect, JoinToken, LogTime, Person, Refusal, Reply, Settings, Token, TokenKind};

/// The maximum lifetime of a token. A day is enough, because a token is created when the machine is ready to join.
const MAX_LIFETIME_MS: u64 = 24 * 3_600 * 1_000;
const MAX_JOIN_TOKENS: usize = 64;

pub(super) fn apply(scope: &mut Scope<'_>, command: &MakeJoinToken) -> Reply {
    if command.life_ms == 0 || command.life_ms > MAX_LIFETIME_MS {
        return Err(validate::invalid("life_ms", "it must be between 1 ms and 24 hours"));
    }
    let Some(settings) = scope.state.settings.clone() else { return Err(Refusal::NotInitialised) };
    let mut tokens = settings.join_tokens.clone();
    tokens.retain(|token| token.expires > scope.time);
    if tokens.len() >= MAX_JOIN_TOKENS {
        return Err(validate::invalid("join token", "64 are valid already: wait until one has expired"));
    }
    tokens.push(JoinToken { hash: command.hash, expires: LogTime(scope.time.0 + command.life_ms), redeemed: None });
    scope.put_settings(Settings { join_tokens: tokens, ..Settings::clone(&settings) });
    scope.event(EventKind::JoinTokenMade);
    scope.effect(Effect::Settings);
    Ok(CommandOutput::Revision(scope.index))
}

/// Also lists the join token among the person's tokens. A leaver could else keep it, and get the cluster key by it.
pub(super) fn for_person(scope: &mut Scope<'_>, command: &MakeJoinToken, person: Option<Person>) -> Reply {
    validate::new_hash(scope, &command.hash)?;
    let reply = apply(scope, command)?;

    let now = scope.wall.0;
    let is_expired = |row: &&Arc<Token>| row.kind == TokenKind::Join && !is_stored(scope, &row.hash);
    let expired = Vec::from_iter(scope.state.tokens().filter(is_expired).map(|row| row.name.clone()));
    for name in expired {
        scope.remove::<Token>(&name);
    }

    scope.put(Token {
        name: Token::join_name(&command.hash),
        hash: command.hash,
        permissions: Vec::new(),
        expires_at: now + command.life_ms,
        kind: TokenKind::Join,
        created_at: now,
        updated_at: now,
        revision: scope.index,
        person,
    });
    Ok(reply)
}

fn is_stored(scope: &Scope<'_>, hash: &[u8; 32]) -> bool {
    scope.state.settings().is_some_and(|settings| settings.join_tokens.iter().any(|token| token.hash == *hash))
}

pub(super) fn revoke(scope: &mut Scope<'_>, hash: &[u8; 32]) {
    let Some(mut settings) = scope.state.settings.as_deref().cloned() else { return };

    settings.join_tokens.retain(|token| token.hash != *hash);
    scope.put_settings(settings);
}
