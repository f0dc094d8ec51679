//! Tests that a limit of one session per user holds across three nodes (promise P1).

use flotilla_jepsen::client::{Sftp, SshLoginError};
use flotilla_jepsen::lab::Lab;
use futures::future::join_all;

use crate::order;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_session_is_refused_with_the_holder_and_the_slot_is_freed_at_once() {
    let lab = Lab::start(3).await.unwrap();
    lab.user("single", 1, 0, 0).await.unwrap();
    let first = Sftp::login(lab.sftp_port(1), "single").await.unwrap().expect("the first login is let in");
    match Sftp::login(lab.sftp_port(2), "single").await.unwrap() {
        Err(SshLoginError::Disconnected(reason)) => {
            assert!(reason.contains("127.0.0.1") && reason.contains("node"), "the refusal names no holder: {reason:?}");
        }
        Ok(_) => panic!("broken promise P1: a second session was let in"),
        other => panic!("expected a refusal with a reason, not {:?}", other.err()),
    }
    first.leave().await;
    let second = Sftp::login(lab.sftp_port(3), "single").await.unwrap();
    assert!(second.is_ok(), "{:?}\n{}", second.err(), lab.log_tails());
    // The close freed the slot. No probe and no end of a lease had to.
    let events = order::events(&lab.rest(3).unwrap(), 0).await;
    let closed = events.iter().find(|event| event.is_of_user("session_closed", "single"));
    assert_eq!(closed.map(|event| &event.details["reason"]), Some(&"connection closed".into()), "{events:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bursts_on_all_nodes_let_exactly_one_in() {
    let lab = Lab::start(3).await.unwrap();
    lab.user("burst", 1, 0, 0).await.unwrap();
    for round in 0..20 {
        let logins = join_all((0..6).map(|n| Sftp::login(lab.sftp_port(n % 3 + 1), "burst"))).await;
        let live: Vec<Sftp> = logins.into_iter().filter_map(|login| login.unwrap().ok()).collect();
        // Each must be able to obtain an answer now, while all are held.
        let answers = join_all(live.iter().map(|sftp| sftp.raw.stat("/"))).await;
        let served = answers.iter().filter(|answer| answer.is_ok()).count();
        assert!(served <= 1, "broken promise P1: {served} sessions work in round {round}\n{}", lab.log_tails());
        assert_eq!((live.len(), served), (1, 1), "round {round}\n{}", lab.log_tails());
        join_all(live.into_iter().map(Sftp::leave)).await;
    }
}
