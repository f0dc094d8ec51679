//! The workloads, whose clients send requests and record them with the replies. The checkers evaluate the records.

pub mod archive;
mod balanced;
pub mod events;
mod exclusive;
mod ftps;
mod https;
pub mod quota;
pub mod revocation;
pub mod sampler;
pub mod session;
pub mod slots;
pub mod ssh;
pub mod users;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use tokio::sync::watch;

use self::session::{Protocol, Route};
use crate::cluster::FaultCluster;
use crate::history::Recorder;
use crate::net::Place;
use crate::net::balancer::Balancer;

/// The phase of a run. In the fault-free ("calm") phases clients always disconnect cleanly, so that a refused request
/// cannot be blamed on a dropped session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    CalmBefore,
    Faults,
    /// No new faults start, and the current ones are undone.
    CalmAfter,
    /// No new operations start.
    Over,
}

/// A rule violation that a workload found in its final checks, after all faults were undone.
#[derive(Debug)]
pub struct FinalViolation {
    pub rule: &'static str,
    pub text: String,
}

impl std::fmt::Display for FinalViolation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for FinalViolation {}

/// The state that all clients of a run share.
pub struct World {
    pub fleet: Arc<FaultCluster>,
    pub recorder: Recorder,
    pub seed: u64,
    /// Every user's `filesystem` as JSON, with `{user}` for the name. `None` selects the nodes' shared folder.
    pub filesystem: Option<String>,
    pub balancer: Balancer,
    phase: watch::Sender<Phase>,
    /// The active sessions of users with a session limit. The fault injector uses them to pick a node to freeze.
    pub serving: Mutex<BTreeMap<u64, ServedSession>>,
    /// A lock that is held during each network fault.
    ///
    /// `Nemesis::pause_holder` takes the lock too, to keep the network intact. It freezes one node until that node's
    /// lease expires, and the other nodes need a quorum for all that time.
    pub network_fault: tokio::sync::Mutex<()>,
}

/// A session that is being served.
#[derive(Clone, Debug)]
pub struct ServedSession {
    pub user: String,
    pub node: Place,
    pub since_ns: u64,
}

/// How long to retry an operation that must succeed after all faults are undone. Retries are needed because even a
/// healthy cluster may lose its leader on a busy machine.
pub const AFTER_RECOVERY: Duration = Duration::from_secs(20);

/// The delay between retries of a mandatory operation.
const RETRY_DELAY: Duration = Duration::from_millis(500);

impl World {
    pub async fn start(fleet: Arc<FaultCluster>, seed: u64, filesystem: Option<String>) -> Result<Arc<World>> {
        let (recorder, balancer) = (fleet.recorder.clone(), Balancer::start(Arc::clone(&fleet)).await?);
        let (phase, serving) = (watch::Sender::new(Phase::CalmBefore), Mutex::default());
        let network_fault = tokio::sync::Mutex::default();
        Ok(Arc::new(World { fleet, recorder, seed, filesystem, balancer, phase, serving, network_fault }))
    }

    /// Returns the route of a session on `node`. Every third session goes through the balancer. Every fourth uses FTPS,
    /// and every fourth HTTPS, if the run has them.
    pub fn route(&self, node: Place, session: u64) -> Route {
        let protocol = match session % 4 {
            3 if !self.fleet.https.is_empty() => Protocol::Https,
            1 | 3 if !self.fleet.ftps.is_empty() => Protocol::Ftps,
            _ => Protocol::Sftp,
        };
        Route { node, protocol, is_balanced: session.is_multiple_of(3), holds_slot: false }
    }

    /// Returns the login address for a session on `node` that must use SFTP.
    pub fn sftp(&self, node: Place, session: u64) -> SocketAddr {
        Route { protocol: Protocol::Sftp, ..self.route(node, session) }.address(self)
    }

