//! Workload W10: clients upload through a balancer and retry as scripts do.
//!
//! Every upload must eventually be stored, despite faults of single nodes. The sessions of a drained node must no
//! longer count towards the session limit.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use rand::RngExt;
use serde_json::json;

use super::World;
use super::ssh::{self, ChangeOutcome, ConnectFailure};
use crate::content::{content, recognise};

const USER: &str = "w10";
/// The number of clients, which is also the user's session limit.
const CLIENTS: u64 = 4;
const LOGIN: Duration = Duration::from_secs(10);
const STEP: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_millis(300);
/// How long an upload is retried. This outlasts a node's loss, a lease, an election and a recovery.
const UPLOAD: Duration = Duration::from_secs(50);

pub async fn prepare(world: &World) -> Result<()> {
    world.make_user(USER, CLIENTS, 0, 0).await
}

pub async fn run(world: Arc<World>) {
    let address = world.balancer.address();
    let clients = (0..CLIENTS).map(|client| {
        let world = Arc::clone(&world);
        tokio::spawn(async move {
            let mut random = world.random(10_000 + client);
            let mut number = 0;
            while !world.stopping() {
                number += 1;
                let size = random.random_range(1_000..1_000_000);
                upload(&world, address, &format!("/c{client}-{number}"), size).await;
                let rest = Duration::from_millis(random.random_range(50..400));
                world.pause(rest).await;
            }
        })
    });
    futures::future::join_all(clients.collect::<Vec<_>>()).await;
}

/// Uploads one file with retries. Each attempt has its own content, so that a read identifies it.
async fn upload(world: &World, address: std::net::SocketAddr, path: &str, size: usize) {
    let process = world.recorder.process();
    let whole = world.recorder.invoke(process, "W10.upload", json!({"path": path}));
    let end = tokio::time::Instant::now() + UPLOAD;
    let (mut tries, mut limits, mut last) = (0, 0, String::new());
    while tokio::time::Instant::now() < end {
        tries += 1;
        match ssh::login(address, USER, LOGIN).await {
            Ok(session) => {
                let process = world.recorder.process();
                let id = process << 20;
                let asked = json!({"user": USER, "path": path, "content": id, "size": size});
                let open = world.recorder.invoke(process, "W10.put", asked);
                let ended = ssh::upload(&session, path, &content(id, size), None, STEP).await;
                ended.close(open);
                if let ChangeOutcome::Failed(text) | ChangeOutcome::Unknown(text) = &ended {
                    last = text.clone();
                    drop(session);
                } else {
                    session.leave().await;
                    whole.ok(json!({"tries": tries, "limits": limits}));
                    return;
                }
            }
            Err(ConnectFailure::Limit(text)) => {
                limits += 1;
                last = text;
            }
            Err(refused) => last = format!("{refused:?}"),
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    whole.info(format!("after {tries} tries, {limits} of them refused for the limit: {last}"));
}

/// Reads every uploaded file back, through the nodes in turn.
pub async fn settle(world: &World) -> Result<()> {
    let records = world.recorder.records();
    let operations = crate::history::pair(&records)?;
    let paths: std::collections::BTreeSet<&str> =
        operations.iter().filter(|one| one.f == "W10.upload").filter_map(|one| one.asked["path"].as_str()).collect();
    let paths: Vec<&str> = paths.into_iter().collect();
    for node in world.fleet.places() {
        let session = super::login_after_recovery(world, node, USER).await?;
        for path in paths.iter().skip(node - 1).step_by(world.fleet.size()) {
            let open = world.recorder.invoke(world.recorder.process(), "W10.read", json!({"path": path, "node": node}));
            match ssh::read(&session, path, STEP).await {
                Ok(seen) => _ = open.ok(json!({"saw": recognise(seen.as_deref())})),
                Err(text) => {
                    open.fail(text.clone());
                    bail!("{path} on node {node} after the recovery: {text}");
                }
            }
        }
        session.leave().await;
    }
    Ok(())
}
