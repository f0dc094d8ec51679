//! Tests that sessions on a killed node stop counting against the user's session limit.
//!
//! In one test, clients keep trying to log in through the other nodes, from before the kill until one succeeds. In
//! another, the user has so many sessions that the error for a refused login does not list the dead ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use flotilla_jepsen::client::{Sftp, SshLoginError};
use flotilla_jepsen::lab::Lab;
use flotilla_jepsen::launch::PROCESS_TIMEOUT;
use russh::ChannelMsg;
use tokio::sync::watch;

use crate::order;

/// The minimum time from killing a node until its lease ends. A lease lasts 5.94 s (6 s less 1 % for clock drift) from
/// its last renewal, which is at most 1.5 s old.
const NO_LEASE_YET: Duration = Duration::from_millis(4_440);
/// The number of clients per node.
const ASKERS: usize = 2;

/// A login that was tried.
struct Attempt {
    begun: Instant,
    ended: Instant,
    /// The session, or the reason for the refusal.
    outcome: Result<Sftp, String>,
}

/// Retries logins until this client or another one succeeds, and counts the failures in `refused`.
async fn ask(port: u16, refused: watch::Sender<usize>, over: Arc<AtomicBool>) -> Vec<Attempt> {
    let mut attempts = Vec::new();
    while !over.load(Ordering::Acquire) {
        let begun = Instant::now();
        let login = Sftp::login(port, "waits").await.unwrap();
        let ended = Instant::now();
        if login.is_ok() {
            over.store(true, Ordering::Release);
        } else {
            refused.send_modify(|count| *count += 1);
        }
        let outcome = login.map_err(|no| match no {
            SshLoginError::Denied => "denied".to_owned(),
            SshLoginError::Disconnected(why) => why,
        });
        attempts.push(Attempt { begun, ended, outcome });
    }
    attempts
}

