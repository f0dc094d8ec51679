//! Converts admins, groups, folders and roles to gRPC messages, without hashes or secrets.

use flotilla_model as model;

use super::rules::{mounts, rules};
use super::user::{filters, permissions, status};
use crate::admin::v1;

pub fn admin(state: &model::State, row: &model::Admin) -> v1::Admin {
    let spec = &row.spec;
    v1::Admin {
        username: row.name.to_string(),
        status: status(spec.status).into(),
        permissions: spec.permissions.clone(),
        email: spec.email.clone(),
        description: spec.description.clone(),
        additional_info: spec.additional_info.clone(),
        role: spec.role.as_ref().map(model::Name::to_string).unwrap_or_default(),
        allow_list: spec.allow_list.clone(),
        allow_api_key_auth: spec.allow_api_key_auth,
        // Only used in requests.
        password_kind: 0,
        incarnation: row.incarnation,
        revision: row.revision,
        created_at: row.created_at,
        updated_at: row.updated_at,
        has_password: spec.password_hash.is_some(),
        has_totp: state.totp(&model::TotpOwner::Admin(row.name.clone())).is_some(),
    }
}

/// Converts a folder. The caller adds what is not part of the record, such as the usage.
pub fn folder(row: &model::Folder) -> v1::Folder {
    v1::Folder {
        name: row.name.to_string(),
        mapped_path: row.spec.mapped_path.clone(),
        description: row.spec.description.clone(),
        incarnation: row.incarnation,
        revision: row.revision,
        created_at: row.created_at,
        updated_at: row.updated_at,
        quota_size: row.spec.quota_size,
        quota_files: row.spec.quota_files,
        ..Default::default()
    }
}

pub fn role(state: &model::State, row: &model::Role, admins: Vec<String>, users: Vec<String>) -> v1::Role {
    let [allotted_quota_size, allotted_sessions, allotted_transfer_size] =
        state.allotted(&row.name).map(|sum| u64::try_from(sum).unwrap_or(u64::MAX));
    v1::Role {
        name: row.name.to_string(),
        description: row.spec.description.clone(),
        incarnation: row.incarnation,
        revision: row.revision,
        created_at: row.created_at,
        updated_at: row.updated_at,
        admins,
        users,
        total_quota_size: row.spec.ceilings.quota_size,
        total_sessions: row.spec.ceilings.sessions,
        total_transfer_size: row.spec.ceilings.transfer_size,
        may_grant_portal: row.spec.may_grant_portal.clone(),
        allotted_quota_size,
        allotted_sessions,
        allotted_transfer_size,
    }
}

pub fn group(state: &model::State, row: &model::Group, users: Vec<String>, filesystem: String) -> v1::Group {
    let settings = &row.spec.settings;

    v1::Group {
        name: row.name.to_string(),
        description: row.spec.description.clone(),
        user_settings: Some(v1::GroupSettings {
            home_dir: settings.home_dir.clone(),
            max_sessions: settings.max_sessions,
            quota_size: settings.quota_size,
            quota_files: settings.quota_files,
            permissions: settings.permissions.iter().map(|(path, held)| (path.clone(), permissions(held))).collect(),
            upload_bandwidth: settings.upload_bandwidth,
            download_bandwidth: settings.download_bandwidth,
            expires_in: settings.expires_in,
            filters: Some(filters(&settings.filters)),
        }),
        virtual_folders: mounts(state, &row.spec.virtual_folders),
        rules: Some(rules(&row.spec.rules)),
        filesystem,
        active: row.spec.is_active,
        dormant: row.spec.is_dormant(),
        incarnation: row.incarnation,
        revision: row.revision,
        created_at: row.created_at,
        updated_at: row.updated_at,
        users,
    }
}
