//! Decides which users a directory writes, and what its answer does to their held fields (protocol rules 19.8 and 19.11).
//!
//! `fields` are those that a server writes: an LDAP server, or Tahoe's account server. `None` stands for a hook, which
//! writes all fields.

use std::collections::BTreeSet;

use crate::apply::import::{has_key, may_outlast_credential, retained};
use crate::apply::narrowing;
use crate::{
    ByField, Followed, KeyFingerprint, MappedGroups, MemberOf, Membership, State, User, UserSpec, Username, WallTime,
};

/// The fields in which a group only gives. A directory's group may do that to any user that it gets.
const GRANTS: [&str; 5] = ["public_keys", "virtual_folders", "portal", "allow_certificates", "ftp_data_addresses"];

/// A user after its directory's answer.
pub struct FollowedAnswer {
    pub spec: UserSpec,
    /// What counts as the directory's values from now on.
    pub given: UserSpec,
    pub mapped: Option<MappedGroups>,
    /// The keys of a server's entry, as far as they count as the server's.
    pub listed_keys: Vec<KeyFingerprint>,
    /// Why the user must be suspended.
    pub dispute: Option<String>,
}

impl FollowedAnswer {
    /// Returns a user that has only what its directory gives.
    pub fn of_new_user(answer: UserSpec, fields: Option<&[&str]>) -> Self {
        Self::new(answer.clone(), answer, fields, None)
    }

    fn new(spec: UserSpec, given: UserSpec, fields: Option<&[&str]>, dispute: Option<String>) -> Self {
        let mapped = fields
            .map(|fields| MappedGroups { groups: given.groups.clone(), has_mappings: fields.contains(&"groups") });
        FollowedAnswer { spec, listed_keys: fingerprints(&given.public_keys), given, mapped, dispute }
    }
}

impl State {
    /// Returns whether the user's directory has created it, or has been handed it.
    pub fn directory_writes(&self, user: &User) -> bool {
        let is_handed = match self.source_of(user) {
            Some(source) => self.is_retired(source),
            None => self.checked_only.get(&user.username).is_none(),
        };
        is_handed && !user.rules.checked_by.is_empty()
    }

    /// Returns whether LDAP or Tahoe has answered for a user, and no hook.
    pub fn is_of_server(&self, user: &User) -> bool {
        self.mapped_groups(user).is_some() || self.linked_entry(&user.rules.checked_by, &user.username).is_some()
    }

    /// Returns why a directory must not create a user. The text continues "directory NAME".
    pub fn why_not_created(&self, directory: &str, username: &Username) -> Option<String> {
        let mut sources = self.sources().map(|source| &source.name);
        if let Some(source) = sources.find(|source| self.directories_of(source).any(|name| name == directory)) {
            return Some(format!("creates no user while it checks those of the import {source}"));
        }

        // A lookup has the name of its import.
        let was_imported = self.origin(username).is_some_and(|origin| origin.source.as_str() == directory);
        was_imported.then(|| "names a user who was removed here: an import with `--overwrite` adds it again".to_owned())
    }