/// Opens the user's only allowed session on node `victim`, and kills that node while other clients keep trying to log
/// in. Optionally restarts the node. Returns the next session and its delay after the kill.
async fn asked_all_the_time(lab: &mut Lab, victim: usize, restart: bool) -> (Sftp, Duration) {
    let rest = lab.rest(victim % 3 + 1).unwrap();
    let since = order::last_number(&rest).await;
    let held = Sftp::login(lab.sftp_port(victim), "waits").await.unwrap().expect("login");
    let over = Arc::new(AtomicBool::new(false));
    let (refused, mut refusals) = watch::channel(0);
    let survivors = (1..=3).filter(|node| *node != victim).flat_map(|node| [node; ASKERS]);
    let askers: Vec<_> =
        survivors.map(|node| tokio::spawn(ask(lab.sftp_port(node), refused.clone(), Arc::clone(&over)))).collect();
    // Wait for some refusals before the kill.
    let asked = tokio::time::timeout(PROCESS_TIMEOUT, refusals.wait_for(|count| *count >= 4 * ASKERS)).await.is_ok();
    assert!(asked, "nobody is refused\n{}", lab.log_tails());
    lab.kill(victim).unwrap();
    let killed = Instant::now();
    if restart {
        lab.restart(victim).await.unwrap();
    }
    let mut attempts = Vec::new();
    for asker in askers {
        attempts.extend(tokio::time::timeout(PROCESS_TIMEOUT, asker).await.expect("it ends").unwrap());
    }
    let granted = attempts.iter().find(|attempt| attempt.outcome.is_ok()).map(|attempt| attempt.ended).expect("one");
    // The log's own order: nobody has the slot before the dead node's epoch has ended.
    let events = order::events(&rest, since).await;
    let opened: Vec<_> = events.iter().filter(|event| event.is_of_user("session_opened", "waits")).collect();
    assert_eq!(opened.len(), 2, "broken promise P1: expected one session before the kill and one after: {events:#?}");
    let down = events.iter().find(|event| event.is_of_node("node_down", victim) && event.number < opened[1].number);
    let down = down.unwrap_or_else(|| panic!("broken promise P1: opened before node_down of {victim}: {events:#?}"));
    // A registration ends the old epoch and begins the new one in one entry. An expiry has an entry of its own.
    let registered = events.iter().any(|up| up.is_of_node("node_up", victim) && up.log_index == down.log_index);
    assert_eq!(registered, restart, "whether the registration freed the slot: {events:#?}");
    for attempt in &attempts {
        let Err(why) = &attempt.outcome else { continue };
        assert!(why.contains("1 of 1 sessions"), "{why}\n{}", lab.log_tails());
        // Logins after the kill wait. Only the new holder may cause their refusal, not the dead session.
        let by_the_dead = why.contains(&format!("from {} since", held.valve.local_address()));
        assert!(attempt.begun <= killed || !by_the_dead, "refused: {why}\n{}", lab.log_tails());
    }
    eprintln!("{} attempts; the slot was granted {:?} after the kill", attempts.len(), granted - killed);
    let mut sessions: Vec<Sftp> = attempts.into_iter().filter_map(|attempt| attempt.outcome.ok()).collect();
    assert_eq!(sessions.len(), 1, "broken promise P1: one slot\n{}", lab.log_tails());
    (sessions.remove(0), granted - killed)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slot_of_a_killed_node_is_asked_for_all_the_time_and_granted_by_its_lease_or_its_registration_only() {
    let mut lab = Lab::start(3).await.unwrap();
    lab.user("waits", 1, 0, 0).await.unwrap();
    let victim = lab.leader().await.unwrap() % 3 + 1;
    let (session, took) = asked_all_the_time(&mut lab, victim, false).await;
    assert!(took >= NO_LEASE_YET, "freed after {took:?}");
    session.raw.stat("/").await.expect("it serves");
    session.leave().await;

    // Its own registration frees it, before any lease can have.
    lab.restart(victim).await.unwrap();
    lab.until_ready(Duration::from_secs(20)).await.unwrap();
    let (session, _) = asked_all_the_time(&mut lab, victim, true).await;
    session.raw.stat("/").await.expect("it serves");
    session.leave().await;

    // The leader itself.
    lab.until_ready(Duration::from_secs(20)).await.unwrap();
    let leader = lab.leader().await.unwrap();
    let (_session, took) = asked_all_the_time(&mut lab, leader, false).await;
    assert!(took >= NO_LEASE_YET, "freed after {took:?}");
}

/// Opens another SFTP channel on the connection, and returns whether it was accepted.
async fn further_channel(sftp: &Sftp) -> bool {
    let mut channel = sftp.ssh.channel_open_session().await.unwrap();
    channel.request_subsystem(true, "sftp").await.unwrap();
    loop {
        match channel.wait().await {
            Some(ChannelMsg::Success) => return true,
            Some(ChannelMsg::Failure) | None => return false,
            Some(_) => {}
        }
    }
}

/// A user is at the limit of 20 sessions when the node with the newest four is killed. New sessions must wait for the
/// dead ones to end, instead of being refused.
///
/// The error for a refused login lists only the oldest sessions, but the server must check all of them for liveness.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_newest_four_of_twenty_sessions_are_on_a_killed_node_and_the_next_ones_wait_for_their_slots() {
    let mut lab = Lab::start(3).await.unwrap();
    lab.user("many", 20, 0, 0).await.unwrap();
    let victim = lab.leader().await.unwrap() % 3 + 1;
    let others: Vec<usize> = (1..=3).filter(|node| *node != victim).collect();
    let mut sessions = Vec::new();
    for node in others.repeat(8).into_iter().chain([victim; 4]) {
        sessions.push(Sftp::login(lab.sftp_port(node), "many").await.unwrap().expect("login"));
    }
    match Sftp::login(lab.sftp_port(others[0]), "many").await.unwrap() {
        Err(SshLoginError::Disconnected(why)) => assert!(why.contains("20 of 20 sessions"), "{why}"),
        Err(SshLoginError::Denied) => panic!("broken promise P4: a right credential was refused"),
        Ok(_) => panic!("broken promise P1: a limit of 20 lets a 21st in"),
    }
    lab.kill(victim).unwrap();
    let killed = Instant::now();
    let login = async { Sftp::login(lab.sftp_port(others[1]), "many").await.unwrap() };
    let (login, channel) = tokio::join!(login, further_channel(&sessions[0]));
    let took = killed.elapsed();
    let login = login.unwrap_or_else(|no| panic!("after {took:?}: {no:?}\n{}", lab.log_tails()));
    assert!(channel, "no further channel after {took:?}\n{}", lab.log_tails());
    assert!(took >= NO_LEASE_YET, "{took:?}");
    login.raw.stat("/").await.expect("it serves");
}
