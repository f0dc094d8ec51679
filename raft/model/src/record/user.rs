//! A user's credentials, limits and permissions. These records change rarely, through administration.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::change::{self, Fields, JsonText};
use super::extensible::extensible;
use super::user_fields::fields;
use crate::{AccountId, LogIndex, MemberOf, Name, RecordKind, Root, Username, WallTime};
use crate::{Rule, Rules};
use std::sync::Arc;

/// SFTPGo's `status`: 0 disabled, 1 enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    Disabled,
    Enabled,
}

/// An operation that a user may perform in a folder. The wire names are SFTPGo's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Permission {
    Any,
    List,
    Download,
    Upload,
    Overwrite,
    Delete,
    DeleteFiles,
    DeleteDirs,
    Rename,
    RenameFiles,
    RenameDirs,
    CreateDirs,
    CreateSymlinks,
    Chmod,
    Chown,
    Chtimes,
    Copy,
}

impl Permission {
    /// All permissions with their wire names.
    pub const NAMES: [(Permission, &'static str); 17] = [
        (Permission::Any, "*"),
        (Permission::List, "list"),
        (Permission::Download, "download"),
        (Permission::Upload, "upload"),
        (Permission::Overwrite, "overwrite"),
        (Permission::Delete, "delete"),
        (Permission::DeleteFiles, "delete_files"),
        (Permission::DeleteDirs, "delete_dirs"),
        (Permission::Rename, "rename"),
        (Permission::RenameFiles, "rename_files"),
        (Permission::RenameDirs, "rename_dirs"),
        (Permission::CreateDirs, "create_dirs"),
        (Permission::CreateSymlinks, "create_symlinks"),
        (Permission::Chmod, "chmod"),
        (Permission::Chown, "chown"),
        (Permission::Chtimes, "chtimes"),
        (Permission::Copy, "copy"),
    ];

    pub fn parse(text: &str) -> Option<Permission> {
        Self::NAMES.iter().find(|(_, name)| *name == text).map(|(permission, _)| *permission)
    }

    pub fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(permission, _)| *permission == self).map_or("", |(_, name)| name)
    }
}

/// A user's restrictions beyond permissions. The API layer has validated the CIDR strings. Deny wins over allow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filters {
    pub allowed_ip: Vec<String>,
    pub denied_ip: Vec<String>,
    /// `password` or `publickey`.
    pub denied_login_methods: Vec<String>,
    /// `SSH`, `FTP`, `HTTP`.
    pub denied_protocols: Vec<String>,
    /// Bytes; 0 = no limit.
    pub max_upload_file_size: u64,
}

/// A user's replicated record. Its fields hold the values in force, which include those from the user's groups.
///
/// Users share equal values of the fields that are behind an `Arc`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    pub username: Username,
    /// Log index of the creation. It distinguishes the user from an earlier one of the same name.
    pub incarnation: LogIndex,
    /// Log index of the last change.
    pub revision: LogIndex,
    /// Log index of the last change that concerns logins (credentials, status, filters, expiry).
    pub credential_revision: LogIndex,
    /// All of the user's sessions opened at or before this log index must end. The value only grows. It lets a command
    /// terminate them without updating each session.
    pub sessions_cut_through: LogIndex,
    pub cut_reason: Option<crate::CutReason>,
    pub status: Status,
    /// Unix milliseconds; 0 = never.
    pub expiration_date: u64,
    /// An argon2id hash, or another server's hash until the first login. The prefix identifies the format.
    pub password_hash: Option<String>,
    /// `authorized_keys` lines, one key each.
    pub public_keys: Vec<String>,
    pub home: Root,
    pub account: AccountId,
    /// The owner of the files that the user creates. 0 leaves the owner unchanged.
    pub uid: u32,
    pub gid: u32,
    /// 0 = unlimited.
    pub max_sessions: u32,
    /// Bytes; 0 = unlimited.
    pub quota_size: u64,
    /// Files and symlinks; 0 = unlimited.
    pub quota_files: u64,
    /// The permissions by virtual folder. Paths are absolute and canonical, and `/` is always present.
    pub permissions: Arc<BTreeMap<String, Vec<Permission>>>,
    /// KB/s; 0 = unlimited.
    pub upload_bandwidth: u64,
    pub download_bandwidth: u64,
    pub filters: Arc<Filters>,
    pub email: String,
    pub description: Arc<String>,
    pub additional_info: Arc<String>,
    pub groups: Vec<MemberOf>,
    /// The user's tenant. An admin with a role can see and change only that role's users.
    pub role: Option<Name>,
    /// Unix milliseconds.
    pub created_at: u64,
    pub updated_at: u64,
    pub rules: Rules,
    /// The user's own values, if groups apply to the user.
    pub own: Option<Arc<OwnSettings>>,
}

