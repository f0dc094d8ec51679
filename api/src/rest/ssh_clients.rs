//! `/logins/clients`: each user's latest SSH clients.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use flotilla_auth::name;
use flotilla_model::{Handshake, Learnt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ErrorResponse;
use super::extract::QueryParams;
use super::reply::JsonResponse;
use crate::error::ApiError;
use crate::service::ssh_clients::{ClientSearch, ClientView};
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
    clients: Vec<SshClient>,
    /// Where the next page begins. Omitted on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    /// Up to ten users whose last login was before the cluster began to record clients. Only the first page has them.
    unrecorded_users: Vec<String>,
}

/// One program at one address, as it was at its last login.
#[derive(Serialize, JsonSchema)]
struct SshClient {
    username: String,
    address: String,
    /// Milliseconds since 1970.
    last_login_at: u64,
    ssh: SshHandshake,
    /// Whether the client has stored the announced successor of its host key: `yes`, `no`, or `fetched` until its next
    /// login shows that it has kept the key. Empty if no successor is announced.
    has_next_key: &'static str,
}

/// What an SSH client has negotiated. If the two directions differ, a field has both names with a comma between them.
#[derive(Serialize, JsonSchema)]
pub(super) struct SshHandshake {
    /// The client's version string, without `SSH-2.0-`.
    software: String,
    kex: String,
    host_key_algorithm: String,
    /// The host key's fingerprint.
    host_key: String,
    cipher: String,
    /// Empty if the cipher needs none.
    mac: String,
    /// Empty without compression.
    compression: String,
    /// The algorithm with which the user's key has signed. Empty if no key was used.
    signature: String,
}

impl SshHandshake {
    pub(super) fn of(handshake: &Handshake) -> SshHandshake {
        let Handshake { software, kex, host_key_algorithm, host_key, cipher, mac, compression, signature } =
            handshake.clone();
        let host_key = host_key.to_string();
        SshHandshake { software, kex, host_key_algorithm, host_key, cipher, mac, compression, signature }
    }
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    QueryParams(ClientQuery { username, uses, after }): QueryParams<ClientQuery>,
) -> Result<JsonResponse<ClientsShown>, ErrorResponse> {
    let after =
        (!after.is_empty()).then(|| name::username(&after)).transpose().map_err(|why| ApiError::field("after", why))?;
    let page = service.list_ssh_clients(&caller, ClientSearch { username, uses, after, limit: PAGE }).await?;
    let shown = |ClientView { username, client, has_next_key }| SshClient {
        username: username.to_string(),
        ssh: SshHandshake::of(&client.handshake),
        address: client.address,
        last_login_at: client.last_login,
        has_next_key: has_next_key.map_or("", Learnt::name),
    };
    let clients = page.clients.into_iter().map(shown).collect();
    let shown = ClientsShown { clients, next: page.next.map(String::from), unrecorded_users: page.unrecorded };
    Ok(JsonResponse::at(page.state.applied_index(), shown))
}
