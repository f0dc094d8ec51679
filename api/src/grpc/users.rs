//! The gRPC service `Users`, which creates, reads, updates and deletes users.

use flotilla_auth::name;
use flotilla_model::command::DeleteUser;
use flotilla_model::{Rule, Rules, State, User, UserSpec, Username};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::users_server::Users;
use flotilla_proto::convert;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{
    answer, caller, is_stale, page_after, page_size, page_token, password_kind, request_id, result, status,
};
use crate::error::ApiError;
use crate::service::records::dry_run::{AccessAnswer, AccessQuestion, Finding};
use crate::service::records::filesystem::WithSecret;
use crate::service::records::input::UserInput;
use crate::service::records::nested_fields::MaskedUpdate;
use crate::service::records::password_resets::PasswordReset;
use crate::service::records::presets::Preset;
use crate::service::records::preview::flaws_of_user;
use crate::service::records::rule_input::folder_name;
use crate::service::records::user_search::{UserQuery, UserSummary};
use crate::service::request::request_context;
use crate::service::{AppliedChange, Caller};

/// The prefix that ties a page token to the list of users.
const LIST: &str = "users";

#[flotilla_macros::async_impl]
impl Users for GrpcAdapter {
    async fn create_user(&self, request: Request<v1::CreateUserRequest>) -> Result<Response<v1::UserChange>, Status> {
        let caller = caller(&request)?;
        let request = request.into_inner();
        let (id, make_folders) = (request_id(&request.request_id)?, request.make_folders || !request.preset.is_empty());
        let (username, spec) = self.new_user(&caller, request).await?;
        let created = self.service.create_user(&caller, id, username, spec).await?;
        let folders_made = match make_folders {
            true => Some(self.service.make_first_folders(&caller, &created).await),
            false => None,
        };
        let (index, result) = (created.changed.index, Some(result(&created.changed)));
        let user = Some(self.user_message(&created.state, &created.user));
        Ok(answer(index, v1::UserChange { user, result, folders_made }))
    }

    async fn get_user(&self, request: Request<v1::GetUserRequest>) -> Result<Response<v1::GetUserResponse>, Status> {
        let caller = caller(&request)?;
        let v1::GetUserRequest { username, consistency } = request.into_inner();
        let (state, user) = self.service.user(&caller, &username, is_stale(consistency)?).await?;
        let log_index = state.applied_index();
        let warnings = flaws_of_user(&state, &user, self.service.storage_folders());
        let user = v1::User { warnings, ..self.user_message(&state, &user) };
        Ok(answer(log_index, v1::GetUserResponse { user: Some(user), log_index }))
    }

    async fn list_users(
        &self,
        request: Request<v1::ListUsersRequest>,
    ) -> Result<Response<v1::ListUsersResponse>, Status> {
        let caller = caller(&request)?;
        let v1::ListUsersRequest { page_size: size, page_token: token, consistency } = request.into_inner();
        let after = page_after(LIST, &token, name::username)?;
        let size = page_size(size)?;
        let stale = is_stale(consistency)?;
        let (state, mut users) = self.service.users_after(&caller, after.as_ref(), size + 1, stale).await?;
        let more = users.len() > size;
        users.truncate(size);
        let last = users.last().filter(|_| more);
        let log_index = state.applied_index();
        let page = v1::ListUsersResponse {
            next_page_token: last.map(|user| page_token(LIST, &user.username)).unwrap_or_default(),
            users: users.iter().map(|user| self.user_message(&state, user)).collect(),
            log_index,
        };
        Ok(answer(log_index, page))
    }

    async fn find_users(
        &self,
        request: Request<v1::FindUsersRequest>,
    ) -> Result<Response<v1::FindUsersResponse>, Status> {
        let caller = caller(&request)?;
        let v1::FindUsersRequest { filter, sort, page_size: size, page_token, consistency } = request.into_inner();
        let query = UserQuery { filter, sort, page_token, limit: page_size(size)? };
        let (state, found) = self.service.find_users(&caller, &query, is_stale(consistency)?).await?;
        let page = v1::FindUsersResponse {
            users: self.found_messages(&state, &found.users),
            next_page_token: found.next_page_token,
            log_index: state.applied_index(),
            total: found.total as u64,
            matched: found.matched.map(|count| count as u64),
            searched: found.searched as u64,
            incomplete: found.incomplete,
        };
        Ok(answer(page.log_index, page))
    }

