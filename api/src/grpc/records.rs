//! The gRPC services `Admins`, `Groups`, `Folders` and `Roles`. Each has create, get, list, update and delete calls.

mod fields;

use flotilla_auth::name;
use flotilla_model::{AdminSpec, FolderSpec, GroupSpec, Record, RoleSpec, Spec};
use flotilla_proto::admin::v1;

use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, is_stale, page_after, page_size, page_token, request_id, result};
use crate::error::ApiError;

/// Truncates `rows` to one page and returns it with the next page's token, which is empty on the last page.
fn cut<S: Spec>(
    list: &str,
    mut rows: Vec<std::sync::Arc<Record<S>>>,
    size: usize,
) -> (Vec<std::sync::Arc<Record<S>>>, String) {
    let more = rows.len() > size;
    rows.truncate(size);
    let next = rows.last().filter(|_| more).map(|row| page_token(list, &row.name)).unwrap_or_default();
    (rows, next)
}

pub(super) fn mask(paths: Option<flotilla_proto::FieldMask>) -> Result<Vec<String>, ApiError> {
    let paths = paths.unwrap_or_default().paths;
    if paths.is_empty() {
        return Err(ApiError::field("update_mask", "names no field"));
    }
    Ok(paths)
}

macro_rules! records {
    (
        $service:path, $spec:ty, $field:ident, $list_field:ident, $key:ident,
        $shown:ident, $spec_of:ident, $edit_of:ident,
        create: $create:ident $create_request:ident, get: $get:ident $get_request:ident $get_response:ident,
        list: $list:ident $list_request:ident $list_response:ident, update: $update:ident $update_request:ident,
        delete: $delete:ident $delete_request:ident $delete_response:ident, change: $change:ident
        $(, and: $($more:tt)+)?
    ) => {
        #[flotilla_macros::async_impl]
        impl $service for GrpcAdapter {
            $($($more)+)?

            async fn $create(&self, request: Request<v1::$create_request>) -> Result<Response<v1::$change>, Status> {
                let caller = caller(&request)?;
                let request = request.into_inner();
                let id = request_id(&request.request_id)?;
                let record = request.$field.as_ref().ok_or_else(|| ApiError::field(stringify!($field), "missing"))?;
                let name = name::record_name(&record.$key).map_err(ApiError::from)?;
                let spec = self.$spec_of(&name, request).await?;
                let (changed, state, row) = self.service.create_record::<$spec>(&caller, id, name, spec).await?;
                let $field = Some(self.$shown(&caller, &state, &row));
                Ok(answer(changed.index, v1::$change { $field, result: Some(result(&changed)) }))
            }

            async fn $get(&self, request: Request<v1::$get_request>) -> Result<Response<v1::$get_response>, Status> {
                let caller = caller(&request)?;
                let request = request.into_inner();
                let stale = is_stale(request.consistency)?;
                let (state, row) = self.service.record::<$spec>(&caller, &request.$key, stale).await?;
                let log_index = state.applied_index();
                Ok(answer(log_index, v1::$get_response { $field: Some(self.$shown(&caller, &state, &row)), log_index }))
            }

            async fn $list(&self, request: Request<v1::$list_request>) -> Result<Response<v1::$list_response>, Status> {
                let caller = caller(&request)?;
                let page = request.into_inner().page.unwrap_or_default();
                let list = stringify!($list_field);
                let (after, size) = (page_after(list, &page.token, name::record_name)?, page_size(page.size)?);
                let stale = is_stale(page.consistency)?;
                let (state, rows) =
                    self.service.records_after::<$spec>(&caller, after.as_ref(), size + 1, stale).await?;
                let (rows, next_page_token) = cut(list, rows, size);
                let log_index = state.applied_index();
                let $list_field = rows.iter().map(|row| self.$shown(&caller, &state, row)).collect();
                Ok(answer(log_index, v1::$list_response { $list_field, next_page_token, log_index }))
            }

            async fn $update(&self, request: Request<v1::$update_request>) -> Result<Response<v1::$change>, Status> {
                let caller = caller(&request)?;
                let request = request.into_inner();
                let id = request_id(&request.request_id)?;
                let mask = mask(request.update_mask.clone())?;
                let expected = request.expected_revision;
                let name = request.$field.as_ref().map(|record| record.$key.clone()).unwrap_or_default();
                let name = name::record_name(&name).map_err(ApiError::from)?;
                let edit = self.$edit_of(&name, request, mask).await?;
                let changed = self.service.edit_record(&caller, id, &name, expected, edit).await?;
                let state = self.service.local_state();
                let $field = state.record::<$spec>(&name).map(|row| self.$shown(&caller, &state, row));
                Ok(answer(changed.index, v1::$change { $field, result: Some(result(&changed)) }))
            }

            async fn $delete(
                &self,
                request: Request<v1::$delete_request>,
            ) -> Result<Response<v1::$delete_response>, Status> {
                let caller = caller(&request)?;
                let request = request.into_inner();
                let id = request_id(&request.request_id)?;
                let name = name::record_name(&request.$key).map_err(ApiError::from)?;
                let expected = request.expected_revision;
                let changed = self.service.delete_record::<$spec>(&caller, id, name, expected).await?;
                Ok(answer(changed.index, v1::$delete_response { result: Some(result(&changed)) }))
            }
        }
    };
}

