//! Merges a directory's answer into the rights that an admin has edited, as an import does (protocol rule 19.8).

use super::rights::{Rights, retained};
use crate::apply::narrowing;
use crate::level::IMPORT_REVOCATIONS;
use crate::merge::merge;
use crate::{MappedGroups, MergedAnswer, Rule, State, Status, User, UserSpec, WallTime};

impl State {
    /// Returns the answer with the directory's last value in each right that only repeats the stored user.
    /// Otherwise a partial answer would turn an admin's value into the directory's.
    pub fn without_repeated_edits(&self, user: &User, answer: UserSpec) -> UserSpec {
        let Some(last) = self.last_answer(user).filter(|_| self.feature_level() >= IMPORT_REVOCATIONS) else {
            return answer;
        };

        let now = MergedAnswer::new(answer.clone(), user.spec(), last.given.clone()).spec;
        let spec = Rights::of_user(&now).into_user(answer);
        UserSpec { public_keys: now.public_keys, ..spec }
    }

    /// Returns whether the user would lose a right or a credential if the answer were stored.
    pub fn answer_revokes(&self, user: &User, answer: UserSpec, mapped: Option<&MappedGroups>, wall: WallTime) -> bool {
        let before = self.with_inherited(user, user.spec());
        let after = self.with_inherited(user, self.merge_answer(user, answer, mapped).spec);
        if !retained(&before, &before, &after).is_empty() {
            return true;
        }

        let before = user.with(before, user.account);
        let after = user.with(after, user.account);
        narrowing::reason(&before, &after, wall, self.feature_level()).is_some()
    }

    /// Merges an answer, and compares the values in force. An edit can hide what a group gives or restricts.
    pub(crate) fn merge_checked_answer(&self, user: &User, last: UserSpec, now: UserSpec) -> MergedAnswer {
        let mut merged = MergedAnswer::with_revocations(user.spec(), last.clone(), now.clone());
        if merged.edited.is_empty() {
            return merged;
        }

        // The paths of groups may need a role that only an admin has given.
        let role = merged.spec.role.clone();
        let in_force = |spec: &UserSpec| self.with_inherited(user, UserSpec { role: role.clone(), ..spec.clone() });
        let hidden = retained(&in_force(&merged.spec), &in_force(&last), &in_force(&now));
        merged.unapplied.extend(hidden);

        // A closed account is stored by itself. The other revocations are due again when it opens.
        if merged.spec.status == Status::Disabled && !merged.unapplied.is_empty() {
            merged.spec = UserSpec { status: Status::Disabled, ..user.spec() };
            merged.given = UserSpec { status: merged.given.status, ..last };
            merged.unapplied.clear();
        }
        merged
    }

    /// Returns the fields in which the user's values in force have a right that a source has revoked.
    pub(in crate::apply) fn retained_fields(&self, user: &User, last: &UserSpec, now: &UserSpec) -> Vec<&'static str> {
        let in_force =
            |spec: &UserSpec| self.with_inherited(user, UserSpec { role: user.role.clone(), ..spec.clone() });
        retained(&in_force(&user.spec()), &in_force(last), &in_force(now))
    }

    /// Returns the values in force, or `own` if its groups do not fit. Apply refuses to store such values.
    pub(in crate::apply) fn with_inherited(&self, user: &User, own: UserSpec) -> UserSpec {
        merge(&user.username, user.created_at, &own, |name| self.group_spec(name)).unwrap_or(own)
    }
}

impl MergedAnswer {
    /// Like [`Self::new`], but the directory's revocations also reach the edited fields.
    fn with_revocations(own: UserSpec, last: UserSpec, now: UserSpec) -> MergedAnswer {
        let by_field = MergedAnswer::new(own.clone(), last.clone(), now.clone());
        if by_field.edited.is_empty() {
            return by_field;
        }

        let rights = Rights::of_user(&own).merged(&Rights::of_user(&last), &Rights::of_user(&now));
        let spec = rights.into_user(by_field.spec);

        // The directory can later revoke all that it gives now, even if an admin gave it first.
        let mut given = Rights::of_user(&now).into_user(by_field.given);
        given.public_keys.clone_from(&now.public_keys);
        if now.status == Status::Enabled {
            given.status = Status::Enabled;
        }

        // These lists allow everything while they are empty, so their last entry cannot be taken away.
        let allow_lists = ["allowed_ip", Rule::AccessTimes(Vec::new()).name()];
        let mut unapplied = retained(&spec, &last, &now);
        unapplied.retain(|field| allow_lists.contains(field));

        MergedAnswer { spec, given, edited: by_field.edited, unapplied }
    }
}
