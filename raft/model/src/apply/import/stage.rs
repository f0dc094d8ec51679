//! Creates an import's new users in hidden form. They occupy their names and homes, but stay invisible until the import
//! reveals them all.

use super::secret;
use crate::apply::{Scope, create_user, validate};
use crate::command::{ImportedUser, MAX_STAGED_USERS, UserSecrets};
use crate::event::EventKind;
use crate::{CommandOutput, Origin, Refusal, Reply, Source, State};

/// The maximum number of users in one step below feature level `FULL_HISTORY`, where they get no events.
const MAX_WITHOUT_EVENTS: usize = 100;

/// The bytes of rules and groups that take as long to merge and store as one plain user.
const BYTES_PER_USER: usize = 1_024;

impl State {
    /// Returns for how many of a step's [`MAX_STAGED_USERS`] a user counts.
    pub fn staging_weight(&self, ImportedUser { spec, .. }: &ImportedUser, secrets: &UserSecrets) -> usize {
        if spec.groups.is_empty() && spec.rules.is_empty() && secrets == UserSecrets::NONE {
            return 1;
        }
        let groups: usize = self.active_groups(&spec.groups).map(|(_, group)| validate::stored_size(group)).sum();
        2 + spec.rules.mounts.len() / 8 + (groups + validate::stored_size(&(&spec.rules, secrets))) / BYTES_PER_USER
    }
}

pub(super) fn users<'a>(
    scope: &mut Scope<'_>,
    mut source: Source,
    mut users: impl ExactSizeIterator<Item = (&'a ImportedUser, &'a UserSecrets)>,
) -> Reply {
    let most = if scope.has_full_history() { MAX_STAGED_USERS } else { MAX_WITHOUT_EVENTS };
    if users.len() > most {
        return Err(validate::invalid("users", format_args!("more than {most}")));
    }
    let stopped = users.find_map(|(user, secrets)| {
        let why = stage_user(scope, &mut source, user, secrets).err()?;
        Some(CommandOutput::StagedUpTo { username: user.username.clone(), why: why.to_string() })
    });
    scope.put(source);
    Ok(stopped.unwrap_or(CommandOutput::Revision(scope.index)))
}

pub(super) fn stage_user(
    scope: &mut Scope<'_>,
    source: &mut Source,
    user: &ImportedUser,
    secrets: &UserSecrets,
) -> Result<(), Refusal> {
    if scope.state.has_written(source, &user.username) {
        return Ok(());
    }
    create(scope, source, user, secrets)?;
    source.counts.created += 1;
    source.counts.hidden += 1;
    Ok(())
}

pub(super) fn create(
    scope: &mut Scope<'_>,
    source: &Source,
    user: &ImportedUser,
    secrets: &UserSecrets,
) -> Result<(), Refusal> {
    secret::check(scope, &user.username, secrets)?;
    check_password(user)?;
    let spec = user.spec.clone();
    let changes = scope.has_full_history().then(|| scope.changes(None, Some(&spec.fields())));
    scope.without_events(|scope| create_user::write(scope, &user.username, spec))?;
    crate::apply::status::replace(scope, &user.username, crate::Party::Import, user.spec.status);
    secret::store(scope, &user.username, secrets);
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
    Ok(())
}

pub(super) fn check_password(user: &ImportedUser) -> Result<(), Refusal> {
    if user.password.is_some() != user.spec.password_hash.is_some() {
        return Err(validate::invalid("password", "a new one needs its hash and its mark"));
    }
    Ok(())
}
