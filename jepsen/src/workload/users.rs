//! W1: clients change and read users through all nodes over REST and gRPC, and log in directly or through a balancer.
//!
//! A login with the last known password directly follows half of the changes. Most logins use a connection that was
//! opened earlier.
//!
//! Half of the changes with a lost reply are retried on other nodes under the same request id. The history records them
//! as one operation, which must take effect once (W7).

mod by_grpc;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::json;

use super::World;
use super::ssh::{self, ConnectFailure};
use crate::admin::{self, AdminCallError};
use crate::check::users::{BALANCER, UserOp, UserReply};
use crate::client::PreAuthClient;

/// The number of users that are changed concurrently.
const KEYS: u64 = 2;
/// The number of clients per user.
const CLIENTS: u64 = 3;
/// The number of rounds of operations that each client runs on one user. It is small to keep the linearizability check
/// fast.
const ROUNDS: usize = 20;
/// The number of unanswered changes beyond which a client stops working on a user. Each one doubles the search space of
/// the linearizability check.
const MAX_LOST_REPLIES: usize = 2;
/// The timeout of an admin call. It is short, so that replies are often lost under faults.
const ADMIN: Duration = Duration::from_secs(1);
const LOGIN: Duration = Duration::from_secs(8);
/// The maximum number of retries under one request id.
const MAX_RETRIES: usize = 40;

pub async fn run(world: Arc<World>) {
    let address = world.balancer.address();
    let keys = (0..KEYS).map(|key| {
        let world = Arc::clone(&world);
        tokio::spawn(async move {
            for generation in 0.. {
                if world.stopping() {
                    return;
                }
                let user = format!("w1-{key}-{generation}");
                let clients = (0..CLIENTS).map(|client| {
                    let number = (key * 1_000_000 + generation) * 10 + client;
                    one_client(&world, &user, number, address)
                });
                futures::future::join_all(clients).await;
            }
        })
    });
    futures::future::join_all(keys).await;
}

/// Checks that every node can change, read and authenticate a user after all faults are undone.
pub async fn settle(world: &World) -> Result<()> {
    let mut client = Client::new(world, "w1-final", u64::MAX / 2, None);
    for node in world.fleet.places() {
        for kind in [Kind::Change, Kind::Read, Kind::Login] {
            let end = tokio::time::Instant::now() + super::AFTER_RECOVERY;
            while !client.do_one(node, 0, kind).await {
                ensure!(tokio::time::Instant::now() < end, "no operation through node {node} after the recovery");
                tokio::time::sleep(Duration::from_millis(250)).await;
            }
        }
    }
    Ok(())
}

async fn one_client(world: &World, user: &str, number: u64, balancer: SocketAddr) {
    let mut client = Client::new(world, user, number, Some(balancer));
    for _ in 0..ROUNDS {
        if world.stopping() || client.lost > MAX_LOST_REPLIES {
            break;
        }
        let node = world.any_node(&mut client.random);
        let kind = match client.random.random_range(0..100) {
            0..35 => Kind::Read,
            35..65 => Kind::Login,
            65..93 => Kind::Change,
            _ => Kind::Delete,
        };
        let again = if client.random.random_bool(0.5) { MAX_RETRIES } else { 0 };
        if client.greeted.is_none() {
            client.connect().await;
        }
        client.do_one(node, again, kind).await;
        if kind == Kind::Change && client.random.random_bool(0.5) {
            client.do_one(node, 0, Kind::Login).await;
        }
    }
    if client.greeted.is_some() {
        // A connection without a login earns its address a penalty.
        client.balancer = None;
        client.do_one(1, 0, Kind::Login).await;
    }
}

/// The API that an operation and all its retries use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
enum ApiTransport {
    Rest,
    Grpc,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Read,
    Login,
    Change,
    Delete,
}

struct Client<'a> {
    world: &'a World,
    user: String,
    random: StdRng,
    process: u64,
    /// The value and revision that this client saw last.
    known: Option<(u64, u64)>,
    next_value: u64,
    lost: usize,
    balancer: Option<SocketAddr>,
    /// A node and a connection to it that was opened in advance for the next login. If the node is frozen, it then
    /// receives the login as soon as it resumes, before it has caught up with the Raft log.
    greeted: Option<(usize, PreAuthClient)>,
}

