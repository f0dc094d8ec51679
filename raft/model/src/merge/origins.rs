//! Finds the group that each of a user's values comes from, by repeating the merge one group at a time.

use std::collections::BTreeSet;
use std::mem::take;

use super::Member;
use crate::change::JsonText;
use crate::{Membership, Name, State, User, UserSpec};

/// A value, or one entry of a list, that a user has from a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inherited {
    /// The field's name, such as `quota_size` or `allowed_ip`.
    pub field: String,
    /// JSON text.
    pub value: String,
    pub group: Name,
}

impl State {
    /// Returns what a user has from its groups. All other values are the user's own.
    pub fn inherited(&self, user: &User) -> Vec<Inherited> {
        if user.own.is_none() || user.lockout().is_some() {
            return Vec::new();
        }
        let member = Member { username: &user.username, role: user.role.as_ref(), created_at: user.created_at };
        let (mut spec, mut inherited) = (user.spec(), Vec::new());
        let mut known = BTreeSet::from_iter(entries(spec.clone()));
        for (membership, group) in self.active_groups(&user.groups) {
            if member.inherit(&mut spec, membership, group).is_ok() {
                let new = entries(spec.clone()).into_iter().filter(|entry| known.insert(entry.clone()));
                inherited.extend(new.map(|(field, value)| Inherited {
                    field: field.into(),
                    value,
                    group: membership.group.clone(),
                }));
            }
        }
        inherited
    }

    /// Returns the user's primary group, if its permissions for `/` replace the user's own.
    pub fn group_at_top(&self, user: &User) -> Option<Name> {
        let (first, group) = self.active_groups(&user.groups).next()?;
        let replaces = first.membership == Membership::Primary && group.settings.permissions.contains_key("/");
        replaces.then(|| first.group.clone())
    }

    /// Returns the last group that changes `value` for a user. Without one, the user's own settings decide it.
    pub fn deciding_group<T: PartialEq>(&self, user: &User, value: impl Fn(&UserSpec) -> T) -> Option<Name> {
        user.own.as_ref().filter(|own| own.lockout.is_none())?;
        let member = Member { username: &user.username, role: user.role.as_ref(), created_at: user.created_at };
        let mut spec = user.spec();
        let changing = self.active_groups(&user.groups).filter(|(membership, group)| {
            let before = value(&spec);
            member.inherit(&mut spec, membership, group).is_ok() && value(&spec) != before
        });
        changing.last().map(|(membership, _)| membership.group.clone())
    }
}

/// Returns a user's fields, with one row for each entry of the lists that groups can add to.
fn entries(mut spec: UserSpec) -> Vec<(&'static str, String)> {
    fn rows<T: JsonText>(field: &'static str, list: &mut Vec<T>) -> Vec<(&'static str, String)> {
        list.drain(..).map(|item| (field, item.shown())).collect()
    }
    let permissions = take(&mut spec.permissions).into_iter().map(|entry| crate::rights::Permissions::from([entry]));
    let lists = [
        rows("permissions", &mut permissions.collect()),
        rows("allowed_ip", &mut spec.filters.allowed_ip),
        rows("denied_ip", &mut spec.filters.denied_ip),
        rows("denied_login_methods", &mut spec.filters.denied_login_methods),
        rows("denied_protocols", &mut spec.filters.denied_protocols),
        vec![("max_upload_file_size", take(&mut spec.filters.max_upload_file_size).shown())],
        rows("virtual_folders", &mut spec.rules.mounts),
        rows("file_patterns", &mut spec.rules.file_patterns),
        rows("access_time", &mut spec.rules.access_times),
        rows("retention", &mut spec.rules.retention),
        rows("two_factor_protocols", &mut spec.rules.two_factor_protocols),
        rows("ftp_data_addresses", &mut spec.rules.ftp_data_addresses),
        rows("portal", &mut spec.rules.portal),
        rows("web_client", &mut spec.rules.web_client),
    ];
    [spec.fields(), lists.concat()].concat()
}
