//! What a directory last said about a user. A field that differs from it was edited by an admin, and keeps its value.

use serde::{Deserialize, Serialize};

use super::extensible::extensible;
use crate::level::SEPARATE_SOURCES;
use crate::record::session::key_text;
use crate::{ClosedBy, Filters, KeyFingerprint, LogIndex, MemberOf, Party, State, Status, User, UserSpec, Username};

/// A user as a directory gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryUser {
    pub username: Username,
    pub directory: String,
    /// Each field's last value from the directory. It stands still while the field is edited, unless that is a right.
    pub given: UserSpec,
    /// A revision at which the user equalled `given`, or 0.
    pub unedited_revision: LogIndex,
    pub credentials: HookCredentials,
}

extensible!(DirectoryUser: username [directory + credentials] given unedited_revision);

/// What the last whole answer of an `external-auth` hook said about credentials. It is no part of the user, so a change
/// ends no session, disturbs no login in two steps and makes no event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookCredentials {
    /// The keys that the answer listed or accepted, in sorted order, if they differ from the user's. For LDAP, these
    /// are always the keys of the entry.
    pub keys: Option<Vec<KeyFingerprint>>,
    /// Whether the user's password came from the hook.
    pub has_password: bool,
}

/// What a directory itself has contributed to a user. [`DirectoryUser::given`] also has values that it only found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DirectoryShare {
    pub username: Username,
    /// Whether a login has created the user, and no admin. That is unknown for a user from an earlier feature level.
    pub has_created: Option<bool>,
    /// `None` for a hook, whose answer is the whole list of the user's groups.
    pub mapped: Option<MappedGroups>,
}

/// The groups that an LDAP server or Tahoe's account server gives to a user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MappedGroups {
    pub groups: Vec<MemberOf>,
    /// Whether the directory's section names any group.
    pub has_mappings: bool,
}

/// The result of merging a directory's answer into a user.
pub struct MergedAnswer {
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
    pub(crate) fn new(mut spec: UserSpec, mut given: UserSpec, answer: UserSpec) -> Self {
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
    pub fn merge_answer(&self, user: &User, mut answer: UserSpec, mapped: Option<&MappedGroups>) -> MergedAnswer {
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

    /// Returns the status in the directory's last answer.
    fn answered_status(&self, user: &User) -> Status {
        self.last_answer(user).map_or(Status::Enabled, |row| row.given.status)
    }

    /// Only a new status counts. So an admin's enabling holds, and a server without a status changes none.
    pub(crate) fn closed_after_answer(&self, user: &User, stated: Status) -> ClosedBy {
        let closed = self.closed_by(user);
        if stated == self.answered_status(user) { closed } else { closed.after(Party::Directory, stated) }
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

    /// Returns the last answer of the user's present directory, unless an import has replaced the user since.
    pub fn last_answer(&self, user: &User) -> Option<&DirectoryUser> {
        let row: &DirectoryUser = self.directory_users.get(&user.username)?;
        let is_imported = self.origin(&user.username).is_some_and(|origin| origin.revision == user.revision)
            && row.unedited_revision != user.revision;
        (row.given.rules.checked_by == user.rules.checked_by && !is_imported).then_some(row)
    }

    /// Returns the keys that a hook's empty answer accepts. An admin's list counts before the hook's.
    pub fn accepted_keys(&self, user: &User) -> Vec<KeyFingerprint> {
        let unedited = self.last_answer(user).filter(|row| row.given.public_keys == user.public_keys);
        let stored = || user.public_keys.iter().filter_map(|line| KeyFingerprint::of(line)).collect();
        unedited.and_then(|row| row.credentials.keys.clone()).unwrap_or_else(stored)
    }

    /// Returns the directory that wrote the user last, if no field has an admin's value.
    pub fn given_by(&self, user: &User) -> Option<&str> {
        let row = self.directory_users.get(&user.username)?;
        (row.unedited_revision == user.revision).then_some(&row.directory)
    }

    /// Returns the fields of a directory's user that keep an admin's value.
    pub fn edited_fields(&self, user: &User) -> Vec<&'static str> {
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
