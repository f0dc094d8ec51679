//! Hands a user's imported groups to its LDAP server, which can then remove them.

use super::memberships::joined;
use crate::apply::{Scope, change_user, validate};
use crate::change::JsonText;
use crate::event::EventKind;
use crate::{
    CommandOutput, DirectoryShare, FieldChange, ImportedValues, MappedGroups, MemberOf, Name, Reply, State, User,
    UserSpec, Username,
};

impl State {
    /// Decides which of the groups `mapped` an import can hand to the user's server.
    fn handover(&self, user: &User, mapped: &[Name]) -> Vec<MemberOf> {
        let mut handed = Vec::new();
        let Some(row) = self.last_row(user) else { return handed };

        for one in user.groups.iter().filter(|one| mapped.contains(&one.group)) {
            if row.groups.iter().all(|imported| imported.group != one.group) {
                continue;
            }

            // Two groups can have the same restriction. A check of each group alone would hand over both, and lift it.
            let all = [&handed[..], std::slice::from_ref(one)].concat();
            let mut fields = self.lifted_by_loss(user, std::slice::from_ref(one));
            fields.extend(self.lifted_by_loss(user, &all));
            fields.extend(self.refused_fields(user, &row, &all));

            if fields.is_empty() {
                handed = all;
            }
        }
        handed
    }

    fn lifted_by_loss(&self, user: &User, lost: &[MemberOf]) -> Vec<&'static str> {
        let own = user.spec();
        self.lifted_by(user, &own, &without(own.clone(), lost))
    }

    /// Returns why a member would be refused or lose a right, if its server gave these groups in place of its row.
    fn refused_fields(&self, user: &User, row: &UserSpec, handed: &[MemberOf]) -> Vec<&'static str> {
        let row = without(row.clone(), handed);

        let mut fields = self.lifted_fields(user, &user.spec(), &row, handed);
        if self.placed(user, &row, handed) != handed {
            fields.push("permissions");
        }
        fields
    }
}

pub(super) fn apply(scope: &mut Scope<'_>, source: &Name, username: &Username, mapped: &[Name]) -> Reply {
    let user = change_user::expect(scope, username, None)?;
    scope.state.check_not_owned(&user, "groups")?;
    if !scope.state.follows_source(source, username) || user.rules.checked_by.is_empty() {
        return Err(validate::invalid("username", "it is no user of both this source and a directory"));
    }

    let handed = scope.state.handover(&user, mapped);
    if handed.is_empty() {
        return Ok(CommandOutput::Nothing);
    }

    // The user's groups were joined in this order. Another primary group here would count as an admin's edit.
    let groups = joined(&handed, &scope.state.directory_memberships(&user));
    let has_created = scope.state.is_created_by_login(&user);
    let before = scope.state.imported_spec(&user);
    let given = UserSpec { password_hash: None, ..without(before.clone(), &handed) };

    let change =
        FieldChange { field: "imported_groups".into(), before: before.groups.shown(), after: given.groups.shown() };
    scope.event(EventKind::UserUpdated { username: username.clone(), changes: vec![change] });

    let mapped = Some(MappedGroups { groups, has_mappings: true });
    scope.put(DirectoryShare { username: username.clone(), has_created, mapped });
    scope.put(ImportedValues { username: username.clone(), given });
    Ok(CommandOutput::Revision(scope.index))
}

fn without(mut spec: UserSpec, groups: &[MemberOf]) -> UserSpec {
    spec.groups.retain(|one| groups.iter().all(|lost| lost.group != one.group));
    spec
}
