//! The JSON representation of a user in responses. It never includes a password hash or a secret.

use std::collections::BTreeMap;

use flotilla_model::{Activity, MemberOf, Membership, Permission, State, Status, TotpOwner, User, UserSpec, WallTime};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::{MembershipBody, PermissionName, RulesShown, Totp, is_unset};
use crate::clock::wall_ms;
use crate::json::shape::MountShown;
use crate::service::Service;
use crate::service::request::request_context;

/// A user, with its own values. A member also has `effective`, which includes the values of its groups.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "User")]
pub(crate) struct UserShown {
    /// Problems that did not prevent the user's creation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    id: u64,
    username: String,
    #[serde(flatten)]
    own: MergeableFields,
    #[serde(skip_serializing_if = "String::is_empty")]
    email: String,
    has_password: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    public_keys: Vec<String>,
    uid: u32,
    gid: u32,
    /// The bytes currently counted against the user's quota.
    used_quota_size: i64,
    used_quota_files: i64,
    /// When a scan last counted the files, in milliseconds since 1970. Absent if none is recorded.
    #[serde(skip_serializing_if = "is_unset")]
    last_quota_scan: u64,
    /// The bytes counted against the user's transfer limits.
    #[serde(skip_serializing_if = "is_unset")]
    used_upload_data_transfer: u64,
    #[serde(skip_serializing_if = "is_unset")]
    used_download_data_transfer: u64,
    created_at: u64,
    updated_at: u64,
    /// The last login, in milliseconds since 1970. Absent if none is recorded.
    #[serde(skip_serializing_if = "is_unset")]
    last_login: u64,
    /// The last successful upload, in milliseconds since 1970. Absent if none is recorded.
    #[serde(skip_serializing_if = "is_unset")]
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
    /// The name by which a person signs on as the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    sign_on: Option<String>,
    filesystem: Filesystem,
    #[serde(flatten)]
    inheritance: Option<Inheritance>,
    /// The log index of the last change. It is also the ETag.
    revision: u64,
}

/// The fields of a user that groups can change.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "EffectiveSettings")]
struct MergeableFields {
    /// 0: disabled, 1: enabled.
    status: u8,
    /// When the user expires, in milliseconds since 1970. 0 means never.
    expiration_date: u64,
    home_dir: String,
    max_sessions: u32,
    quota_size: u64,
    quota_files: u64,
    #[schemars(with = "BTreeMap<String, Vec<PermissionName>>")]
    permissions: BTreeMap<String, Vec<&'static str>>,
    upload_bandwidth: u64,
    download_bandwidth: u64,
    #[serde(flatten)]
    rules: RulesShown,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    virtual_folders: Vec<MountShown>,
}

impl MergeableFields {
    fn of(service: &Service, state: &State, user: &User, spec: &UserSpec) -> MergeableFields {
        let totp = Totp::of(state, &TotpOwner::User(user.username.clone()));
        MergeableFields {
            status: u8::from(spec.status == Status::Enabled),
            expiration_date: spec.expiration_date,
            home_dir: service.home_dir(&spec.home),
            max_sessions: spec.max_sessions,
            quota_size: spec.quota_size,
            quota_files: spec.quota_files,
            permissions: permissions_shown(&spec.permissions),
            upload_bandwidth: spec.upload_bandwidth,
            download_bandwidth: spec.download_bandwidth,
            rules: RulesShown::of(&spec.filters, &spec.rules, totp),
            virtual_folders: spec
                .rules
                .mounts
                .iter()
                .filter_map(|mount| MountShown::of(service, None, state, mount))
                .collect(),
        }
    }
}

#[derive(Serialize, JsonSchema)]
struct Inheritance {
    effective: MergeableFields,
    inherited: Vec<InheritedValue>,
    /// Why the user is disabled although no admin disabled it: it cannot follow a change of its groups.
    #[serde(skip_serializing_if = "String::is_empty")]
    lockout: String,
}

/// A value in force, or one entry of a list, that comes from a group.
#[derive(Serialize, JsonSchema)]
struct InheritedValue {
    field: String,
    /// The value as the history shows it.
    value: Value,
    group: String,
}

impl UserShown {
    /// Shows a suspended user as disabled, because a dump holds no suspensions.
    pub fn for_dump(service: &Service, state: &State, user: &User) -> UserShown {
        let mut shown = UserShown::of(service, state, user);
        if user.is_suspended() {
            shown.own.status = 0;
        }
        shown
    }

