//! Converts between gRPC messages and admins, groups, folders and roles.

use flotilla_model::{
    AdminSpec, Ceilings, FolderSpec, GroupSpec, Name, Overlap, Record, RecordKind, RoleSpec, Spec, State,
};
use flotilla_proto::admin::v1;
use flotilla_proto::convert;

use crate::error::ApiError;
use crate::grpc::GrpcAdapter;
use crate::grpc::reply::{password_kind, status};
use crate::grpc::users::{filesystem, rules};
use crate::service::Caller;
use crate::service::callers::visibility::{ReferrerNames, visible_description, visible_referrers};
use crate::service::records::folders::folder_usage;
use crate::service::records::omitted::{OmittedFields, OmittedOfMount};
use crate::service::records::record_input::{AdminInput, FolderInput, GroupInput, cannot_change, set_admin_field};
use crate::service::records::rule_input::portal_rights;

/// A function that applies an update request to the stored record.
type Edit<'a, S> = Box<dyn Fn(&mut S) -> Result<(), ApiError> + Send + Sync + 'a>;

impl GrpcAdapter {
    pub(super) fn shown_admin(&self, _caller: &Caller, state: &State, row: &Record<AdminSpec>) -> v1::Admin {
        convert::admin(state, row)
    }

    pub(super) fn shown_group(&self, caller: &Caller, state: &State, row: &Record<GroupSpec>) -> v1::Group {
        let users = visible_referrers(caller, state, RecordKind::Group, &row.name).users;
        convert::group(state, row, users, self.shown_store(state, row))
    }

    pub(super) fn shown_folder(&self, caller: &Caller, state: &State, row: &Record<FolderSpec>) -> v1::Folder {
        let ReferrerNames { users, groups, .. } = visible_referrers(caller, state, RecordKind::Folder, &row.name);
        let (used_quota_size, used_quota_files) = folder_usage(state, &row.spec);
        let filesystem = self.shown_store(state, row);
        v1::Folder { filesystem, users, groups, used_quota_size, used_quota_files, ..convert::folder(row) }
    }

    pub(super) fn shown_role(&self, caller: &Caller, state: &State, row: &Record<RoleSpec>) -> v1::Role {
        let by = visible_referrers(caller, state, RecordKind::Role, &row.name);
        let description = visible_description(caller, &row.spec);
        v1::Role { description, ..convert::role(state, row, by.admins, by.users) }
    }

    fn shown_store<S: Spec>(&self, state: &State, row: &Record<S>) -> String {
        self.service.record_filesystem(state, S::KIND, &row.name).map(|shown| shown.to_string()).unwrap_or_default()
    }

    pub(super) async fn new_admin(&self, _name: &Name, request: v1::CreateAdminRequest) -> Result<AdminSpec, ApiError> {
        self.service.admin_spec(admin_input(request.admin.unwrap_or_default(), request.password)?).await
    }

    pub(in crate::grpc) async fn new_group(
        &self,
        name: &Name,
        request: v1::CreateGroupRequest,
    ) -> Result<GroupSpec, ApiError> {
        self.service.group_spec(&self.service.local_state(), name, group_input(request.group.unwrap_or_default())?)
    }

    pub(in crate::grpc) async fn new_folder(
        &self,
        name: &Name,
        request: v1::CreateFolderRequest,
    ) -> Result<FolderSpec, ApiError> {
        self.service.folder_spec(&self.service.local_state(), name, folder_input(request.folder.unwrap_or_default())?)
    }

    pub(super) async fn new_role(&self, _name: &Name, request: v1::CreateRoleRequest) -> Result<RoleSpec, ApiError> {
        role_spec(request.role.unwrap_or_default())
    }

