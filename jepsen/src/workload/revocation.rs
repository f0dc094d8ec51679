//! The revocation workload (W3). It disables or deletes an active user, takes away a credential or permission, lowers
//! the session limit, or ends one connection.
//!
//! The user has a busy session on every node, and one session that has stopped reading its download.

mod reader;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use rand::RngExt;
use russh::keys::PrivateKey;
use russh::keys::ssh_key::private::Ed25519Keypair;
use serde_json::{Value, json};

use self::reader::Reader;
use super::session::{Protocol, Route, Session};
use super::ssh::{self, ConnectFailure};
use super::{FinalViolation, World};
use crate::admin;
use crate::net::Network;

const LOGIN: Duration = Duration::from_secs(6);
/// The timeout of a request. It is longer than a node's lease, so that a session which survives its revocation is
/// observed until it ends.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout of a revocation. It may wait for an election, and then up to a second for confirmations.
const REVOKE: Duration = Duration::from_secs(8);
/// How long sessions are observed after a revocation is acknowledged. A node that did not confirm the revocation may
/// serve them until its lease expires.
const OBSERVE_TIME: Duration = Duration::from_secs(8);
/// How long to observe the sessions that a revocation leaves open, if every node has confirmed the revocation.
const SURVIVOR_TIME: Duration = Duration::from_millis(500);

/// The precomputed hash that replaces a user's password. Letting the server hash a password takes a second on a busy
/// machine, which would distort the measured revocation time.
const OTHER_PASSWORD_HASH: &str =
    "$argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHRzYWx0$5TZ+mW+AO1BlZwUWNl8M0gQQ6hY4rPpr0rT3zpMmWXk";

/// The number of users that are revoked concurrently.
const CLIENTS: u64 = 2;

/// A kind of revocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
enum RevocationKind {
    Disable,
    Delete,
    /// Changes the password.
    Password,
    /// Removes the public key.
    Key,
    /// Allows only listing and downloading.
    Permissions,
    /// Lowers the session limit to one.
    Limit,
    /// Ends one session.
    Kick,
}

const ALL: [RevocationKind; 7] = [
    RevocationKind::Disable,
    RevocationKind::Kick,
    RevocationKind::Password,
    RevocationKind::Limit,
    RevocationKind::Key,
    RevocationKind::Permissions,
    RevocationKind::Delete,
];

impl RevocationKind {
    /// Returns whether the revocation prevents new logins with the same credential.
    fn bars(self) -> bool {
        matches!(
            self,
            RevocationKind::Disable | RevocationKind::Delete | RevocationKind::Password | RevocationKind::Key
        )
    }
    fn ends_all(self) -> bool {
        !matches!(self, RevocationKind::Limit | RevocationKind::Kick)
    }
    /// Returns the method, path and body of the request. `connection` is the id of the session to kick.
    fn request(self, user: &str, connection: &str) -> (&'static str, String, Option<Value>) {
        let one = format!("/api/v2/users/{user}");
        let changed = |name: &str, value: Value| {
            let mut body = json!({"username": user, "status": 1, "permissions": {"/": ["*"]}});
            body[name] = value;
            ("PUT", one.clone(), Some(body))
        };
        match self {
            RevocationKind::Disable => changed("status", json!(0)),
            RevocationKind::Delete => ("DELETE", one, None),
            RevocationKind::Password => changed("password", json!(OTHER_PASSWORD_HASH)),
            RevocationKind::Key => changed("public_keys", json!([])),
            RevocationKind::Permissions => changed("permissions", json!({"/": ["list", "download"]})),
            RevocationKind::Limit => changed("max_sessions", json!(1)),
            RevocationKind::Kick => ("DELETE", format!("/api/v2/connections/{connection}"), None),
        }
    }
}

/// Returns the kinds of revocation that this run can test. Ending a single connection is left out on loopback, where
/// relays hide the client address that identifies it.
fn ways(world: &World) -> Vec<RevocationKind> {
    let direct = matches!(world.fleet.network, Network::Bridge(_));
    ALL.into_iter().filter(|how| direct || *how != RevocationKind::Kick).collect()
}

pub async fn run(world: Arc<World>) {
    futures::future::join_all((0..CLIENTS).map(|client| one_client(&world, client))).await;
}

