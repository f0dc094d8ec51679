//! Raises the feature level, which enables behaviour that all members now support.
//!
//! Older entries were applied at the lower level, and are replayed at it too.

use super::{Scope, personal_tokens};
use crate::level::{PERSONAL_TOKENS, REMEMBERS};
use crate::{CommandOutput, Effect, Refusal, Reply, Settings, State};

pub(super) fn apply(scope: &mut Scope<'_>, to: u32) -> Reply {
    let settings = scope.state.settings.clone().ok_or(Refusal::NotInitialised)?;
    if settings.feature_level >= to {
        return Ok(CommandOutput::Nothing);
    }
    scope.put_settings(Settings { feature_level: to, revision: scope.index, ..Settings::clone(&settings) });
    if remembers(scope.state) {
        scope.state.history.keep_changes();
    }
    if settings.feature_level < PERSONAL_TOKENS && to >= PERSONAL_TOKENS {
        personal_tokens::bound_old_tokens(scope);
    }
    scope.effect(Effect::Settings);
    Ok(CommandOutput::Revision(scope.index))
}

pub(super) fn remembers(state: &State) -> bool {
    state.settings.as_ref().is_some_and(|settings| settings.feature_level >= REMEMBERS)
}
