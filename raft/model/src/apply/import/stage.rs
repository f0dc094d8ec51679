//! Stages new users in the real table. They reserve their names and homes, but are hidden until the run shows them.

use super::judge::spec_to_store;
use crate::apply::{Scope, create_user, validate};
use crate::command::{ImportedUser, STAGED_AT_ONCE};
use crate::{Done, Origin, Refusal, Reply, Source};

pub(super) fn users(scope: &mut Scope<'_>, mut source: Source, users: &[ImportedUser]) -> Reply {
    if users.len() > STAGED_AT_ONCE {
        return Err(validate::invalid("users", format_args!("more than {STAGED_AT_ONCE}")));
    }
    let stopped = users.iter().find_map(|user| {
        let why = one(scope, &mut source, user).err()?;
        Some(Done::StagedUpTo { username: user.username.clone(), why: why.to_string() })
    });
    scope.put(source);
    Ok(stopped.unwrap_or(Done::Revision(scope.index)))
}

fn one(scope: &mut Scope<'_>, source: &mut Source, user: &ImportedUser) -> Result<(), Refusal> {
    if scope.state.has_written(source, &user.username) {
        return Ok(());
    }
    let spec = spec_to_store(scope.state, user)?;
    scope.without_events(|scope| create_user::write(scope, &user.username, spec))?;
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
