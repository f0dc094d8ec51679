//! Converts a user to a gRPC message, without hashes or secrets.

use flotilla_model as model;

use super::rules::{mounts, rules};
use crate::admin::v1;

/// Converts a user with the values of `spec`, which are its own or those in force. `home_dir` is the absolute path of
/// that home on this node. The caller adds what is not part of the record, such as the activity.
pub fn user(state: &model::State, user: &model::User, spec: model::UserSpec, home_dir: String) -> v1::User {
    let used = state.account(user.account).map(|account| account.used.at_least_zero()).unwrap_or_default();
    let totp = state.totp(&model::TotpOwner::User(user.username.clone()));
    v1::User {
        username: user.username.to_string(),
        status: status(spec.status) as i32,
        expiration_date: spec.expiration_date,
        public_keys: spec.public_keys,
        home_dir,
        uid: spec.uid,
        gid: spec.gid,
        max_sessions: spec.max_sessions,
        quota_size: spec.quota_size,
        quota_files: spec.quota_files,
        permissions: spec.permissions.iter().map(|(path, held)| (path.clone(), permissions(held))).collect(),
        upload_bandwidth: spec.upload_bandwidth,
        download_bandwidth: spec.download_bandwidth,
        filters: Some(filters(&spec.filters)),
        email: spec.email,
        description: spec.description,
        additional_info: spec.additional_info,
        groups: spec.groups.iter().map(membership).collect(),
        role: spec.role.as_ref().map(model::Name::to_string).unwrap_or_default(),
        rules: Some(rules(&spec.rules)),
        virtual_folders: mounts(state, &spec.rules.mounts),
        has_password: user.password_hash.is_some(),
        has_totp: totp.is_some(),
        pending_setup: state.setup(&user.username).map(|setup| setup.task().to_owned()).unwrap_or_default(),
        sign_on: state.binding(&user.username).map(|binding| binding.name.clone()).unwrap_or_default(),
        warnings: Vec::new(),
        totp_protocols: totp.map(|totp| totp.protocols.clone()).unwrap_or_default(),
        incarnation: user.incarnation,
        revision: user.revision,
        used_quota_size: used.bytes.unsigned_abs(),
        used_quota_files: used.files.unsigned_abs(),
        created_at: user.created_at,
        updated_at: user.updated_at,
        ..Default::default()
    }
}

pub(super) fn status(status: model::Status) -> v1::UserStatus {
    match status {
        model::Status::Disabled => v1::UserStatus::Disabled,
        model::Status::Enabled => v1::UserStatus::Enabled,
    }
}

pub(super) fn permissions(held: &[model::Permission]) -> v1::Permissions {
    v1::Permissions { names: held.iter().map(|one| one.name().to_owned()).collect() }
}

pub(super) fn filters(filters: &model::Filters) -> v1::Filters {
    v1::Filters {
        allowed_ip: filters.allowed_ip.clone(),
        denied_ip: filters.denied_ip.clone(),
        denied_login_methods: filters.denied_login_methods.clone(),
        denied_protocols: filters.denied_protocols.clone(),
        max_upload_file_size: filters.max_upload_file_size,
    }
}

fn membership(member: &model::MemberOf) -> v1::GroupMembership {
    let kind = match member.membership {
        model::Membership::Primary => 1,
        model::Membership::Secondary => 2,
        model::Membership::Plain => 3,
    };
    v1::GroupMembership { name: member.group.to_string(), r#type: kind }
}

/// Converts a request's filters. `None` gives empty filters.
pub fn filters_from(filters: Option<v1::Filters>) -> model::Filters {
    let filters = filters.unwrap_or_default();
    model::Filters {
        allowed_ip: filters.allowed_ip,
        denied_ip: filters.denied_ip,
        denied_login_methods: filters.denied_login_methods,
        denied_protocols: filters.denied_protocols,
        max_upload_file_size: filters.max_upload_file_size,
    }
}