async fn one_client(world: &World, client: u64) {
    let mut random = world.random(3_000 + client);
    let ways = ways(world);
    for (number, how) in ways.iter().cycle().skip(3 * client as usize).enumerate() {
        if world.stopping() {
            return;
        }
        let time = Duration::from_millis(random.random_range(150..900));
        let node = world.any_node(&mut random);
        let _ = one_user(world, &format!("w3-{client}-{number}"), node, *how, time).await;
    }
}

/// Performs each kind of revocation once all faults are undone, and checks that every node confirms it.
pub async fn settle(world: &World) -> Result<()> {
    for (how, node) in ways(world).into_iter().zip(world.fleet.places().cycle()) {
        let user = format!("w3-final-{how:?}").to_lowercase();
        let unconfirmed = one_user(world, &user, node, how, Duration::from_millis(300)).await?;
        if !unconfirmed.is_empty() {
            let text = format!("{how:?} through node {node} after the recovery: {unconfirmed:?} did not confirm");
            return Err(FinalViolation { rule: "R-live", text }.into());
        }
    }
    Ok(())
}

/// A user's credential: a unique key, or else the password.
struct Credentials {
    user: String,
    key: Option<Arc<PrivateKey>>,
}

impl Credentials {
    fn of(user: &str, how: RevocationKind) -> Credentials {
        let mut seed = [7; 32];
        seed.iter_mut().zip(user.bytes()).for_each(|(to, from)| *to = from);
        let key = (how == RevocationKind::Key).then(|| Arc::new(PrivateKey::from(Ed25519Keypair::from_seed(&seed))));
        Credentials { user: user.to_owned(), key }
    }
    fn public_keys(&self) -> Result<Vec<String>> {
        self.key.iter().map(|key| Ok(key.public_key().to_openssh()?)).collect()
    }
    /// Returns the route of a session. Only SFTP has logins by key.
    fn route(&self, world: &World, node: usize, session: u64) -> Route {
        let route = world.route(node, session);
        if self.key.is_some() { Route { protocol: Protocol::Sftp, ..route } } else { route }
    }
    async fn login(&self, world: &World, route: Route) -> Result<Session, ConnectFailure> {
        match &self.key {
            Some(key) => {
                ssh::login_by_key(route.address(world), &self.user, Arc::clone(key), LOGIN).await.map(Session::Sftp)
            }
            None => Session::login(world, route, &self.user, LOGIN).await,
        }
    }
}

/// Creates a user, opens sessions, and revokes access after `time`. Returns the ids of the nodes that did not confirm
/// the revocation.
async fn one_user(world: &World, user: &str, node: usize, how: RevocationKind, time: Duration) -> Result<Vec<u64>> {
    let credentials = Credentials::of(user, how);
    world.make(user, json!({"public_keys": credentials.public_keys()?})).await?;
    let credentials = &credentials;
    let logins = world.fleet.places().map(|node| async move {
        let process = world.recorder.process();
        let route = credentials.route(world, node, process);
        // A kick finds its session by the client's address, so bypass the balancer.
        let route = if how == RevocationKind::Kick { route.direct() } else { route };
        (node, process, credentials.login(world, route).await)
    });
    let reader = Reader::stall(world, credentials, node % world.fleet.size() + 1);
    let (logins, reader) = futures::future::join(futures::future::join_all(logins), reader).await;
    let (over, watch) = tokio::sync::watch::channel(false);
    let mut sessions = tokio::task::JoinSet::new();
    // The candidates for a kick, each with its process and client address.
    let mut there: Vec<(u64, SocketAddr)> = reader.iter().map(|reader| (reader.process, reader.address())).collect();
    for (node, process, login) in logins {
        if let Ok(session) = login {
            let (recorder, user, over) = (world.recorder.clone(), user.to_owned(), watch.clone());
            there.push((process, session.local_address()));
            sessions.spawn(async move { ask(&recorder, process, &user, node, session, over).await });
        }
    }
    tokio::time::sleep(time).await;
    let revoked = match how {
        RevocationKind::Kick => kick(world, user, node, there.get(node % there.len().max(1)).copied()).await,
        _ => revoke(world, user, node, how, "", None).await,
    };
    let reading = async {
        if let Some(reader) = reader.filter(|_| revoked.is_ok()) {
            reader.go_on(world, user).await;
        }
    };
    let coming_back = async {
        if revoked.is_ok() && how.bars() {
            come_back(world, credentials, node).await;
        }
    };
    tokio::join!(reading, coming_back);
    let confirmed = revoked.as_ref().is_ok_and(Vec::is_empty);
    let all = async { while sessions.join_next().await.is_some() {} };
    let _ = tokio::time::timeout(if confirmed && !how.ends_all() { SURVIVOR_TIME } else { OBSERVE_TIME }, all).await;
    over.send_replace(true);
    sessions.shutdown().await;
    revoked
}

