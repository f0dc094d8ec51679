//! W2: clients compete for a user's few session slots through all nodes, and send requests continuously.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use futures::stream::{FuturesUnordered, StreamExt};
use rand::RngExt;
use serde_json::json;
use tokio::sync::watch;

use super::session::{Route, Session};
use super::ssh::ConnectFailure;
use super::{FinalViolation, ServedSession, World};

/// The session limits under test. The workload creates one user per limit, and runs at least `limit + 2` clients for
/// that user.
const LIMITS: [u64; 3] = [1, 2, 5];
/// The minimum number of clients per user, so that some are free while others wait for a frozen node.
const MIN_CLIENTS: u64 = 5;
/// The timeout of a login. The server may wait 8 s for a dead session to stop counting against the user's limit, and 5
/// s for an election.
const LOGIN: Duration = Duration::from_secs(16);
/// The timeout of a request. It is longer than any node freeze, because the test needs the request to be still
/// waiting in the node's socket when the node resumes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(40);
/// The maximum number of requests in flight per session. It lets a client keep sending to a frozen node for the whole
/// freeze, even after a session on another node has replaced the client's session.
const MAX_IN_FLIGHT: usize = 72;
/// The number of unanswered requests at which a session slows from one request every 40 ms to one every 300 ms. The
/// slower rate lets the session keep sending through the longest node freeze.
const QUICK: usize = 8;
const SLOW: Duration = Duration::from_millis(300);

pub fn user(max_sessions: u64) -> String {
    format!("w2-{max_sessions}")
}

pub async fn prepare(world: &World) -> Result<()> {
    for limit in LIMITS {
        world.make_user(&user(limit), limit, 0, 0).await?;
        world.recorder.observe("W2.limit", json!({"user": user(limit), "max_sessions": limit}));
    }
    Ok(())
}

pub async fn run(world: Arc<World>) {
    let clients =
        LIMITS.into_iter().flat_map(|limit| (0..MIN_CLIENTS.max(limit + 2)).map(move |client| (limit, client)));
    let clients = clients.map(|(limit, client)| {
        let world = Arc::clone(&world);
        tokio::spawn(async move { one_client(&world, limit, 2_000 + limit * 100 + client).await })
    });
    futures::future::join_all(clients).await;
}

async fn one_client(world: &World, limit: u64, number: u64) {
    let mut random = world.random(number);
    while !world.stopping() {
        let process = world.recorder.process();
        let node = world.any_node(&mut random);
        match acquire(world, process, &user(limit), node).await {
            Ok(session) => {
                // Every fifth session may stay long, so that a pause finds a slot holder.
                let stays = if random.random_ratio(1, 5) { 12_000 } else { 1_500 };
                let time = Duration::from_millis(random.random_range(200..stays));
                let drops = random.random_ratio(1, 4);
                serve(world, process, &user(limit), node, session, time, drops).await;
            }
            Err(_) => world.pause(Duration::from_millis(random.random_range(20..400))).await,
        }
    }
}

/// Logs in and completes one request.
async fn acquire(world: &World, process: u64, user: &str, node: usize) -> Result<Session, ConnectFailure> {
    let route = Route { holds_slot: true, ..world.route(node, process) };
    let asked = json!({"user": user, "node": node, "protocol": route.protocol});
    let open = world.recorder.invoke(process, "W2.acquire", asked);
    let session = match Session::login(world, route, user, LOGIN).await {
        Ok(session) => session,
        Err(refused) => {
            match &refused {
                ConnectFailure::Limit(text) => open.fail(json!({"limit": text})),
                ConnectFailure::Denied => open.fail(json!({"denied": true})),
                ConnectFailure::Unavailable(text) => open.info(text.clone()),
            };
            return Err(refused);
        }
    };
    match tokio::time::timeout(REQUEST_TIMEOUT, session.stat_root()).await {
        Ok(Ok(_)) => {
            open.ok(json!({"node": node}));
            Ok(session)
        }
        other => {
            let text = format!("logged in, no answer: {other:?}");
            open.info(text.clone());
            Err(ConnectFailure::Unavailable(text))
        }
    }
}

/// Sends requests for `time`, then disconnects cleanly or drops the connection.
async fn serve(world: &World, process: u64, user: &str, node: usize, session: Session, time: Duration, drops: bool) {
    world.serves(process, ServedSession { user: user.to_owned(), node, since_ns: world.recorder.now_ns() });
    let answered = ask_ahead(world, process, user, node, &session, time).await;
    world.served(process);
    if !answered {
        return;
    }
    // Clients always disconnect cleanly in calm phases.
    if drops && !world.is_calm() {
        world.recorder.invoke(process, "W2.release", json!({"user": user, "node": node})).info("dropped");
        drop(session);
    } else {
        let open = world.recorder.invoke(process, "W2.release", json!({"user": user, "node": node}));
        session.leave().await;
        open.ok(json!(null));
    }
}

