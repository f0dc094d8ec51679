//! The REST handlers that list and ask the directories, and hand a user back to one or link it there.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::extract::QueryParams;
use super::reply::{JsonResponse, Message, done};
use super::{ErrorResponse, RequestIdHeader};
use crate::service::{Caller, Service};
use crate::sources::directories::DirectoryLogins;

/// A service that checks logins, as the answering node finds it.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "LoginDirectory")]
pub(super) struct DirectoryShown {
    name: String,
    /// `external-auth`, `pre-login`, `tahoe`, `ldap` or `swift`. Empty if this node lacks the directory.
    kind: String,
    users: u64,
    /// `unused`, `ok`, `failing` or `missing`.
    state: String,
    /// The latest failure since the node started. An admin with a role does not see it.
    last_error: String,
    /// Milliseconds since 1970.
    failed_at: u64,
    /// The fields that keep an admin's value, for the first 100 users who have any.
    edited_users: BTreeMap<String, Vec<String>>,
}

impl From<v1::Directory> for DirectoryShown {
    fn from(v1::Directory { name, kind, users, state, last_error, failed_at, edited_users }: v1::Directory) -> Self {
        let edited_users = edited_users.into_iter().map(|user| (user.username, user.fields)).collect();
        DirectoryShown { name, kind, users, state, last_error, failed_at, edited_users }
    }
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Result<JsonResponse<Vec<DirectoryShown>>, ErrorResponse> {
    let directories = DirectoryLogins::new(&service).directories(&caller).await?;
    Ok(JsonResponse::at(service.applied_index(), directories.into_iter().map(DirectoryShown::from).collect()))
}

pub(super) async fn reset(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(
        &DirectoryLogins::new(&service).reset_directory_user(&caller, id_header.request_id, &username).await?,
        "User handed back",
    ))
}

pub(super) async fn check(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
) -> Result<JsonResponse<Vec<v1::DirectoryFinding>>, ErrorResponse> {
    let findings = DirectoryLogins::new(&service).check_directories(&caller, &username).await?;
    Ok(JsonResponse::at(service.applied_index(), findings))
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct LinkQuery {
    /// The name that finds the entry, if it is not the user's.
    #[serde(default)]
    login: String,
}

pub(super) async fn link(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(username): Path<String>,
    QueryParams(LinkQuery { login }): QueryParams<LinkQuery>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    Ok(done(
        &DirectoryLogins::new(&service).link_directory_user(&caller, id_header.request_id, &username, &login).await?,
        "User linked",
    ))
}
