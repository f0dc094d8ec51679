//! Lists each user's latest SSH clients, so that an operator sees who needs an old algorithm or lacks a host key.

use std::ops::Bound;
use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::{Learnt, State, Username};
use flotilla_proto::admin::v1;
use flotilla_proto::convert;

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::nodes::host_keys::has_next_key;
use crate::service::{Caller, Service};

/// The most users that one page examines.
const MAX_EXAMINED: usize = 10_000;
const MAX_UNRECORDED: usize = 10;

/// The conditions of a search. An empty text matches all.
pub(crate) struct ClientSearch {
    pub username: String,
    /// The name of a negotiated algorithm.
    pub uses: String,
    pub after: Option<Username>,
    pub limit: usize,
}

pub(crate) struct ClientPage {
    pub state: Arc<State>,
    pub clients: Vec<v1::SshClient>,
    /// The user after whom the next page begins.
    pub next: Option<Username>,
    /// The first users whose clients are not known, although they have logged in.
    pub unrecorded: Vec<String>,
}

impl Service {
    pub(crate) async fn list_ssh_clients(&self, caller: &Caller, search: ClientSearch) -> Result<ClientPage, ApiError> {
        caller.authorize(Verb::ListSessions)?;
        let state = self.state(false).await?;
        let keys = self.vault.as_ref().map(|vault| vault.host_keys()).transpose()?.unwrap_or_default();
        let only =
            Some(&search.username).filter(|text| !text.is_empty()).map(|text| name::username(text)).transpose()?;
        let is_seen = |name: &Username| state.user(name).is_some_and(|user| caller.sees(user));
        let is_wanted = |name: &Username| only.as_ref().is_none_or(|only| name == only);
        let unrecorded = state.users_with_unknown_clients().filter(|name| is_wanted(name) && is_seen(name));
        let unrecorded = unrecorded.take(if search.after.is_none() { MAX_UNRECORDED } else { 0 });
        let unrecorded = unrecorded.map(Username::to_string).collect();
        let from = search.after.map_or(only.clone().map_or(Bound::Unbounded, Bound::Included), Bound::Excluded);
        let rows = state.ssh_clients(from).take_while(|row| is_wanted(&row.username));
        let mut rows = rows.filter(|row| is_seen(&row.username)).enumerate().peekable();
        let (mut clients, mut last) = (Vec::new(), None);
        while let Some((_, row)) = rows.next_if(|(at, _)| *at < MAX_EXAMINED && clients.len() < search.limit) {
            let wanted =
                row.clients.iter().rev().filter(|one| search.uses.is_empty() || one.handshake.uses(&search.uses));
            clients.extend(wanted.map(|client| v1::SshClient {
                username: row.username.to_string(),
                address: client.address.clone(),
                last_login_at: client.last_login,
                ssh: Some(convert::handshake(&client.handshake)),
                has_next_key: has_next_key(&keys, client).map_or("", Learnt::name).into(),
            }));
            last = Some(&row.username);
        }
        let next = rows.peek().and(last).cloned();
        Ok(ClientPage { state: Arc::clone(&state), clients, next, unrecorded })
    }
}
