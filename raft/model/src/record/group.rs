//! The records of user groups and roles.

mod role_encoding;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::change::JsonText;
use super::extensible::extensible;
use crate::command::{Command, Delete, Put};
use crate::index::Indices;
use crate::index::Referrer;
use crate::table::Table;
use crate::{Ceilings, FolderSpec, Mount, NewSecret, Root, Rules};
use crate::{Filters, Name, Permission, Record, RecordKind, Spec, State};

pub type Group = Record<GroupSpec>;

pub type Role = Record<RoleSpec>;

/// The kind of a group membership. These are SFTPGo's `type` 1, 2 and 3.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Membership {
    Primary,
    Secondary,
    /// A membership that has no effect on settings.
    Plain,
}

/// A user's membership in a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberOf {
    pub group: Name,
    pub membership: Membership,
}

/// The caller-supplied fields of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSpec {
    pub description: String,
    pub settings: GroupSettings,
    pub virtual_folders: Vec<Mount>,

    /// Whether members inherit from the group. Earlier versions stored groups without effect, and those stay so until
    /// an admin saves them again.
    pub is_active: bool,
    /// The home of the members. Its path may contain `%username%` and `%role%`.
    pub home: Option<Root>,
    pub rules: Rules,
    pub new_secret: NewSecret,
}

extensible!(GroupSpec: [description + is_active home rules new_secret] settings virtual_folders);

impl GroupSpec {
    /// Returns whether the group has anything that members could inherit.
    pub fn has_settings(&self) -> bool {
        self.settings != GroupSettings::default()
            || !self.virtual_folders.is_empty()
            || self.home.is_some()
            || !self.rules.is_empty()
    }

    /// Returns whether the group has settings that are not in force.
    pub fn is_dormant(&self) -> bool {
        !self.is_active && self.has_settings()
    }
}

/// A change of a group that has not reached all members yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupUpdate {
    pub group: Name,
    /// The last member that has the change, in name order.
    pub after: Option<crate::Username>,
}

/// The settings that members inherit. Zero and empty values are not inherited.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupSettings {
    /// The path that the caller gave for [`GroupSpec::home`].
    pub home_dir: String,
    pub max_sessions: u32,
    pub quota_size: u64,
    pub quota_files: u64,
    pub permissions: BTreeMap<String, Vec<Permission>>,
    /// KB/s.
    pub upload_bandwidth: u64,
    pub download_bandwidth: u64,
    /// The days from a member's creation to its expiry.
    pub expires_in: u32,
    pub filters: Filters,
}

/// The caller-supplied fields of a role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoleSpec {
    pub description: String,
    pub ceilings: Ceilings,
    /// The parts of the portal that the role's admins may grant to its users: some of [`crate::PORTAL_WORDS`].
    pub may_grant_portal: Vec<String>,
}

macro_rules! kept {
    ($spec:ty, $kind:ident, $table:literal, $rows:ident, $put:ident, $delete:ident, |$it:ident| $fields:expr, $references:expr $(, $index:path)?) => {
        impl Spec for $spec {
            const KIND: RecordKind = RecordKind::$kind;
            const TABLE: u8 = $table;
            fn fields(&self) -> Vec<(&'static str, String)> {
                let $it = self;
                $fields
            }
            fn references(&self) -> Vec<(RecordKind, Name)> {
                let $it = self;
                $references
            }
            fn referrer(name: &Name) -> Referrer {
                Referrer::$kind(name.clone())
            }
            fn put(put: Put<Self>) -> Command {
                Command::$put(put)
            }
            fn delete(delete: Delete) -> Command {
                Command::$delete(delete)
            }
            fn table(state: &State) -> &Table<Record<Self>> {
                &state.$rows
            }
            fn table_mut(state: &mut State) -> &mut Table<Record<Self>> {
                &mut state.$rows
            }
            $(fn index(indices: &mut Indices, before: Option<&Record<Self>>, after: Option<&Record<Self>>) {
                $index(indices, before, after);
            })?
        }
    };
}

kept!(GroupSpec, Group, 21, groups, PutGroup, DeleteGroup, |group| group_fields(group), mounted(group));
kept!(
    FolderSpec,
    Folder,
    22,
    folders,
    PutFolder,
    DeleteFolder,
    |folder| folder.shown_fields(),
    {
        let _ = folder;
        Vec::new()
    },
    Indices::folder
);
kept!(RoleSpec, Role, 23, roles, PutRole, DeleteRole, |role| role_fields(role), {
    let _ = role;
    Vec::new()
});

fn role_fields(RoleSpec { description, ceilings, may_grant_portal }: &RoleSpec) -> Vec<(&'static str, String)> {
    vec![
        ("description", description.shown()),
        ("total_quota_size", ceilings.quota_size.shown()),
        ("total_sessions", ceilings.sessions.shown()),
        ("total_transfer_size", ceilings.transfer_size.shown()),
        ("may_grant_portal", may_grant_portal.shown()),
    ]
}

fn group_fields(group: &GroupSpec) -> Vec<(&'static str, String)> {
    let settings = &group.settings;
    let mut fields = vec![
        ("description", group.description.shown()),
        ("user_settings.home_dir", settings.home_dir.shown()),
        ("user_settings.max_sessions", settings.max_sessions.shown()),
        ("user_settings.quota_size", settings.quota_size.shown()),
        ("user_settings.quota_files", settings.quota_files.shown()),
        ("user_settings.permissions", settings.permissions.shown()),
        ("user_settings.upload_bandwidth", settings.upload_bandwidth.shown()),
        ("user_settings.download_bandwidth", settings.download_bandwidth.shown()),
        ("user_settings.expires_in", settings.expires_in.shown()),
        ("user_settings.filters", settings.filters.shown()),
        ("virtual_folders", group.virtual_folders.shown()),
        ("active", group.is_active.shown()),
        ("home", group.home.shown()),
    ];
    fields.extend(group.rules.fields());
    fields
}

fn mounted(group: &GroupSpec) -> Vec<(RecordKind, Name)> {
    group.virtual_folders.iter().map(|mount| (RecordKind::Folder, mount.folder.clone())).collect()
}