    /// Advances to `phase`, unless the run is already past it.
    pub fn enter(&self, phase: Phase) {
        self.phase.send_modify(|now| *now = phase.max(*now));
    }
    pub fn stopping(&self) -> bool {
        *self.phase.borrow() == Phase::Over
    }
    pub fn is_calm(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::CalmBefore | Phase::CalmAfter)
    }
    pub fn before_faults(&self) -> bool {
        *self.phase.borrow() == Phase::CalmBefore
    }
    pub fn faults_over(&self) -> bool {
        *self.phase.borrow() >= Phase::CalmAfter
    }
    /// Waits for a while, or until the run stops.
    pub async fn pause(&self, time: Duration) {
        self.wait(time, Phase::Over).await;
    }
    /// Sleeps for `time`, but returns early once the run's fault-injection phase ends.
    pub async fn pause_fault(&self, time: Duration) {
        self.wait(time, Phase::CalmAfter).await;
    }
    async fn wait(&self, time: Duration, until: Phase) {
        let mut phase = self.phase.subscribe();
        let _ = tokio::time::timeout(time, phase.wait_for(|phase| *phase >= until)).await;
    }
    /// Returns a client's random generator, which depends only on the run's seed and the client's number.
    pub fn random(&self, client: u64) -> StdRng {
        StdRng::seed_from_u64(self.seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(client))
    }
    pub fn any_node(&self, random: &mut StdRng) -> Place {
        random.random_range(1..=self.fleet.size())
    }

    pub fn serves(&self, session: u64, serving: ServedSession) {
        self.table().insert(session, serving);
    }
    pub fn served(&self, session: u64) {
        self.table().remove(&session);
    }
    fn table(&self) -> parking_lot::MutexGuard<'_, BTreeMap<u64, ServedSession>> {
        self.serving.lock()
    }
    /// Returns the active sessions.
    pub fn sessions(&self) -> Vec<ServedSession> {
        self.table().values().cloned().collect()
    }

    /// Creates a user with the given session limit and quota. The call is expected to succeed before the first fault,
    /// and after the cluster has recovered from the last.
    pub async fn make_user(&self, name: &str, max_sessions: u64, quota_size: u64, quota_files: u64) -> Result<()> {
        let limits = json!({"max_sessions": max_sessions, "quota_size": quota_size, "quota_files": quota_files});
        self.make(name, limits).await
    }

    /// Creates a user with arbitrary fields, retrying on each node in turn.
    pub async fn make(&self, name: &str, fields: serde_json::Value) -> Result<()> {
        let password = crate::lab::password_of(name);
        let mut body = json!({"username": name, "password": password, "status": 1, "permissions": {"/": ["*"]}});
        fields.as_object().into_iter().flatten().for_each(|(name, value)| body[name] = value.clone());
        if !self.fleet.https.is_empty() {
            body["filters"]["portal"] = json!(["files"]);
        }
        if let Some(filesystem) = &self.filesystem {
            body["filesystem"] = serde_json::from_str(&filesystem.replace("{user}", name))?;
        }
        let mut last = String::new();
        for attempt in 0..20 {
            let node = attempt % self.fleet.size() + 1;
            match self.fleet.admin(node).post("/api/v2/users", &body, Duration::from_secs(5)).await {
                Ok(answer) if answer.status == 201 || (answer.status == 409 && attempt > 0) => return Ok(()),
                Ok(answer) => bail!("making {name}: {} {}", answer.status, answer.body),
                Err(error) => last = error.text,
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        bail!("making {name}: {last}")
    }
}

/// A workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Workload {
    /// Users and logins.
    W1,
    /// Session slots.
    W2,
    /// Revocation.
    W3,
    /// Quotas, uploads and stored content.
    W4,
    /// Uploads by several clients that compete for one session slot.
    W5,
    /// The event stream, and requests that are repeated (W7).
    W6,
    /// Uploads through a balancer, with retries.
    W10,
    /// W4's uploads and checks, by several users in a shared folder with a quota.
    W11,
}

impl Workload {
    /// Creates the users that the clients need.
    pub async fn prepare(self, world: &World) -> Result<()> {
        match self {
            Workload::W1 | Workload::W3 | Workload::W6 => Ok(()),
            Workload::W2 => slots::prepare(world).await,
            Workload::W4 => quota::prepare(world).await,
            Workload::W5 => exclusive::prepare(world).await,
            Workload::W10 => balanced::prepare(world).await,
            Workload::W11 => quota::folder::prepare(world).await,
        }
    }

    /// Runs the clients until the run stops and the last client has finished.
    pub async fn run(self, world: Arc<World>) {
        match self {
            Workload::W1 => users::run(world).await,
            Workload::W2 => slots::run(world).await,
            Workload::W3 => revocation::run(world).await,
            Workload::W4 => quota::run(world, quota::USERS).await,
            Workload::W11 => quota::run(world, quota::folder::USERS).await,
            Workload::W6 => events::run(world).await,
            Workload::W5 => exclusive::run(world).await,
            Workload::W10 => balanced::run(world).await,
        }
    }

    /// Runs this workload's final operations, which must succeed once all faults are undone. Also records the idle
    /// cluster's state for the checkers.
    pub async fn settle(self, world: &World) -> Result<()> {
        match self {
            Workload::W1 => users::settle(world).await,
            Workload::W2 => slots::settle(world).await,
            Workload::W3 => revocation::settle(world).await,
            Workload::W4 => quota::settle(world, quota::USERS).await,
            Workload::W11 => quota::settle(world, quota::folder::USERS).await,
            Workload::W6 => events::settle(world).await,
            Workload::W5 => exclusive::settle(world).await,
            Workload::W10 => balanced::settle(world).await,
        }
    }
}

/// Logs in once all faults are undone. Retries for up to [`AFTER_RECOVERY`] while the node is unavailable.
pub async fn login_after_recovery(world: &World, node: Place, user: &str) -> Result<crate::client::Sftp> {
    let end = tokio::time::Instant::now() + AFTER_RECOVERY;
    loop {
        match ssh::login(world.fleet.sftp(node), user, Duration::from_secs(12)).await {
            Ok(session) => return Ok(session),
            Err(ssh::ConnectFailure::Unavailable(text)) if tokio::time::Instant::now() > end => {
                bail!("{user} on node {node} after the recovery: {text}")
            }
            Err(ssh::ConnectFailure::Unavailable(_)) => {}
            Err(refused) => {
                let text = format!("{user} on node {node} after the recovery: {refused:?}");
                return Err(FinalViolation { rule: "S-live", text }.into());
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Polls `check` until it holds, for at most `limit`.
pub async fn eventually(limit: Duration, what: &str, check: impl AsyncFn() -> Result<bool>) -> Result<()> {
    let end = tokio::time::Instant::now() + limit;
    let mut every = tokio::time::interval(Duration::from_millis(200));
    loop {
        every.tick().await;
        if check().await? {
            return Ok(());
        }
        ensure!(tokio::time::Instant::now() < end, "not within {limit:?}: {what}");
    }
}
