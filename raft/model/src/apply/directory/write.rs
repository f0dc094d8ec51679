//! Stores what a node has made of a directory's answer, and hands held fields back (protocol rules 19.8 and 19.11).

use super::{create, link, remember};
use crate::apply::{Scope, change_user, filesystem, import, replace_user, status, validate};
use crate::command::{AnswerWrite, DirectoryAnswer, ReplaceUser, UserChange, WithFilesystem};
use crate::event::EventKind;
use crate::{
    ByField, CheckedOnly, CommandOutput, DirectoryShare, LogIndex, MappedGroups, Name, Refusal, Reply, Status,
    Suspension, UserSpec, Username,
};

pub(super) fn answer(scope: &mut Scope<'_>, AnswerWrite { identified, given, mapped }: &AnswerWrite) -> Reply {
    let answer = &identified.answer;
    let username = &answer.username;
    link::check(scope.state, identified)?;

    let has_created = scope.state.user(username).map_or(Some(true), |user| scope.state.is_created_by_login(user));
    let done = match answer.expected_revision {
        Some(revision) => update(scope, answer, revision, given.status)?,
        None => {
            if let Some(why) = scope.state.why_not_created(&answer.directory, username) {
                return Err(validate::invalid("username", format_args!("directory {} {why}", answer.directory)));
            }
            create(scope, answer)?
        }
    };

    scope.put(DirectoryShare { username: username.clone(), has_created, mapped: mapped.clone() });
    remember(scope, username, &answer.directory, given.clone(), identified.credentials.clone())?;
    link::answered(scope, identified);
    Ok(done)
}

/// `stated` is the status in the answer.
fn update(scope: &mut Scope<'_>, answer: &DirectoryAnswer, revision: LogIndex, stated: Status) -> Reply {
    let username = answer.username.clone();
    let user = change_user::expect(scope, &username, Some(revision))?;
    if user.rules.checked_by != answer.directory || !scope.state.directory_writes(&user) {
        return Err(Refusal::UserExists { username });
    }

    let closed = scope.state.closed_after_answer(&user, stated);
    let spec = UserSpec { status: closed.status(), ..answer.spec.clone() };
    let replace = ReplaceUser { username, expected_revision: None, spec, keep_password: false };
    let done = match answer.sealed.clone() {
        Some(sealed) => filesystem::apply(scope, &WithFilesystem { change: UserChange::Replace(replace), sealed }),
        None => replace_user::apply(scope, &replace),
    }?;

    status::set(scope, &user.username, closed);
    Ok(done)
}

pub(super) fn dispute(
    scope: &mut Scope<'_>,
    username: &Username,
    revision: LogIndex,
    reason: &str,
    answer: Option<&UserSpec>,
) -> Reply {
    let user = change_user::expect(scope, username, Some(revision))?;
    let source = Name::parse(&user.rules.checked_by).map_err(|error| validate::invalid("checked_by", error.reason))?;

    let reason = format!("{}{source}: {reason:.300}, {}", Suspension::BY_DIRECTORY, Suspension::CHOICE);
    let earlier = scope.state.suspension(username).map(|row| row.given.clone()).unwrap_or_default();
    let given = answer.map_or(earlier, |answer| vec![answer.clone()]);
    let reason = Suspension::shortened(&reason);
    scope.put(Suspension { username: username.clone(), source, reason, given, locks_out: true });

    change_user::follow_groups(scope, &user);
    Ok(CommandOutput::Revoked { revision: scope.index, nodes: scope.state.nodes_with_cuts(username) })
}

/// Gives the directory's values to the held ones among `fields`. Whoever has closed the account keeps it closed.
pub(super) fn release(scope: &mut Scope<'_>, username: &Username, fields: Option<&[String]>) -> Reply {
    let user = change_user::expect(scope, username, None)?;
    if user.rules.checked_by.is_empty() {
        return Err(validate::invalid("username", "no directory checks this user"));
    }
    if let Some(source) = scope.state.source_of(&user).filter(|source| !scope.state.is_retired(source)) {
        let why = format_args!("the import {source} writes this user, so its directory only checks credentials");
        return Err(validate::invalid("username", why));
    }

    let fields = fields.map(|fields| Vec::from_iter(fields.iter().map(String::as_str)));
    let held = scope.state.held_from_directory(&user, fields.as_deref());
    let disputed = scope.state.suspension(username).filter(|row| row.is_by_directory());
    let answered = disputed.and_then(|row| row.given.last().cloned());
    let latest = answered.unwrap_or_else(|| scope.state.last_answered(&user, fields.as_deref()));

    // The keys of a store are not remembered, so only the next answer can move the home.
    let mut spec = user.spec();
    for field in held.iter().filter(|field| **field != "home_dir") {
        spec.copy_field(field, &latest);
    }

    let mut credentials = scope.state.last_answer(&user).map(|row| row.credentials.clone()).unwrap_or_default();
    let given = UserSpec { status: scope.state.answered_status(&user), ..spec.clone() };
    let done = change_user::apply(scope, &user, spec)?;

    if !held.is_empty() {
        let [before, after] = [held, Vec::new()].map(|names| vec![("edited_fields", format!("{names:?}"))]);
        let changes = scope.changes(Some(&before), Some(&after));
        scope.event(EventKind::UserUpdated { username: username.clone(), changes });
    }

    if let Some(fields) = &fields {
        if fields.contains(&"public_keys") {
            credentials.keys = Some(super::held::fingerprints(&given.public_keys));
        }

        let has_mappings = fields.contains(&"groups");
        let groups = if has_mappings { given.groups.clone() } else { Vec::new() };
        let has_created = scope.state.is_created_by_login(&user);
        let mapped = Some(MappedGroups { groups, has_mappings });
        scope.put(DirectoryShare { username: username.clone(), has_created, mapped });
    }

    scope.remove::<CheckedOnly>(username);
    import::end_suspension(scope, username);
    remember(scope, username, &user.rules.checked_by, given, credentials)?;
    Ok(done)
}
