//! Workload W5: several clients share a user that is limited to one session, and write the same few files through any
//! node.
//!
//! A late write from a broken session must not replace an acknowledged write of a later session.

mod grown;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::json;

use self::grown::{Files, Writer};
use super::ssh::{self, ChangeOutcome};
use super::{ServedSession, World};
use crate::client::Sftp;
use crate::content::{content, recognise};

const USER: &str = "w5";
const CLIENTS: u64 = 3;
const NAMES: u64 = 3;
/// The timeout of a login. The server may wait up to 8 s for a dead session to stop counting against the user's limit.
const LOGIN: Duration = Duration::from_secs(12);
/// The timeout of an SFTP request. It is longer than any node freeze, so that an upload is still pending when its node
/// resumes.
const STEP: Duration = Duration::from_secs(30);

pub async fn prepare(world: &World) -> Result<()> {
    world.make_user(USER, 1, 0, 0).await
}

pub async fn run(world: Arc<World>) {
    let files = Arc::new(Files::default());
    let clients = (0..CLIENTS).map(|client| {
        let (world, files) = (Arc::clone(&world), Arc::clone(&files));
        tokio::spawn(async move { one_client(&world, &files, 5_000 + client).await })
    });
    futures::future::join_all(clients.collect::<Vec<_>>()).await;
}

/// Picks an upload size. It favours 0, 1 and sizes around a typical write, and is occasionally large.
fn size(random: &mut StdRng) -> usize {
    const KIB: usize = 1 << 10;
    match random.random_range(0..400) {
        0 => 64 << 20,
        1..20 => 0,
        20..40 => 1,
        40..100 => 32 * KIB - 1 + random.random_range(0..3),
        100..130 => 1 << 20,
        _ => random.random_range(2..400_000),
    }
}

async fn one_client(world: &World, files: &Files, number: u64) {
    let mut random = world.random(number);
    while !world.stopping() {
        let node = world.any_node(&mut random);
        let process = world.recorder.process();
        let Ok(session) = ssh::login(world.sftp(node, process), USER, LOGIN).await else {
            let rest = Duration::from_millis(random.random_range(20..300));
            world.pause(rest).await;
            continue;
        };
        let since_ns = world.recorder.now_ns();
        world.serves(process, ServedSession { user: USER.to_owned(), node, since_ns });
        let end = tokio::time::Instant::now() + Duration::from_millis(random.random_range(200..5_000));
        let mut next = process << 20;
        let mut well = true;
        while well && !world.stopping() && tokio::time::Instant::now() < end {
            let path = format!("/n{}", random.random_range(0..NAMES));
            next += 1;
            well = match random.random_range(0..10) {
                0..4 => put(world, process, &session, node, &path, (next, size(&mut random))).await,
                // An object store persists nothing at a sync.
                4..6 if world.filesystem.is_none() => {
                    Writer { world, process, session: &session, node }.grow(files, &mut random, next).await
                }
                6 => remove(world, process, &session, node, &path).await,
                _ => read(world, process, &session, node, &path).await.is_ok(),
            };
        }
        world.served(process);
        if well && random.random_ratio(3, 4) {
            session.leave().await;
        }
    }
}

/// Uploads a file, and returns whether the outcome is known.
async fn put(world: &World, process: u64, session: &Sftp, node: usize, path: &str, what: (u64, usize)) -> bool {
    let (id, size) = what;
    let asked = json!({"user": USER, "path": path, "content": id, "size": size, "node": node});
    let open = world.recorder.invoke(process, "W5.put", asked);
    let ended = ssh::upload(session, path, &content(id, size), None, STEP).await;
    close(open, &ended)
}

async fn remove(world: &World, process: u64, session: &Sftp, node: usize, path: &str) -> bool {
    let open = world.recorder.invoke(process, "W5.remove", json!({"user": USER, "path": path, "node": node}));
    close(open, &ssh::remove(session, path, STEP).await)
}

fn close(open: crate::history::OpenOperation, ended: &ChangeOutcome) -> bool {
    ended.close(open);
    // If the failure also broke the session, the next request detects that.
    !matches!(ended, ChangeOutcome::Unknown(_))
}

async fn read(world: &World, process: u64, session: &Sftp, node: usize, path: &str) -> Result<()> {
    let open = world.recorder.invoke(process, "W5.read", json!({"user": USER, "path": path, "node": node}));
    match ssh::read(session, path, STEP).await {
        Ok(seen) => {
            open.ok(json!({"saw": recognise(seen.as_deref())}));
            Ok(())
        }
        Err(text) => {
            open.fail(text.clone());
            anyhow::bail!(text)
        }
    }
}

/// Reads the workload's files and makes one last upload through each node, once all faults are undone.
pub async fn settle(world: &World) -> Result<()> {
    for node in world.fleet.places() {
        let session = super::login_after_recovery(world, node, USER).await?;
        let process = world.recorder.process();
        for name in 0..NAMES {
            let path = format!("/n{name}");
            read(world, process, &session, node, &path).await.with_context(|| format!("{path} on node {node}"))?;
        }
        grown::read_all(&Writer { world, process, session: &session, node }).await?;
        // A store may go on losing requests, and a node does not repeat a lost PUT.
        let mut is_answered = false;
        for _ in 0..if world.filesystem.is_some() { 5 } else { 1 } {
            let process = world.recorder.process();
            is_answered = is_answered || put(world, process, &session, node, "/n0", ((process << 20) + 1, 1_000)).await;
        }
        ensure!(is_answered, "a put on node {node}");
        session.leave().await;
    }
    Ok(())
}
