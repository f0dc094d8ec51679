//! Adopts and drops the groups and keys that a directory gave before it only checked credentials.

use crate::apply::{Scope, change_user, import, validate};
use crate::change::JsonText;
use crate::command::SettleLeftovers;
use crate::event::EventKind;
use crate::{
    CommandOutput, DirectoryShare, DirectoryUser, FieldChange, HookCredentials, Leftovers, MappedGroups, Reply, State,
    Status, User, UserSpec,
};

impl State {
    /// Returns what an undo restores of a user once its directory's answers are forgotten.
    pub(super) fn values_without_answers(&self, user: &User) -> UserSpec {
        // Restored leftovers would count as an admin's, so the directory could never revoke them.
        let mut spec = if self.leftovers(user).is_empty() { user.spec() } else { self.without_leftovers(user) };

        // Such a user returns without a row, and without the groups that restricted it.
        if !user.rules.checked_by.is_empty() && self.creator(user).is_some() {
            spec.status = Status::Disabled;
        }
        spec
    }

    /// Returns the user's own values without its leftovers. The home in force stays, because the files are there.
    fn without_leftovers(&self, user: &User) -> UserSpec {
        let Leftovers { groups, keys } = self.leftovers(user);
        let mut spec = user.spec();
        spec.public_keys.retain(|line| !keys.contains(line));
        spec.groups.retain(|one| !groups.contains(one));

        // A leftover can be a group of the row that the directory has made the primary one. The user must keep that
        // group as the row has it.
        let mut imported = self.imported_memberships(user);
        imported.retain(|one| groups.iter().any(|dropped| dropped.group == one.group));
        spec.groups.extend(imported);

        if self.with_inherited(user, spec.clone()).home != user.home {
            spec.home = user.home.clone();
        }
        spec
    }
}

pub(super) fn settle(scope: &mut Scope<'_>, command: &SettleLeftovers) -> Reply {
    let username = &command.username;
    let user = change_user::expect(scope, username, None)?;
    let leftovers = scope.state.leftovers(&user);
    if leftovers.is_empty() {
        return Ok(CommandOutput::Revision(user.revision));
    }

    let mut done = CommandOutput::Revision(scope.index);
    if command.adopts {
        scope.state.check_not_owned(&user, "username")?;

        let before = Some(user.rules.checked_by.clone()).shown();
        let change = FieldChange { field: "groups_and_keys_of".into(), before, after: None::<String>.shown() };
        scope.event(EventKind::UserUpdated { username: username.clone(), changes: vec![change] });
    } else {
        let spec = scope.state.without_leftovers(&user);
        if spec.home != *user.own_home() && spec.home.is_on_own_store() {
            return Err(validate::invalid("groups", "the home is on the store of one of them, so adopt them"));
        }
        done = change_user::apply(scope, &user, spec)?;
    }

    forget(scope, &user);
    Ok(done)
}

/// Forgets which groups and keys the directory gave.
fn forget(scope: &mut Scope<'_>, user: &User) {
    let username = &user.username;
    let answer = match scope.get::<DirectoryUser>(username) {
        Some(answer) if scope.state.creator(user).is_some() => answer,
        _ => return import::forget_answers(scope, username),
    };

    // Without these two records, the user would count as an admin's. A later row could then not disable it.
    let has_created = scope.state.is_created_by_login(user);
    let mapped = Some(MappedGroups { groups: Vec::new(), has_mappings: true });
    scope.put(DirectoryShare { username: username.clone(), has_created, mapped });

    let given = UserSpec { groups: Vec::new(), public_keys: Vec::new(), ..answer.given.clone() };
    let credentials = HookCredentials { keys: Some(Vec::new()), has_password: false };
    scope.put(DirectoryUser { given, credentials, unedited_revision: 0, ..DirectoryUser::clone(&answer) });
}