impl<'a> Client<'a> {
    fn new(world: &'a World, user: &str, number: u64, balancer: Option<SocketAddr>) -> Client<'a> {
        let (random, process, user) = (world.random(number), world.recorder.process(), user.to_owned());
        // Values are unique in a run: each process has its own block.
        Client {
            world,
            user,
            random,
            process,
            known: None,
            next_value: process << 20,
            lost: 0,
            balancer,
            greeted: None,
        }
    }

    async fn connect(&mut self) {
        let node = self.world.any_node(&mut self.random);
        let connecting = tokio::time::timeout(ADMIN, PreAuthClient::connect(self.world.fleet.sftp(node)));
        self.greeted = connecting.await.ok().and_then(Result::ok).map(|greeted| (node, greeted));
    }

    /// Performs one change, read or login through `node`, and returns whether a reply came. A change is retried up to
    /// `again` times.
    async fn do_one(&mut self, node: usize, again: usize, kind: Kind) -> bool {
        let ask = self.choose(node, kind);
        let over = if self.random.random_bool(0.5) { ApiTransport::Rest } else { ApiTransport::Grpc };
        let mut asked = json!(ask);
        if !matches!(ask, UserOp::Login { .. }) {
            asked["over"] = json!(over);
        }
        let open = self.world.recorder.invoke(self.process, name(&ask), asked);
        let reply = match &ask {
            UserOp::Login { value, node, .. } => self.login(*node, *value).await,
            UserOp::Get { .. } if over == ApiTransport::Grpc => self.get_by_grpc(node).await,
            UserOp::Get { .. } => self.get(node).await,
            _ => self.change(&ask, over, node, again).await,
        };
        match reply {
            Ok(reply) => {
                self.learn(&ask, &reply);
                open.ok(json!(reply));
                return true;
            }
            Err(AdminCallError { definite: true, text }) => _ = open.fail(text),
            Err(AdminCallError { text, .. }) => {
                open.info(text);
                self.lost += 1;
                self.process = self.world.recorder.process();
            }
        }
        false
    }

    fn choose(&mut self, node: usize, kind: Kind) -> UserOp {
        let user = self.user.clone();
        let known = self.known.filter(|_| self.random.random_bool(0.5));
        self.next_value += 1;
        let (value, enabled) = (self.next_value, self.random.random_ratio(5, 6));
        match kind {
            Kind::Read => UserOp::Get { user, node },
            Kind::Login => {
                let balanced = self.balancer.is_some() && self.random.random_ratio(1, 3);
                let value = self.known.map_or(0, |(value, _)| value);
                let node = self.greeted.as_ref().map_or(node, |(node, _)| *node);
                UserOp::Login { user, value, node: if balanced { BALANCER } else { node } }
            }
            Kind::Delete => UserOp::Delete { user, expect: known.map(|(_, revision)| revision) },
            Kind::Change if self.known.is_none() => UserOp::Create { user, value, enabled },
            Kind::Change => UserOp::Update { user, value, enabled, expect: known.map(|(_, revision)| revision) },
        }
    }

    fn learn(&mut self, ask: &UserOp, reply: &UserReply) {
        match (ask, reply) {
            (_, UserReply::Found { value, revision, .. }) => self.known = Some((*value, *revision)),
            (UserOp::Create { value, .. } | UserOp::Update { value, .. }, UserReply::Done { index }) => {
                self.known = Some((*value, *index));
            }
            (UserOp::Delete { .. }, UserReply::Done { .. }) | (_, UserReply::Absent { .. }) => self.known = None,
            (UserOp::Create { .. }, UserReply::Exists) => self.known = Some((0, 0)),
            _ => {}
        }
    }

    async fn login(&mut self, node: usize, value: u64) -> Result<UserReply, AdminCallError> {
        let balanced = self.balancer.filter(|_| node == BALANCER);
        let address = balanced.unwrap_or_else(|| self.world.fleet.sftp(node));
        let login = match self.greeted.take_if(|(at, _)| *at == node) {
            Some((_, greeted)) => ssh::login_over(greeted, &self.user, &password(value), LOGIN).await,
            None => ssh::login_with(address, &self.user, &password(value), LOGIN).await,
        };
        match login {
            Ok(sftp) => {
                tokio::spawn(sftp.leave());
                Ok(UserReply::LoggedIn)
            }
            Err(ConnectFailure::Denied) => Ok(UserReply::Denied),
            // A login never changes the record, so an unanswered one has no effect.
            Err(ConnectFailure::Limit(text) | ConnectFailure::Unavailable(text)) => {
                Err(AdminCallError { definite: true, text })
            }
        }
    }

    async fn get(&self, node: usize) -> Result<UserReply, AdminCallError> {
        let nothing = |text: String| AdminCallError { definite: true, text };
        let path = format!("/api/v2/users/{}", self.user);
        let answer = self.world.fleet.admin(node).get(&path, ADMIN).await.map_err(|error| nothing(error.text))?;
        match answer.status {
            404 => Ok(UserReply::Absent { index: answer.index }),
            200 => {
                let value = answer.body["description"].as_str().and_then(|text| text.parse().ok());
                let enabled = answer.body["status"].as_u64().map(|status| status == 1);
                match (value, enabled, answer.revision, answer.index) {
                    (Some(value), Some(enabled), Some(revision), Some(index)) => {
                        Ok(UserReply::Found { value, enabled, revision, index })
                    }
                    _ => Err(nothing(format!("a user without value, revision or index: {}", answer.body))),
                }
            }
            other => Err(nothing(format!("{other} {}", answer.body))),
        }
    }

    async fn change(
        &self,
        ask: &UserOp,
        over: ApiTransport,
        node: usize,
        again: usize,
    ) -> Result<UserReply, AdminCallError> {
        let id = uuid::Uuid::now_v7();
        let once = async |node| match over {
            ApiTransport::Rest => self.change_once(ask, node, id).await,
            ApiTransport::Grpc => self.change_by_grpc(ask, node, id).await,
        };
        let mut last = once(node).await;
        for attempt in 1..=again {
            if !matches!(&last, Err(error) if !error.definite) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
            let other = (node - 1 + attempt) % self.world.fleet.size() + 1;
            // The first attempt may have succeeded even if a retry definitely fails.
            last = once(other).await.map_err(|error| AdminCallError { definite: false, ..error });
        }
        last
    }

    async fn change_once(&self, ask: &UserOp, node: usize, id: uuid::Uuid) -> Result<UserReply, AdminCallError> {
        let one = format!("/api/v2/users/{}", self.user);
        let (method, path, body, if_match) = match ask {
            UserOp::Create { value, enabled, .. } => ("POST", "/api/v2/users", self.body(*value, *enabled), None),
            UserOp::Update { value, enabled, expect, .. } => {
                ("PUT", one.as_str(), self.body(*value, *enabled), *expect)
            }
            UserOp::Delete { expect, .. } => ("DELETE", one.as_str(), json!({}), *expect),
            UserOp::Get { .. } | UserOp::Login { .. } => unreachable!("these change nothing"),
        };
        let body = (method != "DELETE").then_some(&body);
        let request = admin::AdminRequest { method, path, body, if_match, request_id: Some(id) };
        let answer = self.world.fleet.admin(node).call(request, ADMIN).await?;
        match (answer.status, answer.index) {
            (200 | 201, Some(index)) => Ok(UserReply::Done { index }),
            // A retry whose record was deleted in the meantime gets an indefinite error.
            (404 | 409 | 412, _) if answer.body["definite"] == false => {
                Err(AdminCallError { definite: false, text: answer.body.to_string() })
            }
            (404, index) => Ok(UserReply::Absent { index }),
            (409, _) => Ok(UserReply::Exists),
            (412, _) => Ok(UserReply::Stale),
            (status, _) => {
                let definite = answer.body["definite"].as_bool().unwrap_or(status < 500);
                Err(AdminCallError { definite, text: format!("{status} {}", answer.body) })
            }
        }
    }

    fn body(&self, value: u64, enabled: bool) -> serde_json::Value {
        json!({
            "username": self.user, "password": password(value), "status": u8::from(enabled),
            "permissions": {"/": ["*"]}, "description": value.to_string(),
        })
    }
}

fn password(value: u64) -> String {
    format!("password-of-{value}")
}

fn name(ask: &UserOp) -> &'static str {
    match ask {
        UserOp::Create { .. } => "W1.create",
        UserOp::Update { .. } => "W1.update",
        UserOp::Delete { .. } => "W1.delete",
        UserOp::Get { .. } => "W1.get",
        UserOp::Login { .. } => "W1.login",
    }
}