    async fn get_watchlist(
        &self,
        request: Request<v1::GetWatchlistRequest>,
    ) -> Result<Response<v1::GetWatchlistResponse>, Status> {
        let caller = caller(&request)?;
        let (state, list) = self.service.user_watchlist(&caller, is_stale(request.get_ref().consistency)?).await?;
        let list = v1::GetWatchlistResponse {
            counted_at: list.counted_at,
            near_quota_count: list.near_quota.count as u64,
            near_quota: self.found_messages(&state, &list.near_quota.worst),
            near_expiry_count: list.near_expiry.count as u64,
            near_expiry: self.found_messages(&state, &list.near_expiry.worst),
            log_index: state.applied_index(),
        };
        Ok(answer(list.log_index, list))
    }

    async fn update_user(&self, request: Request<v1::UpdateUserRequest>) -> Result<Response<v1::UserChange>, Status> {
        let caller = caller(&request)?;
        let request = request.into_inner();
        let id = request_id(&request.request_id)?;
        let expected = request.expected_revision;
        let update = self.update_of(request).await?;
        let changed = self.service.update_user_by_mask(&caller, id, expected, &update).await?;
        Ok(self.user_changed(&caller, &update.username, &changed))
    }

    async fn reset_password(
        &self,
        request: Request<v1::ResetPasswordRequest>,
    ) -> Result<Response<v1::ResetPasswordResponse>, Status> {
        let caller = caller(&request)?;
        let request = request.into_inner();
        let id = request_id(&request.request_id)?;
        let password_kind = password_kind(request.password_kind)?;
        let reset = PasswordReset { password: request.password, password_kind, temporary: request.temporary };

        let changed = self.service.reset_password(&caller, id, &request.username, reset).await?;
        Ok(answer(changed.index, v1::ResetPasswordResponse { result: Some(result(&changed)) }))
    }

    async fn preview_update(
        &self,
        request: Request<v1::UpdateUserRequest>,
    ) -> Result<Response<v1::UpdatePreview>, Status> {
        let (caller, expected) = (caller(&request)?, request.get_ref().expected_revision);
        let update = self.update_of(request.into_inner()).await?;
        let (patch, _) = self.service.complete_patch(&caller, &update).await?;
        let preview = self.service.preview_update(&caller, update.username, expected, patch).await?;
        Ok(answer(preview.log_index, preview.into()))
    }

    async fn check_access(
        &self,
        request: Request<v1::CheckAccessRequest>,
    ) -> Result<Response<v1::CheckAccessResponse>, Status> {
        let caller = caller(&request)?;
        let v1::CheckAccessRequest { username, address, method, permission, folder, protocol, file, no_tls } =
            request.into_inner();
        let question = AccessQuestion { address, method, permission, folder, protocol, file, no_tls };
        let AccessAnswer { allowed, findings, warnings, log_index, .. } =
            self.service.check_access(&caller, &username, &question).await?;
        let shown = |Finding { check, allowed, rule, source, source_name }| v1::AccessFinding {
            check: check.into(),
            allowed,
            rule,
            source: source.into(),
            source_name,
        };
        let findings = findings.into_iter().map(shown).collect();
        Ok(answer(log_index, v1::CheckAccessResponse { allowed, findings, warnings, log_index }))
    }

    async fn make_folders(
        &self,
        request: Request<v1::MakeFoldersRequest>,
    ) -> Result<Response<v1::MakeFoldersResponse>, Status> {
        let made = self.service.make_folders(&caller(&request)?, &request.get_ref().username).await?;
        Ok(answer(
            self.service.applied_index(),
            v1::MakeFoldersResponse { made, warnings: request_context::warnings() },
        ))
    }

    async fn delete_user(
        &self,
        request: Request<v1::DeleteUserRequest>,
    ) -> Result<Response<v1::DeleteUserResponse>, Status> {
        let caller = caller(&request)?;
        let v1::DeleteUserRequest { username, expected_revision, request_id: id, may_return } = request.into_inner();
        let id = request_id(&id)?;
        let username = name::username(&username).map_err(ApiError::from)?;
        let changed =
            self.service.delete_user(&caller, id, DeleteUser { username, expected_revision }, may_return).await?;
        Ok(answer(changed.index, v1::DeleteUserResponse { result: Some(result(&changed)) }))
    }

    async fn take_over_user(
        &self,
        request: Request<v1::TakeOverUserRequest>,
    ) -> Result<Response<v1::TakeOverUserResponse>, Status> {
        let caller = caller(&request)?;
        let v1::TakeOverUserRequest { username, request_id: id } = request.into_inner();
        let changed = self.service.take_over_user(&caller, request_id(&id)?, &username).await?;
        Ok(answer(changed.index, v1::TakeOverUserResponse { result: Some(result(&changed)) }))
    }
}