    pub(super) async fn admin_edit(
        &self,
        _name: &Name,
        request: v1::UpdateAdminRequest,
        mask: Vec<String>,
    ) -> Result<Edit<'_, AdminSpec>, ApiError> {
        let input = admin_input(request.admin.unwrap_or_default(), None)?;
        let password = request.password.filter(|_| mask.iter().any(|field| field == "password"));
        let hash = self.service.admin_hash(password, input.password_kind).await?;
        Ok(Box::new(move |spec| {
            for field in &mask {
                match field.as_str() {
                    "password" if hash.is_none() => return Err(ApiError::field("password", "it is empty")),
                    "password" => spec.password_hash.clone_from(&hash),
                    other => set_admin_field(spec, &input, other)?,
                }
            }
            Ok(())
        }))
    }

    pub(in crate::grpc) async fn group_edit<'a>(
        &'a self,
        name: &'a Name,
        request: v1::UpdateGroupRequest,
        mask: Vec<String>,
    ) -> Result<Edit<'a, GroupSpec>, ApiError> {
        let group = request.group.unwrap_or_default();
        let of_mount = |mount: &v1::Mount| OmittedOfMount {
            subpath: mount.subpath.is_none(),
            read_only: mount.read_only.is_none(),
        };
        let omitted =
            OmittedFields { mounts: group.virtual_folders.iter().map(of_mount).collect(), ..OmittedFields::default() };
        let input = group_input(group)?;
        Ok(Box::new(move |spec| self.service.patch_group(name, spec, &mask, &input, &omitted)))
    }

    pub(in crate::grpc) async fn folder_edit<'a>(
        &'a self,
        name: &'a Name,
        request: v1::UpdateFolderRequest,
        mask: Vec<String>,
    ) -> Result<Edit<'a, FolderSpec>, ApiError> {
        let input = folder_input(request.folder.unwrap_or_default())?;
        Ok(Box::new(move |spec| self.service.patch_folder(name, spec, &mask, &input)))
    }

    pub(super) async fn role_edit(
        &self,
        _name: &Name,
        request: v1::UpdateRoleRequest,
        mask: Vec<String>,
    ) -> Result<Edit<'_, RoleSpec>, ApiError> {
        let RoleSpec { description, ceilings, may_grant_portal } = role_spec(request.role.unwrap_or_default())?;
        Ok(Box::new(move |spec| {
            for field in &mask {
                match field.as_str() {
                    "description" => spec.description.clone_from(&description),
                    "total_quota_size" => spec.ceilings.quota_size = ceilings.quota_size,
                    "total_sessions" => spec.ceilings.sessions = ceilings.sessions,
                    "total_transfer_size" => spec.ceilings.transfer_size = ceilings.transfer_size,
                    "may_grant_portal" => spec.may_grant_portal.clone_from(&may_grant_portal),
                    other => return Err(cannot_change(other)),
                }
            }
            Ok(())
        }))
    }
}

fn role_spec(role: v1::Role) -> Result<RoleSpec, ApiError> {
    let (quota_size, sessions, transfer_size) = (role.total_quota_size, role.total_sessions, role.total_transfer_size);
    Ok(RoleSpec {
        description: role.description,
        ceilings: Ceilings { quota_size, sessions, transfer_size },
        may_grant_portal: portal_rights("may_grant_portal", &role.may_grant_portal)?,
    })
}

pub(super) fn overlap(Overlap { username, role, place, files, is_intended }: Overlap) -> v1::Overlap {
    let role = role.map(|role| role.to_string()).unwrap_or_default();
    v1::Overlap { username: username.to_string(), role, place: place.to_string(), files, intended: is_intended }
}

fn admin_input(admin: v1::Admin, password: Option<String>) -> Result<AdminInput, ApiError> {
    Ok(AdminInput {
        status: status(admin.status)?,
        password,
        password_kind: password_kind(admin.password_kind)?,
        permissions: admin.permissions,
        email: admin.email,
        description: admin.description,
        additional_info: admin.additional_info,
        role: admin.role,
        allow_list: admin.allow_list,
        allow_api_key_auth: admin.allow_api_key_auth,
    })
}

fn group_input(group: v1::Group) -> Result<GroupInput, ApiError> {
    let settings = group.user_settings.unwrap_or_default();
    Ok(GroupInput {
        description: group.description,
        home_dir: settings.home_dir,
        filesystem: filesystem(&group.filesystem)?,
        max_sessions: settings.max_sessions,
        quota_size: settings.quota_size,
        quota_files: settings.quota_files,
        permissions: settings.permissions.into_iter().map(|(path, held)| (path, held.names)).collect(),
        upload_bandwidth: settings.upload_bandwidth,
        download_bandwidth: settings.download_bandwidth,
        expires_in: settings.expires_in,
        filters: convert::filters_from(settings.filters),
        rules: rules(group.rules, group.virtual_folders)?,
    })
}

fn folder_input(folder: v1::Folder) -> Result<FolderInput, ApiError> {
    let v1::Folder { mapped_path, filesystem: store, description, quota_size, quota_files, .. } = folder;
    Ok(FolderInput { mapped_path, filesystem: filesystem(&store)?, description, quota_size, quota_files })
}