/// Tries to log in again with the revoked credential.
async fn come_back(world: &World, credentials: &Credentials, node: usize) {
    let process = world.recorder.process();
    let route = credentials.route(world, node, process).direct();
    let asked = json!({"user": credentials.user, "node": node, "protocol": route.protocol});
    let open = world.recorder.invoke(process, "W3.login", asked);
    match credentials.login(world, route).await {
        Ok(_) => open.ok(json!("in")),
        Err(ConnectFailure::Denied) => open.fail("denied"),
        Err(other) => open.fail(format!("{other:?}")),
    };
}

async fn ask(
    recorder: &crate::history::Recorder,
    process: u64,
    user: &str,
    node: usize,
    session: Session,
    over: tokio::sync::watch::Receiver<bool>,
) {
    let mut every = tokio::time::interval(Duration::from_millis(15));
    while !*over.borrow() {
        every.tick().await;
        let asked = json!({"user": user, "node": node, "protocol": session.protocol()});
        let open = recorder.invoke(process, "W3.ask", asked);
        match tokio::time::timeout(REQUEST_TIMEOUT, session.stat_root()).await {
            Ok(Ok(_)) => open.ok(json!(null)),
            other => {
                open.info(format!("{other:?}"));
                return;
            }
        };
    }
    session.leave().await;
}

/// Ends the connection `victim` through the admin API. Returns the nodes that did not confirm this.
///
/// The connection is looked up by its client address, so it must not pass through a relay, which would hide that
/// address.
async fn kick(world: &World, user: &str, node: usize, victim: Option<(u64, SocketAddr)>) -> Result<Vec<u64>> {
    let (process, address) = victim.context("nobody could log in")?;
    let listed = world.fleet.admin(node).get("/api/v2/connections", REVOKE).await;
    let listed = listed.map_err(|error| anyhow::anyhow!(error.text))?;
    let rows = listed.body.as_array().into_iter().flatten();
    let row = rows.filter(|row| row["username"] == user).find(|row| row["remote_address"] == address.to_string());
    let id =
        row.and_then(|row| row["connection_id"].as_str()).with_context(|| format!("no connection of {address}"))?;
    revoke(world, user, node, RevocationKind::Kick, id, Some(process)).await
}

async fn revoke(
    world: &World,
    user: &str,
    node: usize,
    how: RevocationKind,
    connection: &str,
    only: Option<u64>,
) -> Result<Vec<u64>> {
    let (method, path, body) = how.request(user, connection);
    let keeps = u64::from(how == RevocationKind::Limit);
    let asked = json!({"user": user, "how": how, "only": only, "keeps": keeps, "bars": how.bars()});
    let open = world.recorder.invoke(world.recorder.process(), "W3.revoke", asked);
    let request = admin::AdminRequest { method, path: &path, body: body.as_ref(), ..admin::AdminRequest::default() };
    match world.fleet.admin(node).call(request, REVOKE).await {
        Ok(answer) if answer.status == 200 => {
            let unconfirmed = answer.body["unconfirmed_nodes"].as_array().cloned().unwrap_or_default();
            // Histories use positions, not node ids. A node that was replaced meanwhile has none.
            let places = unconfirmed.iter().filter_map(|id| world.fleet.place_of(id.as_u64()?));
            let unconfirmed: Vec<u64> = places.map(|place| place as u64).collect();
            open.ok(json!({"unconfirmed": unconfirmed}));
            Ok(unconfirmed)
        }
        Ok(answer) => {
            open.info(format!("{} {}", answer.status, answer.body));
            anyhow::bail!("{method} {path}: {} {}", answer.status, answer.body)
        }
        Err(error) => {
            open.info(error.text.clone());
            anyhow::bail!(error.text)
        }
    }
}