/// Keeps a session busy for `time` with pipelined requests, and waits for their replies.
///
/// It sends at most one request every 40 ms, with up to `MAX_IN_FLIGHT` unanswered. Returns `false` if a request fails,
/// which ends the session.
async fn ask_ahead(world: &World, login: u64, user: &str, node: usize, session: &Session, time: Duration) -> bool {
    let (over, _) = watch::channel(false);
    let mut idle: Vec<u64> = (0..MAX_IN_FLIGHT).map(|_| world.recorder.process()).collect();
    let mut under_way = FuturesUnordered::new();
    let end = tokio::time::Instant::now() + time;
    let mut every = tokio::time::interval(Duration::from_millis(40));
    let (mut well, mut last, mut heard) = (true, tokio::time::Instant::now(), tokio::time::Instant::now());
    loop {
        // Keep sending while no replies come. The node may be frozen, and must not answer after its lease.
        let stuck = !under_way.is_empty() && heard.elapsed() > SLOW;
        let asks = well && (stuck || tokio::time::Instant::now() < end) && !world.stopping();
        if !asks && under_way.is_empty() {
            return well;
        }
        tokio::select! {
            Some((process, answered)) = under_way.next() => {
                idle.push(process);
                heard = tokio::time::Instant::now();
                well &= answered;
                over.send_replace(!well);
            }
            _ = every.tick(), if asks => {
                let due = under_way.len() < QUICK || last.elapsed() >= SLOW;
                if let Some(process) = idle.pop_if(|_| due) {
                    last = tokio::time::Instant::now();
                    let question = json!({"user": user, "node": node, "session": login, "protocol": session.protocol()});
                    let open = world.recorder.invoke(process, "W2.ask", question);
                    let mut over = over.subscribe();
                    under_way.push(async move {
                        let answer = tokio::select! {
                            answer = tokio::time::timeout(REQUEST_TIMEOUT, session.stat_root()) => answer,
                            _ = over.wait_for(|over| *over) => {
                                open.info("the session is over");
                                return (process, false);
                            }
                        };
                        let answered = matches!(answer, Ok(Ok(_)));
                        if answered { open.ok(json!(null)) } else { open.info(format!("{answer:?}")) };
                        (process, answered)
                    });
                }
            }
        }
    }
}

/// Like [`acquire`], but retries for a limited time while the cluster is unavailable. Also returns the process number
/// under which the history records the last attempt.
async fn acquire_again(world: &World, user: &str, node: usize) -> (u64, Result<Session, ConnectFailure>) {
    let end = tokio::time::Instant::now() + super::AFTER_RECOVERY;
    loop {
        let process = world.recorder.process();
        match acquire(world, process, user, node).await {
            Err(ConnectFailure::Unavailable(_)) if tokio::time::Instant::now() < end => {}
            other => return (process, other),
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

/// Returns the error for a login that failed although the user was below the session limit. A refusal is a violation,
/// whereas an unavailable cluster only leaves the run undecided.
fn slot_error(refused: &ConnectFailure, number: u64, limit: u64) -> anyhow::Error {
    let text = format!("slot {number} of {limit}: {refused:?}");
    match refused {
        ConnectFailure::Unavailable(_) => anyhow::Error::msg(text),
        _ => FinalViolation { rule: "S-live", text }.into(),
    }
}

/// Checks `S-live`: all slots can be taken at once, so none has leaked, and one more login is refused.
pub async fn settle(world: &World) -> Result<()> {
    for limit in LIMITS {
        let mut held = Vec::new();
        for number in 0..limit {
            let node = number as usize % world.fleet.size() + 1;
            let (process, got) = acquire_again(world, &user(limit), node).await;
            held.push((process, node, got.map_err(|refused| slot_error(&refused, number + 1, limit))?));
        }
        let (_, more) = acquire_again(world, &user(limit), 1).await;
        match more {
            Err(ConnectFailure::Limit(_)) => {}
            Err(refused) => bail!("login {} of {limit}: {refused:?}", limit + 1),
            Ok(_) => {
                let text = format!("login {} of {limit} was let in", limit + 1);
                return Err(FinalViolation { rule: "S-live", text }.into());
            }
        }
        for (process, node, session) in held {
            let open = world.recorder.invoke(process, "W2.release", json!({"user": user(limit), "node": node}));
            session.leave().await;
            open.ok(json!(null));
        }
    }
    Ok(())
}
