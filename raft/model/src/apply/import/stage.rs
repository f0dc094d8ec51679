//! Creates an import's new users in hidden form. They occupy their names and homes, but stay invisible until the import
//! reveals them all.

use super::preview::spec_to_store;
use crate::apply::{Scope, create_user, validate};
use crate::command::{ImportedUser, MAX_STAGED_USERS};
use crate::event::EventKind;
use crate::{CommandOutput, Origin, Refusal, Reply, Source};

/// The maximum number of users in one step below feature level `FULL_HISTORY`, where they get no events.
const MAX_WITHOUT_EVENTS: usize = 100;

pub(super) fn users(scope: &mut Scope<'_>, mut source: Source, users: &[ImportedUser]) -> Reply {
    let most = if scope.has_full_history() { MAX_STAGED_USERS } else { MAX_WITHOUT_EVENTS };
    if users.len() > most {
        return Err(validate::invalid("users", format_args!("more than {most}")));
    }
    let stopped = users.iter().find_map(|user| {
        let why = stage_user(scope, &mut source, user).err()?;
        Some(CommandOutput::StagedUpTo { username: user.username.clone(), why: why.to_string() })
    });
    scope.put(source);
    Ok(stopped.unwrap_or(CommandOutput::Revision(scope.index)))
}

fn stage_user(scope: &mut Scope<'_>, source: &mut Source, user: &ImportedUser) -> Result<(), Refusal> {
    if scope.state.has_written(source, &user.username) {
        return Ok(());
    }
    let spec = spec_to_store(scope.state, user)?;
    let changes = scope.has_full_history().then(|| scope.changes(None, Some(&spec.fields())));
    scope.without_events(|scope| create_user::write(scope, &user.username, spec))?;
    if let Some(changes) = changes {
        scope.event(EventKind::UserImported { username: user.username.clone(), source: source.name.clone(), changes });
    }
    scope.put(Origin {
        username: user.username.clone(),
        source: source.name.clone(),
        run: source.run,
        created: scope.index,
        revision: scope.index,
        password: user.password,
        before: None,
    });
    source.counts.created += 1;
    source.counts.hidden += 1;
    Ok(())
}
