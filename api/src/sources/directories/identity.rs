//! Finds the record that an answer is about. Apply checks the result again (protocol rule 19.5).

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::{State, User, Username};

use super::{Answer, Entry};

/// How far an LDAP server's clock may be ahead. Kerberos allows as much.
const CLOCK_SKEW_MS: u64 = 5 * 60_000;

pub(super) enum Identity {
    /// The name of the record, which may not exist yet.
    Record(Username),
    /// A user of this directory whose name differs only by case.
    Perhaps(Arc<User>),
    /// A refusal. The text continues "directory NAME".
    Conflict(String),
}

/// `asked` is the name that the directory was asked about.
pub(super) fn of(state: &State, directory: &str, asked: &str, answer: &Answer) -> Identity {
    let username = match answer.entry.as_ref().map(|entry| of_entry(state, directory, asked, entry)) {
        Some(Err(why)) => return Identity::Conflict(why),
        Some(Ok(Some(username))) => username,
        Some(Ok(None)) | None => &answer.username,
    };
    if state.linked_entry(directory, username).zip(answer.entry_id()).is_some_and(|(owner, id)| owner != id) {
        return Identity::Conflict(another_entry(username));
    }
    let spelled = if state.user(username).is_none() { state.users_spelled(&name::cases(username)) } else { Vec::new() };
    match spelled.first() {
        None => Identity::Record(username.clone()),
        Some(other) if other.rules.checked_by != directory || answer.entry.is_some() => {
            Identity::Conflict(format!("names {username}, but {} exists", other.username))
        }
        // The directory itself says that the stored spelling is this user's.
        Some(other) if other.username.as_str() == asked => Identity::Record(other.username.clone()),
        Some(other) => Identity::Perhaps(Arc::clone(other)),
    }
}

/// Returns the name that an entry owns. An entry without a link gets the record that has any of its names.
fn of_entry<'a>(state: &'a State, directory: &str, asked: &str, entry: &Entry) -> Result<Option<&'a Username>, String> {
    if let Some(username) = state.linked_name(directory, &entry.id) {
        return Ok(Some(username));
    }
    let spellings = |name| state.users_spelled(&name::cases(name)).into_iter().chain(state.user(name));
    let own = entry.names.iter().flat_map(spellings).filter(|user| user.rules.checked_by == directory);
    match Vec::from_iter(BTreeSet::from_iter(own.map(|user| &user.username)))[..] {
        [] => of_alias(state, directory, asked, entry),
        [one] if state.user(one).is_some_and(|user| is_newer(state, entry, user)) => Err(another_entry(one)),
        [one] => Ok(Some(one)),
        [one, other, ..] => {
            Err(format!("has one entry for the users {one} and {other}: choose with `flotilla directory link`"))
        }
    }
}

/// Returns the record that has another name of the entry, such as its mail address. A new user would escape that
/// record's restrictions.
fn of_alias<'a>(state: &'a State, directory: &str, asked: &str, entry: &Entry) -> Result<Option<&'a Username>, String> {
    let own = |typed: &str| name::find_login_user(state, typed).filter(|user| user.rules.checked_by == directory);
    if let Some(user) = own(asked) {
        return if is_newer(state, entry, user) {
            Err(another_entry(&user.username))
        } else {
            Ok(Some(&user.username))
        };
    }

    // Only a search for the alias shows that no other entry has it too, so this login must not claim the record.
    let spelled = entry.aliases.iter().flat_map(|alias| state.users_spelled(&name::cases(alias)));
    let mut unlinked = spelled.filter(|user| state.linked_entry(directory, &user.username).is_none());
    match unlinked.find(|user| user.rules.checked_by == directory) {
        Some(user) => {
            Err(format!("has an entry that may be the user {}, who must log in under that name", user.username))
        }
        None => Ok(None),
    }
}

/// Returns whether the entry was made after the last login that the directory decided for `user`. Another entry had the
/// name then.
fn is_newer(state: &State, entry: &Entry, user: &User) -> bool {
    let last_login = state.activity(&user.username).last_login.max(user.created_at);
    let is_late = unix_ms(&entry.created).is_some_and(|created| created > last_login + CLOCK_SKEW_MS);
    is_late && state.last_answer(user).is_some()
}

/// Parses a time such as `20260131235959Z`.
fn unix_ms(text: &str) -> Option<u64> {
    let digits = text.strip_suffix('Z')?.get(..14)?;
    let seconds = flotilla_auth::utc::parse("%Y%m%d%H%M%S", digits)?;

    u64::try_from(seconds * 1_000).ok()
}

fn another_entry(username: &Username) -> String {
    format!("has another entry than the one that owns the name {username} and its files: see `flotilla directory link`")
}