/// The values that a member has before its groups are merged in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnSettings {
    /// The caller-supplied fields, without the credentials.
    pub(crate) spec: UserSpec,
    /// The `credential_revision` that the user would have if no group had changed.
    pub(crate) credential_revision: LogIndex,
    /// Why the user cannot follow a change of its groups. Such a user is disabled.
    pub(crate) lockout: Option<String>,
}

impl OwnSettings {
    pub(crate) fn new(spec: UserSpec, credential_revision: LogIndex, lockout: Option<String>) -> Arc<Self> {
        let spec = UserSpec { password_hash: None, public_keys: Vec::new(), ..spec };
        Arc::new(OwnSettings { spec, credential_revision, lockout })
    }
}

extensible! {
    User: username incarnation revision credential_revision sessions_cut_through cut_reason status expiration_date
    password_hash public_keys home account uid gid max_sessions quota_size quota_files permissions upload_bandwidth
    download_bandwidth filters [email + rules own] description additional_info groups role created_at updated_at
}
extensible! {
    UserSpec: status expiration_date password_hash public_keys home uid gid max_sessions quota_size quota_files
    permissions upload_bandwidth download_bandwidth filters [email + rules] description additional_info groups role
}
extensible! {
    UserPatch: status expiration_date password_hash public_keys home uid gid max_sessions quota_size quota_files
    permissions upload_bandwidth download_bandwidth filters [email + rules] description additional_info groups role
}

// The caller-supplied fields, in stored order, with the names that the history uses.
fields! {
    status: Status = "status",
    expiration_date: u64 = "expiration_date",
    password_hash: Option<String> = "password",
    public_keys: Vec<String> = "public_keys",
    home: Root = "home_dir",
    uid: u32 = "uid",
    gid: u32 = "gid",
    max_sessions: u32 = "max_sessions",
    quota_size: u64 = "quota_size",
    quota_files: u64 = "quota_files",
    permissions: BTreeMap<String, Vec<Permission>> = "permissions",
    upload_bandwidth: u64 = "upload_bandwidth",
    download_bandwidth: u64 = "download_bandwidth",
    filters: Filters = "filters",
    email: String = "email",
    description: String = "description",
    additional_info: String = "additional_info",
    groups: Vec<MemberOf> = "groups",
    role: Option<Name> = "role",
}

impl UserSpec {
    /// Returns an enabled user with all permissions, no limits and no credentials.
    pub fn new(home: Root) -> Self {
        UserSpec {
            status: Status::Enabled,
            expiration_date: 0,
            password_hash: None,
            public_keys: Vec::new(),
            home,
            uid: 0,
            gid: 0,
            max_sessions: 0,
            quota_size: 0,
            quota_files: 0,
            permissions: [("/".to_owned(), vec![Permission::Any])].into(),
            upload_bandwidth: 0,
            download_bandwidth: 0,
            filters: Filters::default(),
            email: String::new(),
            description: String::new(),
            additional_info: String::new(),
            groups: Vec::new(),
            role: None,
            rules: Rules::default(),
        }
    }

    /// Returns whether the user has a quota.
    pub fn is_limited(&self) -> bool {
        self.quota_size != 0 || self.quota_files != 0
    }
}

impl User {
    /// Returns the caller-supplied fields, without anything from the user's groups.
    pub fn spec(&self) -> UserSpec {
        let Some(own) = &self.own else { return self.effective() };
        UserSpec {
            password_hash: self.password_hash.clone(),
            public_keys: self.public_keys.clone(),
            ..own.spec.clone()
        }
    }

    /// Returns the home that the user has without its groups.
    pub fn own_home(&self) -> &Root {
        self.own.as_ref().map_or(&self.home, |own| &own.spec.home)
    }

    pub fn own_rules(&self) -> &Rules {
        self.own.as_ref().map_or(&self.rules, |own| &own.spec.rules)
    }

    pub(crate) fn own_credential_revision(&self) -> LogIndex {
        self.own.as_ref().map_or(self.credential_revision, |own| own.credential_revision)
    }

    /// Returns why the user is disabled although no admin disabled it: it cannot follow a change of its groups, or an
    /// import has suspended it.
    pub fn lockout(&self) -> Option<&str> {
        self.own.as_ref()?.lockout.as_deref()
    }

    pub(crate) fn names_records(&self) -> bool {
        self.role.is_some() || !self.groups.is_empty() || !self.own_rules().mounts.is_empty()
    }

    /// Returns the user's groups, own folders and role.
    pub(crate) fn references(&self) -> Vec<(RecordKind, Name)> {
        let groups = self.groups.iter().map(|one| (RecordKind::Group, one.group.clone()));
        let folders = self.own_rules().mounts.iter().map(|mount| (RecordKind::Folder, mount.folder.clone()));
        groups.chain(folders).chain(self.role.iter().map(|role| (RecordKind::Role, role.clone()))).collect()
    }
}
