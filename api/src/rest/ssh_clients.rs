//! `/logins/clients`: each user's latest SSH clients.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use flotilla_auth::name;
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ErrorResponse;
use super::extract::QueryParams;
use super::reply::JsonResponse;
use crate::error::ApiError;
use crate::service::activity::ssh_clients::ClientSearch;
use crate::service::{Caller, Service};

/// The number of clients after which a page ends with its user.
const PAGE: usize = 1_000;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ClientQuery {
    /// Only clients of this user.
    username: String,
    /// Only clients that have negotiated this algorithm.
    uses: String,
    /// The `next` of the page before.
    after: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "SshClients")]
pub(super) struct ClientsShown {
    clients: Vec<v1::SshClient>,
    /// Where the next page begins. Omitted on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    /// Up to ten users whose last login was before the cluster began to record clients. Only the first page has them.
    unrecorded_users: Vec<String>,
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(ClientQuery { username, uses, after }): QueryParams<ClientQuery>,
) -> Result<JsonResponse<ClientsShown>, ErrorResponse> {
    let after =
        (!after.is_empty()).then(|| name::username(&after)).transpose().map_err(|why| ApiError::field("after", why))?;
    let page = service.list_ssh_clients(&caller, ClientSearch { username, uses, after, limit: PAGE }).await?;
    let shown =
        ClientsShown { clients: page.clients, next: page.next.map(String::from), unrecorded_users: page.unrecorded };
    Ok(JsonResponse::at(page.state.applied_index(), shown))
}
