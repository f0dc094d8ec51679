//! Refused logins and banned addresses. Each node records its own, so every call queries all nodes.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use flotilla_auth::Cidr;
use flotilla_auth::name;
use flotilla_cluster::login_monitor::{BannedAddress, LoginQuery, LoginReport, RefusedLogin};
use flotilla_model::command::Note;
use flotilla_model::{BanSpec, Command, NodeId, RequestId, State};
use flotilla_proto::admin::v1;
use futures::future::join_all;

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::request::request_context;
use crate::service::{AppliedChange, Caller, Service};

/// How long to wait for a node before it is reported as unanswered.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a node without a lease. It is short, so that a lost machine does not slow every list.
const DOWN_NODE_TIMEOUT: Duration = Duration::from_millis(300);

/// The IPv6 prefix length within which all addresses count as one client for bans.
const SOURCE_BITS: u8 = 64;
/// The `door` of the bans that apply to SFTP and FTP.
pub(crate) const SFTP_DOOR: &str = "sftp";

/// Rows collected from all nodes, each with its node's id.
pub struct NodeRows<T> {
    pub rows: Vec<(NodeId, T)>,
    /// Nodes that did not answer in time.
    pub unanswered: Vec<NodeId>,
}

impl NodeRows<RefusedLogin> {
    /// Returns the message with the first `size` rows.
    pub(crate) fn into_message(self, size: usize) -> v1::ListRefusedLoginsResponse {
        let total = self.rows.len() as u64;
        let logins = self.rows.into_iter().take(size).map(|(node, login)| v1::RefusedLogin {
            refused_at: login.at,
            protocol: login.protocol().into(),
            times: login.times,
            node: node.0,
            username: login.username,
            address: login.address.to_string(),
            method: login.method,
            client: login.client,
            cause: login.cause,
            reason: login.reason,
        });
        v1::ListRefusedLoginsResponse { logins: logins.collect(), total, unanswered_nodes: numbers(&self.unanswered) }
    }
}

impl NodeRows<BannedAddress> {
    pub(crate) fn into_message(self) -> v1::ListHeldAddressesResponse {
        let addresses = self.rows.into_iter().map(|(node, held)| v1::HeldAddress {
            address: held.source,
            node: node.0,
            door: held.door,
            ends_at: held.until,
            reason: held.reason,
        });
        v1::ListHeldAddressesResponse { addresses: addresses.collect(), unanswered_nodes: numbers(&self.unanswered) }
    }
}

/// A filter for refused logins.
#[derive(Default)]
pub struct LoginFilter {
    /// Only logins of this user, if not empty.
    pub username: String,
    /// If not empty, selects only logins from this IP address or CIDR range.
    pub address: String,
    /// Only logins at or after this time, in ms since 1970.
    pub since: u64,
}

impl Service {
    /// Lists the refused logins of all nodes, newest first.
    pub async fn refused_logins(
        &self,
        caller: &Caller,
        wanted: &LoginFilter,
        stale: bool,
    ) -> Result<NodeRows<RefusedLogin>, ApiError> {
        caller.authorize(Verb::ListRefusedLogins)?;
        let range = Some(&wanted.address).filter(|text| !text.is_empty()).map(|text| range(text)).transpose()?;
        self.state(stale).await?;
        let mut report = self.query_monitors(&LoginQuery::Refused, refused).await;
        let state = self.local_state();
        report.rows.retain(|(_, login)| {
            login.at >= wanted.since
                && (wanted.username.is_empty() || name::folded(&login.username) == name::folded(&wanted.username))
                && range.is_none_or(|range| range.contains(login.address))
                && sees_login(caller, &state, login)
        });
        report.rows.sort_by_key(|(node, login)| (std::cmp::Reverse(login.at), *node));
        Ok(report)
    }

    /// Lists the banned addresses of all nodes. The bans that end last come first.
    pub async fn banned_addresses(&self, caller: &Caller, stale: bool) -> Result<NodeRows<BannedAddress>, ApiError> {
        caller.authorize(Verb::ListHeldAddresses)?;
        let state = self.state(stale).await?;
        let mut report = self.query_monitors(&LoginQuery::Held, held).await;
        add_shared_bans(&state, &mut report.rows);
        report.rows.sort_by_key(|(node, held)| (std::cmp::Reverse(held.until), *node));
        Ok(report)
    }

