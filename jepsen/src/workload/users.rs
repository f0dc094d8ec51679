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
use super::ssh::{self, Refused};
use crate::admin::{self, NoAnswer};
use crate::check::users::{Ask, BALANCER, Told};
use crate::client::Greeted;

/// The number of users that are changed concurrently.
const KEYS: u64 = 2;
/// The number of clients per user.
const CLIENTS: u64 = 3;
/// The number of rounds per client and user. It keeps the black-box search small.
const ROUNDS: usize = 20;
/// The number of lost replies beyond which a client abandons a user. Each open operation doubles the search.
const LOST: usize = 2;
/// The timeout of an admin call. It is short, so that replies are often lost under faults.
const ADMIN: Duration = Duration::from_secs(1);
const LOGIN: Duration = Duration::from_secs(8);
/// The maximum number of retries under one request id.
const AGAIN: usize = 40;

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

/// Changes, reads and logs in a user through every node after the recovery.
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
        if world.stopping() || client.lost > LOST {
            break;
        }
        let node = world.any_node(&mut client.random);
        let kind = match client.random.random_range(0..100) {
            0..35 => Kind::Read,
            35..65 => Kind::Login,
            65..93 => Kind::Change,
            _ => Kind::Delete,
        };
        let again = if client.random.random_bool(0.5) { AGAIN } else { 0 };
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
enum Over {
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
    /// A node and an open connection for the next login. A thawed node then gets the login before it has caught up.
    greeted: Option<(usize, Greeted)>,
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
        let connecting = tokio::time::timeout(ADMIN, Greeted::connect(self.world.fleet.sftp(node)));
        self.greeted = connecting.await.ok().and_then(Result::ok).map(|greeted| (node, greeted));
    }

    /// Performs one operation, and returns whether it got a reply.
    async fn do_one(&mut self, node: usize, again: usize, kind: Kind) -> bool {
        let ask = self.choose(node, kind);
        let over = if self.random.random_bool(0.5) { Over::Rest } else { Over::Grpc };
        let mut asked = json!(ask);
        if !matches!(ask, Ask::Login { .. }) {
            asked["over"] = json!(over);
        }
        let open = self.world.recorder.invoke(self.process, name(&ask), asked);
        let told = match &ask {
            Ask::Login { value, node, .. } => self.login(*node, *value).await,
            Ask::Get { .. } if over == Over::Grpc => self.get_by_grpc(node).await,
            Ask::Get { .. } => self.get(node).await,
            _ => self.change(&ask, over, node, again).await,
        };
        match told {
            Ok(told) => {
                self.learn(&ask, &told);
                open.ok(json!(told));
                return true;
            }
            Err(NoAnswer { definite: true, text }) => _ = open.fail(text),
            Err(NoAnswer { text, .. }) => {
                open.info(text);
                self.lost += 1;
                self.process = self.world.recorder.process();
            }
        }
        false
    }

    fn choose(&mut self, node: usize, kind: Kind) -> Ask {
        let user = self.user.clone();
        let known = self.known.filter(|_| self.random.random_bool(0.5));
        self.next_value += 1;
        let (value, enabled) = (self.next_value, self.random.random_ratio(5, 6));
        match kind {
            Kind::Read => Ask::Get { user, node },
            Kind::Login => {
                let balanced = self.balancer.is_some() && self.random.random_ratio(1, 3);
                let value = self.known.map_or(0, |(value, _)| value);
                let node = self.greeted.as_ref().map_or(node, |(node, _)| *node);
                Ask::Login { user, value, node: if balanced { BALANCER } else { node } }
            }
            Kind::Delete => Ask::Delete { user, expect: known.map(|(_, revision)| revision) },
            Kind::Change if self.known.is_none() => Ask::Create { user, value, enabled },
            Kind::Change => Ask::Update { user, value, enabled, expect: known.map(|(_, revision)| revision) },
        }
    }

    fn learn(&mut self, ask: &Ask, told: &Told) {
        match (ask, told) {
            (_, Told::Found { value, revision, .. }) => self.known = Some((*value, *revision)),
            (Ask::Create { value, .. } | Ask::Update { value, .. }, Told::Done { index }) => {
                self.known = Some((*value, *index));
            }
            (Ask::Delete { .. }, Told::Done { .. }) | (_, Told::Absent { .. }) => self.known = None,
            (Ask::Create { .. }, Told::Exists) => self.known = Some((0, 0)),
            _ => {}
        }
    }

    async fn login(&mut self, node: usize, value: u64) -> Result<Told, NoAnswer> {
        let balanced = self.balancer.filter(|_| node == BALANCER);
        let address = balanced.unwrap_or_else(|| self.world.fleet.sftp(node));
        let login = match self.greeted.take_if(|(at, _)| *at == node) {
            Some((_, greeted)) => ssh::login_over(greeted, &self.user, &password(value), LOGIN).await,
            None => ssh::login_with(address, &self.user, &password(value), LOGIN).await,
        };
        match login {
            Ok(sftp) => {
                tokio::spawn(sftp.leave());
                Ok(Told::LoggedIn)
            }
            Err(Refused::Denied) => Ok(Told::Denied),
            // A login never changes the record, so an unanswered one has no effect.
            Err(Refused::Limit(text) | Refused::Unavailable(text)) => Err(NoAnswer { definite: true, text }),
        }
    }

    async fn get(&self, node: usize) -> Result<Told, NoAnswer> {
        let nothing = |text: String| NoAnswer { definite: true, text };
        let path = format!("/api/v2/users/{}", self.user);
        let answer = self.world.fleet.admin(node).get(&path, ADMIN).await.map_err(|error| nothing(error.text))?;
        match answer.status {
            404 => Ok(Told::Absent { index: answer.index }),
            200 => {
                let value = answer.body["description"].as_str().and_then(|text| text.parse().ok());
                let enabled = answer.body["status"].as_u64().map(|status| status == 1);
                match (value, enabled, answer.revision, answer.index) {
                    (Some(value), Some(enabled), Some(revision), Some(index)) => {
                        Ok(Told::Found { value, enabled, revision, index })
                    }
                    _ => Err(nothing(format!("a user without value, revision or index: {}", answer.body))),
                }
            }
            other => Err(nothing(format!("{other} {}", answer.body))),
        }
    }

    async fn change(&self, ask: &Ask, over: Over, node: usize, again: usize) -> Result<Told, NoAnswer> {
        let id = uuid::Uuid::now_v7();
        let once = async |node| match over {
            Over::Rest => self.change_once(ask, node, id).await,
            Over::Grpc => self.change_by_grpc(ask, node, id).await,
        };
        let mut last = once(node).await;
        for attempt in 1..=again {
            if !matches!(&last, Err(error) if !error.definite) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
            let other = (node - 1 + attempt) % self.world.fleet.size() + 1;
            // The first attempt may have succeeded even if a retry definitely fails.
            last = once(other).await.map_err(|error| NoAnswer { definite: false, ..error });
        }
        last
    }

    async fn change_once(&self, ask: &Ask, node: usize, id: uuid::Uuid) -> Result<Told, NoAnswer> {
        let one = format!("/api/v2/users/{}", self.user);
        let (method, path, body, if_match) = match ask {
            Ask::Create { value, enabled, .. } => ("POST", "/api/v2/users", self.body(*value, *enabled), None),
            Ask::Update { value, enabled, expect, .. } => ("PUT", one.as_str(), self.body(*value, *enabled), *expect),
            Ask::Delete { expect, .. } => ("DELETE", one.as_str(), json!({}), *expect),
            Ask::Get { .. } | Ask::Login { .. } => unreachable!("these change nothing"),
        };
        let body = (method != "DELETE").then_some(&body);
        let request = admin::Ask { method, path, body, if_match, request_id: Some(id) };
        let answer = self.world.fleet.admin(node).call(request, ADMIN).await?;
        match (answer.status, answer.index) {
            (200 | 201, Some(index)) => Ok(Told::Done { index }),
            // A retry whose record was deleted in the meantime gets an indefinite error.
            (404 | 409 | 412, _) if answer.body["definite"] == false => {
                Err(NoAnswer { definite: false, text: answer.body.to_string() })
            }
            (404, index) => Ok(Told::Absent { index }),
            (409, _) => Ok(Told::Exists),
            (412, _) => Ok(Told::Stale),
            (status, _) => {
                let definite = answer.body["definite"].as_bool().unwrap_or(status < 500);
                Err(NoAnswer { definite, text: format!("{status} {}", answer.body) })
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

fn name(ask: &Ask) -> &'static str {
    match ask {
        Ask::Create { .. } => "W1.create",
        Ask::Update { .. } => "W1.update",
        Ask::Delete { .. } => "W1.delete",
        Ask::Get { .. } => "W1.get",
        Ask::Login { .. } => "W1.login",
    }
}
