//! Keeps one record for each outside user, whatever the user is called (protocol rule 19.5).

use crate::apply::portal::bindings;
use crate::apply::{Scope, change_user, validate};
use crate::change::JsonText;
use crate::command::IdentifiedAnswer;
use crate::event::EventKind;
use crate::{CommandOutput, DirectoryLink, FieldChange, Refusal, Reply, State};

/// Refuses an answer that would give a user a second record, or give a record to another entry.
pub(in crate::apply) fn check(
    state: &State,
    IdentifiedAnswer { answer, entry, cases, .. }: &IdentifiedAnswer,
) -> Result<(), Refusal> {
    let (directory, username) = (&answer.directory, &answer.username);
    let own_name =
        entry.as_ref().and_then(|entry| state.linked_name(directory, entry)).filter(|name| *name != username);
    let ids = state.linked_entry(directory, username).zip(entry.as_deref());
    let taken = ids.filter(|(owner, entry)| owner != entry).map(|_| username);
    let spelled = if answer.expected_revision.is_none() { state.users_spelled(cases) } else { Vec::new() };
    match own_name.or(taken).or(spelled.first().map(|user| &user.username)) {
        Some(username) => Err(Refusal::UserExists { username: username.clone() }),
        None => Ok(()),
    }
}

/// Links the user of a stored answer, if the user has no link yet.
pub(in crate::apply) fn answered(scope: &mut Scope<'_>, IdentifiedAnswer { answer, entry, .. }: &IdentifiedAnswer) {
    let Some(entry) = entry.clone().filter(|entry| !entry.is_empty()) else { return };
    let row = DirectoryLink { username: answer.username.clone(), directory: answer.directory.clone(), entry };
    if answer.expected_revision.is_none() { scope.put(row) } else { write(scope, &row) }
}

/// Links a user at a login that stores nothing else. Another node may have linked the name or the entry meanwhile.
pub(super) fn checked(scope: &mut Scope<'_>, row: &DirectoryLink) -> Reply {
    let user = change_user::expect(scope, &row.username, None)?;
    let has_other_name = scope.state.linked_name(&row.directory, &row.entry).is_some_and(|name| *name != row.username);
    let has_other_entry = scope.state.linked_entry(&row.directory, &row.username).is_some_and(|id| id != row.entry);
    if user.rules.checked_by != row.directory || has_other_name || has_other_entry {
        return Err(Refusal::UserExists { username: row.username.clone() });
    }

    write(scope, row);
    Ok(CommandOutput::Revision(scope.index))
}

/// Gives a name to the entry that an admin has chosen. The entry loses its name, if that is a deleted user's.
pub(super) fn replace(scope: &mut Scope<'_>, row: &DirectoryLink) -> Reply {
    if scope.state.user(&row.username).is_some_and(|user| user.rules.checked_by != row.directory) {
        return Err(validate::invalid(
            "username",
            format_args!("directory {} does not check this user", row.directory),
        ));
    }
    if let Some(other) =
        scope.state.linked_name(&row.directory, &row.entry).filter(|name| **name != row.username).cloned()
    {
        if let Some(user) = scope.state.user(&other) {
            let advice = match scope.state.owner_of(user) {
                Some(_) => "take that user over and delete it first, or let the row keep that name",
                None => "delete that user first",
            };
            return Err(validate::invalid("username", format_args!("the entry is user {other}: {advice}")));
        }
        write(scope, &DirectoryLink { username: other, entry: String::new(), ..row.clone() });
    }
    write(scope, row);

    // The account may now be another person's, whom the bound one must not log in as.
    match scope.state.user(&row.username).cloned() {
        Some(user) if scope.state.binding(&row.username).is_some() => bindings::unbind(scope, &user),
        _ => Ok(CommandOutput::Revision(scope.index)),
    }
}

/// Stores or removes a link, and records the change in the history.
fn write(scope: &mut Scope<'_>, row: &DirectoryLink) {
    let before = scope.state.linked_entry(&row.directory, &row.username).map(String::from);
    let after = Some(row.entry.clone()).filter(|entry| !entry.is_empty());
    match after {
        _ if before == after => return,
        Some(_) => scope.put(row.clone()),
        None => _ = scope.remove::<DirectoryLink>(&row.username),
    }
    let change = FieldChange { field: "directory_entry".into(), before: before.shown(), after: after.shown() };
    scope.event(EventKind::UserUpdated { username: row.username.clone(), changes: vec![change] });
}