    /// Makes all nodes lift their bans on an IP address or CIDR range. The action and its caller are recorded in the
    /// cluster's event history.
    pub async fn release_address(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        address: &str,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::ReleaseAddress)?;
        let range = range(address)?;
        let noted = Note::AddressReleased { range: range.to_string() };
        let changed = self.change(caller, id, Command::Note(noted)).await?;
        let report = self.query_monitors(&LoginQuery::Release { range: range.to_string() }, released).await;
        // The nodes forget their bans first, so that they do not share them again.
        self.lift_bans(caller, range).await.map_err(|error| changed.error_after(error))?;
        let state = self.local_state();
        if let Some(block) = BanSpec::PROTOCOLS.iter().find_map(|name| state.blocking_range(range.address(), name)) {
            request_context::warn(format!("{block} stays on the block list"));
        }
        Ok(AppliedChange { unconfirmed: report.unanswered, ..changed })
    }

    async fn query_monitors<T>(&self, question: &LoginQuery, rows: fn(LoginReport) -> Option<Vec<T>>) -> NodeRows<T> {
        let nodes = Vec::from_iter(self.local_state().nodes().map(|row| (row.id, row.alive)));
        let ask = async |(node, is_alive): (NodeId, bool)| {
            let timeout = request_context::cap_timeout(if is_alive { QUERY_TIMEOUT } else { DOWN_NODE_TIMEOUT });
            (node, self.cluster.query_logins(node, question.clone(), timeout).await.and_then(rows))
        };
        let mut report = NodeRows { rows: Vec::new(), unanswered: Vec::new() };
        for (node, answer) in join_all(nodes.into_iter().map(ask)).await {
            match answer {
                Some(rows) => report.rows.extend(rows.into_iter().map(|row| (node, row))),
                None => report.unanswered.push(node),
            }
        }
        report
    }
}

/// Adds the bans in the state that no node reported, because their node is silent or has restarted.
fn add_shared_bans(state: &State, rows: &mut Vec<(NodeId, BannedAddress)>) {
    let reported = BTreeSet::from_iter(
        rows.iter().filter(|(_, held)| held.door == SFTP_DOOR).map(|(_, held)| held.source.clone()),
    );
    rows.extend(state.automatic_bans().filter_map(|ban| {
        let (automatic, source, reason) = (ban.automatic?, ban.range.to_string(), ban.spec.description.clone());
        let held = BannedAddress { source, door: SFTP_DOOR.into(), until: automatic.ends_at, reason };
        (!reported.contains(&held.source)).then_some((automatic.node, held))
    }));
}

fn refused(answer: LoginReport) -> Option<Vec<RefusedLogin>> {
    if let LoginReport::Refused(rows) = answer { Some(rows) } else { None }
}

fn held(answer: LoginReport) -> Option<Vec<BannedAddress>> {
    if let LoginReport::Held(rows) = answer { Some(rows) } else { None }
}

fn released(answer: LoginReport) -> Option<Vec<()>> {
    if answer == LoginReport::Released { Some(Vec::new()) } else { None }
}

/// Returns whether a refused login is visible to the caller. An admin with a role sees only logins of that role's
/// existing users.
fn sees_login(caller: &Caller, state: &State, login: &RefusedLogin) -> bool {
    let user = || name::find_login_user(state, &login.username);
    caller.role.is_none() || user().is_some_and(|user| caller.sees(user))
}

/// Parses an address or range. An IPv6 address is widened to its network, because bans apply to networks.
fn range(text: &str) -> Result<Cidr, ApiError> {
    let invalid = |error: flotilla_auth::InvalidCidr| ApiError::field("address", error);
    let range: Cidr = text.trim().parse().map_err(invalid)?;
    match text.trim().parse::<IpAddr>() {
        Ok(address) if !range.is_ipv4() => format!("{address}/{SOURCE_BITS}").parse().map_err(invalid),
        _ => Ok(range),
    }
}

/// Converts node ids to their wire form.
pub(crate) fn numbers(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}