impl GrpcAdapter {
    pub(super) async fn new_user(
        &self,
        caller: &Caller,
        request: v1::CreateUserRequest,
    ) -> Result<(Username, WithSecret<UserSpec>), ApiError> {
        let user = request.user.ok_or_else(|| ApiError::field("user", "missing"))?;
        let username = name::username(&user.username)?;
        let mut input = input(user, request.password)?;
        if !request.preset.is_empty() {
            Preset::parse(&request.preset)?.add_to(&mut input.permissions);
        }
        let spec = self.service.spec_of_new_user(caller, &username, input).await?;
        Ok((username, spec))
    }

    async fn update_of(&self, request: v1::UpdateUserRequest) -> Result<MaskedUpdate, ApiError> {
        let user = request.user.ok_or_else(|| ApiError::field("user", "missing"))?;
        let username = name::username(&user.username)?;
        let mask = request.update_mask.unwrap_or_default().paths;
        self.service.masked_update(username, mask, input(user, request.password)?).await
    }

    fn user_message(&self, state: &State, user: &User) -> v1::User {
        let with = |spec: UserSpec| {
            let home_dir = self.service.home_dir(&spec.home);
            convert::user(state, user, spec, home_dir)
        };
        let inherited = state.inherited(user).into_iter().map(|one| v1::InheritedValue {
            field: one.field,
            value: one.value,
            group: one.group.to_string(),
        });
        let filesystem = self.service.filesystem_shown(state, &user.username).map(|shown| shown.to_string());
        let activity = state.activity(&user.username);
        v1::User {
            filesystem: filesystem.unwrap_or_default(),
            last_login: activity.last_login,
            last_upload: activity.last_upload,
            keys_last_used: activity.keys.iter().map(|(key, time)| (key.to_string(), *time)).collect(),
            effective: user.own.is_some().then(|| Box::new(with(user.effective()))),
            inherited: inherited.collect(),
            lockout: user.lockout().unwrap_or_default().to_owned(),
            owner: state.owner_of(user).map(ToString::to_string).unwrap_or_default(),
            held_fields: self.service.held_fields(state, user).fields.into_iter().map(String::from).collect(),
            disabled_by: state.disabled_by(user),
            ..with(user.spec())
        }
    }

    fn found_messages(&self, state: &State, rows: &[UserSummary]) -> Vec<v1::FoundUser> {
        let message = |row: &UserSummary| v1::FoundUser {
            user: state.user(&row.username).map(|user| self.user_message(state, user)),
            state: row.state.word().to_owned(),
            quota_percent: row.quota_percent,
            quota_counted: row.is_counted,
        };
        rows.iter().map(message).collect()
    }

    /// Builds the response to updating a user. It includes the user's current record, unless the user has since been
    /// deleted or hidden from the caller.
    fn user_changed(&self, caller: &Caller, username: &Username, changed: &AppliedChange) -> Response<v1::UserChange> {
        let state = self.service.local_state();
        let user = state.user(username).filter(|user| caller.sees(user)).map(|user| self.user_message(&state, user));
        answer(changed.index, v1::UserChange { user, result: Some(result(changed)), folders_made: None })
    }
}

fn input(user: v1::User, password: Option<String>) -> Result<UserInput, ApiError> {
    Ok(UserInput {
        status: status(user.status)?,
        expiration_date: user.expiration_date,
        password,
        password_kind: password_kind(user.password_kind)?,
        public_keys: user.public_keys,
        home_dir: user.home_dir,
        filesystem: filesystem(&user.filesystem)?,
        uid: user.uid,
        gid: user.gid,
        max_sessions: user.max_sessions,
        quota_size: user.quota_size,
        quota_files: user.quota_files,
        permissions: user.permissions.into_iter().map(|(path, held)| (path, held.names)).collect(),
        upload_bandwidth: user.upload_bandwidth,
        download_bandwidth: user.download_bandwidth,
        filters: convert::filters_from(user.filters),
        email: user.email,
        description: user.description,
        additional_info: user.additional_info,
        groups: user.groups.into_iter().map(|one| (one.name, one.r#type)).collect(),
        role: user.role,
        rules: rules(user.rules, user.virtual_folders)?,
        claims_totp: false,
    })
}

pub(super) fn rules(rules: Option<v1::AccountRules>, mounts: Vec<v1::Mount>) -> Result<Rules, ApiError> {
    let mount = |mount: v1::Mount| folder_name(&mount.name).map(|folder| convert::mount_from(folder, mount));
    let mut rules = convert::rules_from(rules);
    rules.extend([Rule::Mounts(mounts.into_iter().map(mount).collect::<Result<_, _>>()?)]);
    Ok(rules)
}

pub(super) fn filesystem(json: &str) -> Result<serde_json::Value, ApiError> {
    match json {
        "" => Ok(serde_json::Value::Null),
        _ => serde_json::from_str(json).map_err(|error| ApiError::field("filesystem", error)),
    }
}