    /// Returns the fields of its directory in which a user keeps an admin's value.
    pub fn held_from_directory(&self, user: &User, fields: Option<&[&str]>) -> Vec<&'static str> {
        let mut held = user.spec().differing(&self.last_answered(user, fields));
        held.retain(|field| fields.is_none_or(|fields| fields.contains(field)));
        held
    }

    /// Returns the user with its directory's last values in the directory's fields.
    /// The first answer finds the user's own values there, and so replaces them.
    pub(super) fn last_answered(&self, user: &User, fields: Option<&[&str]>) -> UserSpec {
        let answer = self.last_answer(user).map(|row| &row.given);
        let Some(fields) = fields else { return answer.cloned().unwrap_or_else(|| user.spec()) };

        let mut last = user.spec();
        if let Some(answer) = answer {
            for field in fields {
                last.copy_field(field, answer);
            }
        }
        if answer.is_some() && fields.contains(&"public_keys") {
            last.public_keys.retain(|line| self.is_listed_key(user, line));
        }

        match self.mapped_groups(user) {
            Some(mapped) => last.groups.clone_from(&mapped.groups),
            None if !fields.contains(&"groups") => last.groups.clear(),
            None => {}
        }
        last
    }

    /// Returns what a completed answer does to a user whom its directory writes.
    pub fn follow_answer(&self, user: &User, answer: &UserSpec, fields: Option<&[&str]>) -> FollowedAnswer {
        let mut last = self.last_answered(user, fields);
        if fields.is_none() {
            self.adopt_repeated_grants(user, &mut last, answer);
        }

        let now = self.stated(user, &last, answer, fields);
        let is_mapped = |field: &str| fields.is_none_or(|fields| fields.contains(&field));

        let followed = Followed::new(&user.spec(), &last, &now, is_mapped);
        let why = self.why_disputed(user, &last, &followed);

        let spec = UserSpec { status: self.closed_after_answer(user, answer.status).status(), ..followed.values };
        let given = UserSpec { status: answer.status, ..followed.given };
        let dispute = why.map(|why| format!("{why}: drop the edit with `directory reset NAME`"));
        FollowedAnswer::new(spec, given, fields, dispute)
    }

    /// Makes each held value a hook's own that the hook states too, and that grants more than its `last` one.
    /// Otherwise the hook's return to its last value would look like no change, and would revoke nothing.
    fn adopt_repeated_grants(&self, user: &User, last: &mut UserSpec, answer: &UserSpec) {
        let own = user.spec();
        let differing = answer.differing(&own);

        for field in last.differing(&own) {
            let mut adopted = last.clone();
            adopted.copy_field(field, &own);

            let is_repeated = !differing.contains(&field) && field != "home_dir";
            if is_repeated && !self.lifted_by(user, last, &adopted).is_empty() {
                *last = adopted;
            }
        }
    }

    /// Returns what the directory itself says in an answer, which the node has completed from the stored user.
    fn stated(&self, user: &User, last: &UserSpec, answer: &UserSpec, fields: Option<&[&str]>) -> UserSpec {
        let mut now = answer.clone();
        let is_repeated = |field: &&str| match fields {
            // A hook gets the stored user. If a repeated edit counted as the hook's, its next answer would drop it.
            None => !answer.differing(&user.spec()).contains(field),
            Some(fields) => !fields.contains(field),
        };
        for field in last.differing(answer).into_iter().filter(is_repeated) {
            now.copy_field(field, last);
        }

        // A server that maps no group any longer takes back those that it gave.
        if fields.is_some_and(|fields| !fields.contains(&"groups")) {
            now.groups.clear();
        }

        // Another order is no change of a held field. Neither is the kind that an earlier level gave to a membership.
        let held = user.spec().differing(last);
        if held.contains(&"public_keys") && fingerprints(&now.public_keys) == fingerprints(&last.public_keys) {
            now.public_keys.clone_from(&last.public_keys);
        }
        let is_placed = fields.is_some() && (held.contains(&"groups") || self.source_of(user).is_some());
        if is_placed && names(&now.groups) == names(&last.groups) {
            now.groups.clone_from(&last.groups);
        }
        now
    }

    fn why_disputed(&self, user: &User, last: &UserSpec, followed: &Followed<UserSpec>) -> Option<String> {
        let Followed { values, given, held, disputed } = followed;
        if held.is_empty() {
            return None;
        }
        if !disputed.is_empty() {
            return Some(format!("{}: held here, and changed in the directory", disputed.join(", ")));
        }

        // Without the role that an admin has given, a group's path with `%role%` would fail, and hide its rights.
        let in_force =
            |spec: &UserSpec| self.with_inherited(user, UserSpec { role: values.role.clone(), ..spec.clone() });
        let keeps_right = !retained(&in_force(values), &in_force(last), &in_force(given)).is_empty();
        let keeps_credential = may_outlast_credential(last, followed) == (true, true);

        let why = "held here, so it would keep what the directory has taken away";
        (keeps_right || keeps_credential).then(|| format!("{}: {why}", held.join(", ")))
    }

    /// Returns why a server's first groups must not replace what a user has from an admin or an import.
    pub fn dispute_of_first_groups(&self, user: &User, groups: &[MemberOf]) -> Option<String> {
        let is_first = self.last_answer(user).is_none() && self.mapped_groups(user).is_none();
        let has_values = !user.groups.is_empty() || self.source_of(user).is_some();
        if !is_first || !has_values {
            return None;
        }

        let mut lifted = self.lifted_by(user, &user.spec(), &UserSpec { groups: groups.to_vec(), ..user.spec() });
        lifted.retain(|field| !GRANTS.contains(field));

        let why = "its groups would lift a limit or move the home: agree with `directory reset NAME`";
        (!lifted.is_empty()).then(|| format!("{}: {why}", lifted.join(", ")))
    }

    /// Returns whether an imported user has values from its directory, or would have got them at an earlier level.
    pub fn is_mixed(&self, user: &User) -> bool {
        let Some(source) = self.source_of(user) else { return false };
        if user.rules.checked_by.is_empty() {
            return false;
        }
        if self.last_answer(user).is_some() || self.mapped_groups(user).is_some() {
            return true;
        }

        let is_older = self.source_mapping(source).is_none_or(|mapping| user.incarnation < mapping.since);
        is_older && self.checked_only.get(&user.username).is_none()
    }

    /// Returns why a mixed user must be suspended. Its directory no longer writes it, so it would miss this answer.
    pub fn dispute_of_mixed(&self, user: &User, answer: &UserSpec, fields: Option<&[&str]>) -> Option<String> {
        let own = user.spec();
        let mut last = self.last_answered(user, fields);
        let mut with_answer = self.stated(user, &last, answer, fields);
        let mut changed = last.differing(&with_answer);

        if fields.is_some() {
            let has_listed_key = user.public_keys.iter().any(|line| self.is_listed_key(user, line));
            let has_new_keys = fingerprints(&with_answer.public_keys) != fingerprints(&last.public_keys);
            changed.retain(|field| match *field {
                "groups" => !self.leftovers(user).groups.is_empty(),
                "public_keys" => has_listed_key && has_new_keys,
                _ => self.last_answer(user).is_some(),
            });

            if self.mapped_groups(user).is_none() {
                last.groups.clone_from(&own.groups);
            }
            with_answer = UserSpec { groups: with_new(&own.groups, &last.groups, &with_answer.groups), ..own.clone() };
        } else if self.last_answer(user).is_some() {
            with_answer.clone_from(&own);
        } else {
            changed.clear();
        }

        let mut missed = self.lifted_by(user, &with_answer, &own);
        missed.retain(|field| !GRANTS.contains(field) && *field != "home_dir");
        let why = match (changed.is_empty(), missed.is_empty()) {
            (true, true) => return None,
            (true, false) => {
                format!("{}: the directory restricts this, and no longer writes the user", missed.join(", "))
            }
            (false, _) => format!("{}: held here, and changed in the directory", changed.join(", ")),
        };
        Some(format!("{why}: give the user only its row with an import and `--overwrite NAME`"))
    }

    /// Returns whether an admin has removed a key that the user's hook gave, and would go on accepting.
    pub fn is_removed_key(&self, user: &User, key: KeyFingerprint) -> bool {
        let mut given = self.last_answer(user).into_iter().flat_map(|row| &row.given.public_keys);
        given.any(|line| KeyFingerprint::of(line) == Some(key) && !has_key(&user.public_keys, line))
    }

    /// Returns whether a user would lose a right or a credential by these own values.
    pub fn revokes(&self, user: &User, spec: UserSpec, wall: WallTime) -> bool {
        let before = self.with_inherited(user, user.spec());
        let after = self.with_inherited(user, spec);
        if !retained(&before, &before, &after).is_empty() {
            return true;
        }

        let before = user.with(before, user.account);
        let after = user.with(after, user.account);
        narrowing::reason(&before, &after, wall, self.feature_level()).is_some()
    }
}

/// Returns the fingerprints of keys, in sorted order.
pub(super) fn fingerprints(lines: &[String]) -> Vec<KeyFingerprint> {
    let sorted = BTreeSet::from_iter(lines.iter().filter_map(|line| KeyFingerprint::of(line)));
    Vec::from_iter(sorted)
}

fn names(groups: &[MemberOf]) -> BTreeSet<&str> {
    groups.iter().map(|one| one.group.as_str()).collect()
}

/// Returns `own` with those groups of `now` that `last` lacks. A primary group of `own` stays the only one.
fn with_new(own: &[MemberOf], last: &[MemberOf], now: &[MemberOf]) -> Vec<MemberOf> {
    let known = &names(own) | &names(last);
    let has_primary = own.iter().any(|one| one.membership == Membership::Primary);

    let mut all = own.to_vec();
    for one in now.iter().filter(|one| !known.contains(one.group.as_str())) {
        let membership = if has_primary { one.membership.max(Membership::Secondary) } else { one.membership };
        all.push(MemberOf { group: one.group.clone(), membership });
    }
    all
}