    pub(crate) fn of(service: &Service, state: &State, user: &User) -> UserShown {
        let transferred = state.transferred(user, WallTime(wall_ms()));
        let used = state.account(user.account).map(|account| account.used.at_least_zero()).unwrap_or_default();
        UserShown {
            warnings: request_context::warnings(),
            id: user.incarnation,
            own: MergeableFields::of(service, state, user, &user.spec()),
            username: user.username.to_string(),
            email: user.email.clone(),

            has_password: user.password_hash.is_some(),
            public_keys: user.public_keys.clone(),

            uid: user.uid,
            gid: user.gid,

            used_quota_size: used.bytes,
            used_quota_files: used.files,
            last_quota_scan: state.last_scan_ms(user.account),
            used_upload_data_transfer: transferred.upload,
            used_download_data_transfer: transferred.download,
            created_at: user.created_at,
            updated_at: user.updated_at,
            last_login: 0,
            last_upload: 0,
            keys_last_used: BTreeMap::new(),
            description: user.description.to_string(),
            additional_info: user.additional_info.to_string(),
            groups: user.groups.iter().map(membership_shown).collect(),
            role: user.role.as_ref().map(ToString::to_string).unwrap_or_default(),
            filesystem: Filesystem::of(service.filesystem_shown(state, &user.username)),
            sign_on: None,
            inheritance: None,
            revision: user.revision,
        }
    }

    /// Adds what a member has from its groups. Dumps omit it, because they hold the groups.
    pub(crate) fn with_inheritance(self, service: &Service, state: &State, user: &User) -> UserShown {
        let inherited = state.inherited(user).into_iter().map(|one| InheritedValue {
            field: one.field,
            value: serde_json::from_str(&one.value).unwrap_or(Value::String(one.value)),
            group: one.group.to_string(),
        });
        let inheritance = user.own.is_some().then(|| Inheritance {
            effective: MergeableFields::of(service, state, user, &user.effective()),
            inherited: inherited.collect(),
            lockout: user.lockout().unwrap_or_default().to_owned(),
        });
        UserShown { inheritance, ..self }
    }

    /// Adds the name of the user's binding. Dumps omit it, because a load binds nobody.
    pub(crate) fn with_binding(self, state: &State, user: &User) -> UserShown {
        UserShown { sign_on: state.binding(&user.username).map(|binding| binding.name.clone()), ..self }
    }

    /// Adds the user's activity. Dumps omit it, because earlier versions refuse to load fields that they do not know.
    pub(crate) fn with_activity(self, Activity { last_login, last_upload, keys, .. }: Activity) -> UserShown {
        let keys_last_used = keys.iter().map(|(key, time)| (key.to_string(), *time)).collect();
        UserShown { last_login, last_upload, keys_last_used, ..self }
    }
}

pub(crate) fn membership_shown(member: &MemberOf) -> MembershipBody {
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

/// The storage that holds the files. For compatibility, the configuration objects of SFTPGo's seven providers are
/// always present, even if empty.
#[derive(Clone, Default, Serialize, serde::Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Filesystem {
    /// The kind of storage: 0 for one in the nodes' configuration, 1 for S3, 3 for Azure, 100 for Swift, 101 for
    /// Tahoe-LAFS.
    provider: u8,
    osconfig: Nothing,
    s3config: Settings,
    gcsconfig: Nothing,
    azblobconfig: Settings,
    cryptconfig: Settings,
    sftpconfig: Nothing,
    httpconfig: Nothing,
    #[serde(skip_serializing_if = "Settings::is_empty")]
    swiftconfig: Settings,
    #[serde(skip_serializing_if = "Settings::is_empty")]
    tahoeconfig: Settings,
}

impl Filesystem {
    /// Converts the redacted settings of a record's own store. `None` gives a configured storage.
    pub(crate) fn of(store: Option<Value>) -> Filesystem {
        store.and_then(|shown| serde_json::from_value(shown).ok()).unwrap_or_default()
    }
}

type Settings = serde_json::Map<String, Value>;

/// An empty object.
#[derive(Clone, Default, Serialize, serde::Deserialize, JsonSchema)]
pub(crate) struct Nothing {}
