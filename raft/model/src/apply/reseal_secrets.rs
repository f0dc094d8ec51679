//! Stores secrets that were re-encrypted with a new cluster key. One command holds either all cluster-wide secrets, or
//! a batch of users' storage secrets.

use super::{Scope, validate};
use crate::command::ResealSecrets;
use crate::event::EventKind;
use crate::{CommandOutput, Effect, Refusal, Reply, SealedSecret};

pub(crate) const MAX_RESEALED: usize = 256;

pub(super) fn apply(scope: &mut Scope<'_>, command: &ResealSecrets) -> Reply {
    if command.secrets.len() > MAX_RESEALED {
        return Err(validate::invalid("secrets", "more than 256"));
    }
    let of_users = command.secrets.iter().filter(|(name, ..)| name.starts_with(SealedSecret::OF_USERS)).count();
    if of_users == 0 && command.secrets.len() != scope.state.secrets().count() {
        return Err(validate::invalid("secrets", "some are missing: read them again"));
    }
    for (name, expected, sealed) in &command.secrets {
        let actual = scope.get::<SealedSecret>(name).map_or(0, |secret| secret.revision);
        if actual != *expected {
            return Err(Refusal::RevisionMismatch { expected: *expected, actual });
        }
        validate::sealed(sealed)?;
    }
    for (name, _, sealed) in &command.secrets {
        scope.put(SealedSecret { name: name.clone(), sealed: sealed.clone(), revision: scope.index });
        scope.event(EventKind::SecretChanged { name: name.clone() });
    }
    scope.effect(Effect::Settings);
    Ok(CommandOutput::Revision(scope.index))
}
