//! The JSON representation of a user in responses. It never includes a password hash or a secret.

use std::collections::BTreeMap;

use flotilla_model::{Activity, Filters, MemberOf, Membership, Permission, State, Status, User};
use schemars::JsonSchema;
use serde::Serialize;

use super::{MembershipBody, PermissionName};
use crate::service::{Service, request_context};

/// A user.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "User")]
pub(crate) struct UserShown {
    /// Problems that did not prevent the user's creation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    id: u64,
    /// 0: disabled, 1: enabled.
    status: u8,
    username: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    email: String,
    /// When the user expires, in milliseconds since 1970. 0 means never.
    expiration_date: u64,
    has_password: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    public_keys: Vec<String>,
    home_dir: String,
    uid: u32,
    gid: u32,
    max_sessions: u32,
    quota_size: u64,
    quota_files: u64,
    #[schemars(with = "BTreeMap<String, Vec<PermissionName>>")]
    permissions: BTreeMap<String, Vec<&'static str>>,
    /// The bytes currently counted against the user's quota.
    used_quota_size: i64,
    used_quota_files: i64,
    upload_bandwidth: u64,
    download_bandwidth: u64,
    upload_data_transfer: u64,
    download_data_transfer: u64,
    total_data_transfer: u64,
    created_at: u64,
    updated_at: u64,
    /// The last login, in milliseconds since 1970. Absent if none is recorded.
    #[serde(skip_serializing_if = "is_zero")]
    last_login: u64,
    /// The last successful upload, in milliseconds since 1970. Absent if none is recorded.
    #[serde(skip_serializing_if = "is_zero")]
    last_upload: u64,
    /// The last login with each key, by its SHA-256 fingerprint. Keys without a recorded use are absent.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    keys_last_used: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    additional_info: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    groups: Vec<MembershipBody>,
    #[serde(skip_serializing_if = "String::is_empty")]
    role: String,
    filters: FiltersShown,
    filesystem: Filesystem,
    /// The log index of the last change. It is also the ETag.
    revision: u64,
}

impl UserShown {
    pub(crate) fn of(service: &Service, state: &State, user: &User) -> UserShown {
        let own = service.filesystem_shown(state, &user.username).and_then(|shown| serde_json::from_value(shown).ok());
        let used = state.account(user.account).map(|account| account.used.at_least_zero()).unwrap_or_default();
        UserShown {
            warnings: request_context::warnings(),
            id: user.incarnation,
            status: u8::from(user.status == Status::Enabled),
            username: user.username.to_string(),
            email: user.email.clone(),
            expiration_date: user.expiration_date,
            has_password: user.password_hash.is_some(),
            public_keys: user.public_keys.clone(),
            home_dir: service.home_dir(&user.home),
            uid: user.uid,
            gid: user.gid,
            max_sessions: user.max_sessions,
            quota_size: user.quota_size,
            quota_files: user.quota_files,
            permissions: permissions_shown(&user.permissions),
            used_quota_size: used.bytes,
            used_quota_files: used.files,
            upload_bandwidth: user.upload_bandwidth,
            download_bandwidth: user.download_bandwidth,
            upload_data_transfer: 0,
            download_data_transfer: 0,
            total_data_transfer: 0,
            created_at: user.created_at,
            updated_at: user.updated_at,
            last_login: 0,
            last_upload: 0,
            keys_last_used: BTreeMap::new(),
            description: user.description.clone(),
            additional_info: user.additional_info.clone(),
            groups: user.groups.iter().map(membership_shown).collect(),
            role: user.role.as_ref().map(ToString::to_string).unwrap_or_default(),
            filters: FiltersShown::of(&user.filters),
            filesystem: own.unwrap_or_default(),
            revision: user.revision,
        }
    }

    /// Adds the user's activity. Dumps omit it, because earlier versions refuse to load fields that they do not know.
    pub(crate) fn with_activity(self, Activity { last_login, last_upload, keys, .. }: Activity) -> UserShown {
        let keys_last_used = keys.iter().map(|(key, time)| (key.to_string(), *time)).collect();
        UserShown { last_login, last_upload, keys_last_used, ..self }
    }
}

fn membership_shown(member: &MemberOf) -> MembershipBody {
    let r#type = match member.membership {
        Membership::Primary => 1,
        Membership::Secondary => 2,
        Membership::Plain => 3,
    };
    MembershipBody { name: member.group.to_string(), r#type }
}

pub(crate) fn permissions_shown(
    permissions: &BTreeMap<String, Vec<Permission>>,
) -> BTreeMap<String, Vec<&'static str>> {
    let names = |held: &Vec<Permission>| held.iter().map(|one| one.name()).collect();
    permissions.iter().map(|(path, held)| (path.clone(), names(held))).collect()
}

/// Access filters. `hooks` and `totp_config` are always present, and the others only if set.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Filters")]
pub(crate) struct FiltersShown {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allowed_ip: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    denied_ip: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    denied_login_methods: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    denied_protocols: Vec<String>,
    #[serde(skip_serializing_if = "is_zero")]
    max_upload_file_size: u64,
    hooks: Hooks,
    totp_config: Totp,
}

/// Not supported. All values are false.
#[derive(Default, Serialize, JsonSchema)]
struct Hooks {
    external_auth_disabled: bool,
    pre_login_disabled: bool,
    check_password_disabled: bool,
}

/// Not supported. Always disabled.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct Totp {
    enabled: bool,
}

impl FiltersShown {
    pub(crate) fn of(filters: &Filters) -> FiltersShown {
        FiltersShown {
            allowed_ip: filters.allowed_ip.clone(),
            denied_ip: filters.denied_ip.clone(),
            denied_login_methods: filters.denied_login_methods.clone(),
            denied_protocols: filters.denied_protocols.clone(),
            max_upload_file_size: filters.max_upload_file_size,
            hooks: Hooks::default(),
            totp_config: Totp::default(),
        }
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The storage that holds the files. For compatibility, the configuration objects of SFTPGo's seven providers are
/// always present, even if empty.
#[derive(Clone, Default, Serialize, serde::Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Filesystem {
    /// The kind of storage: 0 for one in the nodes' configuration, 1 for S3, 100 for Swift, 101 for Tahoe-LAFS.
    provider: u8,
    osconfig: Nothing,
    s3config: Settings,
    gcsconfig: Nothing,
    azblobconfig: Nothing,
    cryptconfig: Settings,
    sftpconfig: Nothing,
    httpconfig: Nothing,
    #[serde(skip_serializing_if = "Settings::is_empty")]
    swiftconfig: Settings,
    #[serde(skip_serializing_if = "Settings::is_empty")]
    tahoeconfig: Settings,
}

type Settings = serde_json::Map<String, serde_json::Value>;

/// An empty object.
#[derive(Clone, Default, Serialize, serde::Deserialize, JsonSchema)]
pub(crate) struct Nothing {}
