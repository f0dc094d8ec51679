//! Merges a directory's answer into the rights that an admin has edited, as an import does.

use crate::apply::import::{Rights, retained};
use crate::level::SEPARATE_SOURCES;
use crate::record::session::key_text;
use crate::{Filters, MappedGroups, Rule, State, Status, User, UserSpec};

impl State {
    /// Merges an answer, and compares the values in force. An edit can hide what a group gives or restricts.
    fn merge_checked_answer(&self, user: &User, last: UserSpec, now: UserSpec) -> MergedAnswer {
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

/// The result of merging a directory's answer into a user.
pub(super) struct MergedAnswer {
    pub spec: UserSpec,
    /// The values that then count as the directory's.
    pub given: UserSpec,
    /// The fields that keep an admin's value.
    pub edited: Vec<&'static str>,
    /// The edited fields that retain a right which the directory has revoked.
    pub unapplied: Vec<&'static str>,
}

impl MergedAnswer {
    /// A field counts as edited while it differs from the directory's last value, even if a hook repeats the
    /// admin's value. An admin hands the field back by setting it to the directory's value.
    pub(super) fn new(mut spec: UserSpec, mut given: UserSpec, answer: UserSpec) -> Self {
        let mut edited = Vec::new();
        // The pattern is exhaustive, so that no new field can be forgotten.
        macro_rules! merge {
            ($type:ident $from:ident, $spec:expr, $given:expr; $($field:ident)+; $($rest:ident)*) => {
                let $type { $($field,)+ $($rest),* } = $from;
                $(if $spec.$field == $given.$field {
                    ($spec.$field, $given.$field) = (Clone::clone(&$field), $field);
                } else {
                    edited.push(api_name(stringify!($field)));
                })+
            };
        }
        merge! {
            UserSpec answer, spec, given; status expiration_date password_hash public_keys home uid gid max_sessions
            quota_size quota_files permissions upload_bandwidth download_bandwidth email description additional_info
            groups role; filters rules
        }
        merge! {
            Filters filters, spec.filters, given.filters;
            allowed_ip denied_ip denied_login_methods denied_protocols max_upload_file_size;
        }
        let before = spec.rules.all().into_iter().zip(given.rules.all());
        for (((name, _), rule), (own, last)) in rules.fields().into_iter().zip(rules.all()).zip(before) {
            if own == last {
                spec.rules.extend([rule.clone()]);
                given.rules.extend([rule]);
            } else {
                edited.push(name);
            }
        }
        MergedAnswer { spec, given, edited, unapplied: Vec::new() }
    }
}

fn api_name(field: &'static str) -> &'static str {
    match field {
        "password_hash" => "password",
        "home" => "home_dir",
        other => other,
    }
}

impl State {
    /// Gives the values of `answer` to those fields of `user` that no admin has edited. A key or a right that the
    /// directory has revoked leaves an edited field too. `mapped` takes the place of the answer's groups.
    pub(super) fn merge_answer(
        &self,
        user: &User,
        mut answer: UserSpec,
        mapped: Option<&MappedGroups>,
    ) -> MergedAnswer {
        // Without an earlier answer, only disabling counts as an edit.
        let assumed = || UserSpec { status: Status::Enabled, ..user.spec() };
        let mut last = self.last_answer(user).map_or_else(assumed, |row| row.given.clone());
        if let Some(mapped) = mapped {
            (last.groups, answer.groups) = self.groups_around_answer(user, mapped);
        }
        if self.feature_level() < SEPARATE_SOURCES {
            return self.merge_fields(user, last, answer);
        }

        // The status is decided here, so the merge must take it for a field without edits.
        let stated = answer.status;
        last.status = self.closed_by(user).status();
        answer.status = self.closed_after_answer(user, stated).status();

        let mut merged = self.merge_fields(user, last, answer);
        merged.given.status = stated;
        merged
    }

    fn merge_fields(&self, user: &User, last: UserSpec, answer: UserSpec) -> MergedAnswer {
        let has = |spec: &UserSpec, line: &str| spec.public_keys.iter().any(|other| key_text(other) == key_text(line));
        let revoked = Vec::from_iter(last.public_keys.iter().filter(|line| !has(&answer, line)).cloned());
        let mut merged = if self.feature_level() >= crate::level::IMPORT_REVOCATIONS {
            self.merge_checked_answer(user, last, answer)
        } else {
            MergedAnswer::new(user.spec(), last, answer)
        };
        if self.feature_level() >= crate::level::DIRECTORY_LINKS {
            merged.spec.public_keys.retain(|line| revoked.iter().all(|gone| key_text(gone) != key_text(line)));
        }
        merged
    }

    /// Returns the fields of a directory's user that keep an admin's value.
    pub(super) fn edited_fields(&self, user: &User) -> Vec<&'static str> {
        if self.feature_level() < SEPARATE_SOURCES {
            let is_plain = user.status == Status::Enabled && self.last_answer(user).is_none();
            if is_plain || self.given_by(user).is_some() {
                return Vec::new();
            }
            return self.merge_answer(user, user.spec(), None).edited;
        }

        let closed = self.closed_by(user);
        let is_opened = closed.status() == Status::Enabled && self.answered_status(user) == Status::Disabled;

        let mut edited = Vec::new();
        if is_opened || closed.has_admin_or_tenant() {
            edited.push("status");
        }
        if self.last_answer(user).is_some() && self.given_by(user).is_none() {
            edited.extend(self.merge_answer(user, user.spec(), self.mapped_groups(user)).edited);
        }
        edited
    }
}