records!(
    v1::admins_server::Admins, AdminSpec, admin, admins, username, shown_admin, new_admin, admin_edit,
    create: create_admin CreateAdminRequest, get: get_admin GetAdminRequest GetAdminResponse,
    list: list_admins ListAdminsRequest ListAdminsResponse, update: update_admin UpdateAdminRequest,
    delete: delete_admin DeleteAdminRequest DeleteAdminResponse, change: AdminChange
);
records!(
    v1::groups_server::Groups, GroupSpec, group, groups, name, shown_group, new_group, group_edit,
    create: create_group CreateGroupRequest, get: get_group GetGroupRequest GetGroupResponse,
    list: list_groups ListGroupsRequest ListGroupsResponse, update: update_group UpdateGroupRequest,
    delete: delete_group DeleteGroupRequest DeleteGroupResponse, change: GroupChange
);
records!(
    v1::folders_server::Folders, FolderSpec, folder, folders, name, shown_folder, new_folder, folder_edit,
    create: create_folder CreateFolderRequest, get: get_folder GetFolderRequest GetFolderResponse,
    list: list_folders ListFoldersRequest ListFoldersResponse, update: update_folder UpdateFolderRequest,
    delete: delete_folder DeleteFolderRequest DeleteFolderResponse, change: FolderChange, and:

    async fn scan_folder(
        &self,
        request: Request<v1::ScanFolderRequest>,
    ) -> Result<Response<v1::ScanFolderResponse>, Status> {
        let caller = caller(&request)?;
        let v1::ScanFolderRequest { name, request_id: id, force } = request.into_inner();
        let changed = self.service.request_folder_scan(&caller, request_id(&id)?, &name, force).await?;
        Ok(answer(changed.index, v1::ScanFolderResponse { result: Some(result(&changed)) }))
    }

    async fn list_folder_scans(
        &self,
        request: Request<v1::ListFolderScansRequest>,
    ) -> Result<Response<v1::ListFolderScansResponse>, Status> {
        let (log_index, scans) = self.service.folder_scans(&caller(&request)?).await?;
        Ok(answer(log_index, v1::ListFolderScansResponse { scans, log_index }))
    }
);
records!(
    v1::roles_server::Roles, RoleSpec, role, roles, name, shown_role, new_role, role_edit,
    create: create_role CreateRoleRequest, get: get_role GetRoleRequest GetRoleResponse,
    list: list_roles ListRolesRequest ListRolesResponse, update: update_role UpdateRoleRequest,
    delete: delete_role DeleteRoleRequest DeleteRoleResponse, change: RoleChange, and:

    async fn list_overlaps(
        &self,
        request: Request<v1::ListOverlapsRequest>,
    ) -> Result<Response<v1::ListOverlapsResponse>, Status> {
        let caller = caller(&request)?;
        let page = request.into_inner().page.unwrap_or_default();
        let (after, size) = (page_after("overlaps", &page.token, name::username)?, page_size(page.size)?);
        let (state, found, last) = self.service.overlaps(&caller, after, size, is_stale(page.consistency)?).await?;
        let next_page_token = last.map(|last| page_token("overlaps", &last)).unwrap_or_default();
        let (overlaps, log_index) = (found.into_iter().map(fields::overlap).collect(), state.applied_index());
        Ok(answer(log_index, v1::ListOverlapsResponse { overlaps, next_page_token, log_index }))
    }
);
