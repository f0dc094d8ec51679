//! The REST handlers for `/users`, which list, read, create, replace and delete users.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_auth::name;
use flotilla_model::command::DeleteUser;
use flotilla_model::{User, UserPatch, UserSpec, Username};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::extract::{JsonBody, Page, QueryParams};
use super::reply::{JsonResponse, Message, done};
use super::{ChangeHeaders, ErrorResponse, ReadOptions, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::json::user::{UserBody, UserShown};
use crate::service::records::filesystem::{WithSecret, drop_absent_secrets};
use crate::service::records::input::UserInput;
use crate::service::records::omitted::OmittedFields;
use crate::service::records::password_resets::PasswordReset;
use crate::service::records::presets::Preset;
use crate::service::records::users::{CreatedUser, UserFilter};
use crate::service::{Caller, Service};

/// Builds a user's response body, including its quota usage and activity.
pub(super) fn shown(service: &Service, state: &flotilla_model::State, user: &User) -> UserShown {
    UserShown::of(service, state, user)
        .with_inheritance(service, state, user)
        .with_activity(state.activity(&user.username))
        .with_binding(state, user)
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Filter {
    /// Only users of this role.
    role: Option<String>,
    /// Only the user of this name.
    username: Option<String>,
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
    page: Page,
    QueryParams(filter): QueryParams<Filter>,
) -> Result<JsonResponse<Vec<UserShown>>, ErrorResponse> {
    // Refuse an empty filter. It is more likely an unset variable than a request for all users.
    let role = filter.role.map(|role| name::record_name(&role).map_err(|error| ApiError::field("role", error.reason)));
    let username = filter.username.map(|name| name::username(&name)).transpose().map_err(ApiError::from)?;
    let wanted = UserFilter { role: role.transpose()?, username };
    let (state, users) = service.list_users(&caller, page.parts(), wanted, read_options.stale).await?;
    Ok(JsonResponse::at(state.applied_index(), users.iter().map(|user| shown(&service, &state, user)).collect()))
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
    Path(username): Path<String>,
) -> Result<JsonResponse<UserShown>, ErrorResponse> {
    let (state, user) = service.user(&caller, &username, read_options.stale).await?;
    Ok(JsonResponse::at(state.applied_index(), shown(&service, &state, &user)).revision(user.revision))
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct CreateQuery {
    /// `full`, `drop-box` or `pick-up`. It adds its entries to `permissions`, which may be `{}`, and makes the folders.
    preset: Option<String>,
    /// Makes the folders that the permissions name. A failure gives a `Flotilla-Warning` that starts with `folders:`.
    make_folders: bool,
}

pub(super) async fn create(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    QueryParams(query): QueryParams<CreateQuery>,
    JsonBody(body): JsonBody<UserBody>,
) -> Result<JsonResponse<UserShown, 201>, ErrorResponse> {
    let username = name::username(&body.username).map_err(ApiError::from)?;
    let mut input = UserInput::try_from(body)?;
    if let Some(name) = &query.preset {
        Preset::parse(name)?.add_to(&mut input.permissions);
    }
    let spec = service.spec_of_new_user(&caller, &username, input).await?;
    let created = service.create_user(&caller, id_header.request_id, username.clone(), spec).await?;
    if query.make_folders || query.preset.is_some() {
        service.make_first_folders(&caller, &created).await;
    }
    let CreatedUser { changed, state, user } = created;
    let answer = JsonResponse::of(&changed, shown(&service, &state, &user)).revision(user.revision);
    Ok(answer.header("location", &super::reply::location("users", username.as_str())))
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ReplaceQuery {
    /// 1 ends all of the user's sessions, even those that the change does not affect.
    disconnect: u8,
}

pub(super) async fn replace(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    change_headers: ChangeHeaders,
    QueryParams(query): QueryParams<ReplaceQuery>,
    Path(username): Path<String>,
    JsonBody(body): JsonBody<UserBody>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let (username, spec, omitted) = replacement(&service, &username, body).await?;
    omitted.require_status()?;

    let (id, expected) = (change_headers.request_id, change_headers.expected_revision);
    let mut changed = service.replace_user(&caller, id, username.clone(), expected, spec, omitted).await?;

    let revision = changed.index;
    if query.disconnect == 1 {
        let ended = service.disconnect_users(&caller, [&username]).await.map_err(|error| {
            let message = format!("user {username} is changed, but its sessions may go on: {}", error.message);
            changed.error_after(ApiError { message, ..error })
        })?;
        if let Some(ended) = ended {
            changed = changed.merge(ended);
        }
    }
    Ok(done(&changed, "User updated").revision(revision))
}

/// Validates the body of a request that replaces a user.
pub(super) async fn replacement(
    service: &Service,
    username: &str,
    mut body: UserBody,
) -> Result<(Username, WithSecret<UserSpec>, OmittedFields), ApiError> {
    let username = name::username(username)?;
    if !body.username.is_empty() && name::username(&body.username).as_ref() != Ok(&username) {
        return Err(ApiError::field("username", "a user cannot be renamed"));
    }
    drop_absent_secrets(&mut body.filesystem, service.filesystem_shown(&service.local_state(), &username));

    let omitted = body.omitted();
    let removes_password = body.has_empty_password();
    let spec = service.spec(&username, body.try_into()?).await?;
    let omitted = OmittedFields { password: spec.record.password_hash.is_none() && !removes_password, ..omitted };
    Ok((username, spec, omitted))
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct DeleteQuery {
    /// Deletes the user even if its directory would create it again at its next login.
    may_return: bool,
}

pub(super) async fn delete(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    change_headers: ChangeHeaders,
    QueryParams(query): QueryParams<DeleteQuery>,
    Path(username): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let username = name::username(&username).map_err(ApiError::from)?;
    let deletion = DeleteUser { username, expected_revision: change_headers.expected_revision };
    let changed = service.delete_user(&caller, change_headers.request_id, deletion, query.may_return).await?;
    Ok(done(&changed, "User deleted"))
}

pub(super) async fn take_over(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(&service.take_over_user(&caller, id_header.request_id, &username).await?, "User taken over"))
}

impl FromJsonBody for PasswordReset {
    fn from_json(body: serde_json::Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

pub(super) async fn reset_password(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
    JsonBody(body): JsonBody<PasswordReset>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let changed = service.reset_password(&caller, id_header.request_id, &username, body).await?;
    Ok(done(&changed, "Password updated"))
}

/// Removes a user's password, and changes nothing else.
pub(super) async fn remove_password(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    change_headers: ChangeHeaders,
    Path(username): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let username = name::username(&username).map_err(ApiError::from)?;
    let patch = UserPatch { password_hash: Some(None), ..UserPatch::default() };
    let ChangeHeaders { request_id, expected_revision } = change_headers;
    let changed = service.update_user(&caller, request_id, username, expected_revision, patch.into()).await?;
    Ok(done(&changed, "Password removed"))
}

#[derive(Serialize, JsonSchema)]
pub(super) struct MadeFolders {
    /// The folders that were missing, as the user sees them.
    made: Vec<String>,
}

pub(super) async fn make_folders(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
) -> Result<JsonResponse<MadeFolders>, ErrorResponse> {
    let made = service.make_folders(&caller, &username).await?;
    Ok(JsonResponse::at(service.applied_index(), MadeFolders { made }))
}
