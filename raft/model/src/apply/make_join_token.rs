//! Stores the hash of a new join token.

use super::{Scope, validate};
use crate::command::MakeJoinToken;
use crate::event::EventKind;
use crate::{CommandOutput, Effect, JoinToken, LogTime, Refusal, Reply, Settings};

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
