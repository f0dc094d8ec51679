//! Decides which groups, folders, roles and automations an admin with a role sees, and which of their users.

use flotilla_model::{
    AutomationSpec, FolderSpec, GroupSpec, Membership, Name, RecordKind, Referrer, RoleSpec, State, User,
};

use crate::service::Caller;

const MAX_NAMED: usize = 1000;

/// The records that refer to another one.
#[derive(Default)]
pub struct ReferrerNames {
    pub users: Vec<String>,
    pub admins: Vec<String>,
    pub groups: Vec<String>,
}

/// Returns whether the caller may know of a record. An admin with a role sees the groups and folders that apply to its
/// users, and those that are only a name.
pub fn sees_record(caller: &Caller, state: &State, kind: RecordKind, name: &Name) -> bool {
    let is_only_a_name = match kind {
        RecordKind::Group => state.record::<GroupSpec>(name).is_some_and(|group| !group.spec.has_settings()),
        RecordKind::Folder => state
            .record::<FolderSpec>(name)
            .is_some_and(|folder| folder.spec.mapped_path.is_empty() && folder.spec.root.is_none()),
        RecordKind::Automation => {
            let row = state.record::<AutomationSpec>(name);
            return caller.role.is_none() || row.is_some_and(|row| row.spec.owner == caller.role);
        }
        RecordKind::Role => return caller.role.as_ref().is_none_or(|own| own == name),
        _ => return true,
    };
    caller.role.is_none() || is_only_a_name || applies_to_own_user(caller, state, kind, name)
}

/// Returns a role's description. The role's own admins get none, because it may hold the operator's notes on them.
pub(crate) fn visible_description(caller: &Caller, role: &RoleSpec) -> String {
    if caller.role.is_none() { role.description.clone() } else { String::new() }
}

fn applies_to_own_user(caller: &Caller, state: &State, kind: RecordKind, name: &Name) -> bool {
    let inherits =
        |user: &User| user.groups.iter().any(|one| one.group == *name && one.membership != Membership::Plain);
    state.referrers(kind, name).any(|referrer| match referrer {
        Referrer::User(username) => {
            state.user(username).is_some_and(|user| caller.sees(user) && (kind == RecordKind::Folder || inherits(user)))
        }
        Referrer::Group(group) => applies_to_own_user(caller, state, RecordKind::Group, group),
        _ => false,
    })
}

/// Lists up to 1,000 users, admins and groups that refer to a record, without those that the caller may not see.
pub fn visible_referrers(caller: &Caller, state: &State, kind: RecordKind, name: &Name) -> ReferrerNames {
    let mut by = ReferrerNames::default();
    let seen = |referrer: &&Referrer| match referrer {
        Referrer::User(name) => state.user(name).is_some_and(|user| caller.sees(user)),
        Referrer::Group(name) => sees_record(caller, state, RecordKind::Group, name),
        _ => true,
    };
    for referrer in state.referrers(kind, name).filter(seen).take(MAX_NAMED) {
        match referrer {
            Referrer::User(name) => by.users.push(name.to_string()),
            Referrer::Admin(name) => by.admins.push(name.to_string()),
            Referrer::Group(name) => by.groups.push(name.to_string()),
            Referrer::Folder(_) | Referrer::Role(_) | Referrer::Automation(_) => {}
        }
    }
    by
}
