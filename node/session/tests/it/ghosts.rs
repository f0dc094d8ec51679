//! Tests that sessions with a dead client (ghosts) never lock a user out through the session limit, and that live
//! sessions are never ended as dead (protocol rule 2.5).

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use flotilla_cluster::{Cluster, LocalCluster};
use flotilla_model::command::*;
use flotilla_model::{Amount, Command, CommandId, Epoch, NodeId, SessionId};
use flotilla_session::*;
use tokio::time::Instant;

use crate::between::{Between, Moment};
use crate::house::*;

async fn house_of_one() -> House {
    let house = House::build().await;
    house.create("demo", |user| user.max_sessions = 1);
    house
}

/// Spawns a task that drops the session once the server has ended its connection, as the SSH front end does.
fn ends_when_cut(admitted: AdmittedSession) -> tokio::task::JoinHandle<()> {
    tokio::spawn(async move {
        admitted.session().connection().gate().closed().await;
    })
}

#[tokio::test(start_paused = true)]
async fn a_session_whose_client_is_silent_and_does_not_answer_makes_way() {
    let house = house_of_one().await;
    let ghost = house.session("demo").await;
    let asked = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&asked);
    ghost.session().connection().set_probe(Box::new(move || _ = count.fetch_add(1, Ordering::SeqCst)));
    tokio::time::sleep(Duration::from_secs(3)).await;
    let ghost = ends_when_cut(ghost);
    let begun = Instant::now();
    house.session("demo").await;
    assert!(begun.elapsed() < Duration::from_secs(3), "two seconds to answer, then the way is clear");
    assert_eq!(asked.load(Ordering::SeqCst), 1);
    ghost.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_silent_client_that_answers_the_probe_stays() {
    let house = house_of_one().await;
    let first = house.session("demo").await;
    let connection = Arc::clone(first.session().connection());
    let answering = Arc::downgrade(&connection);
    connection.set_probe(Box::new(move || {
        let connection = answering.upgrade().unwrap();
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(300)).await;
            connection.note_received();
        });
    }));
    tokio::time::sleep(Duration::from_secs(60)).await;
    let outcome = house.login("demo", PASSWORD).await;
    assert!(matches!(outcome, AuthOutcome::AcceptedButRefused(_)), "{}", told(&outcome));
    assert!(connection.gate().is_open());
}

/// A client program is silent for minutes, but its machine answers liveness probes. A competing login must not end its
/// session. libssh2 and phpseclib behave so, because they read their socket only inside calls.
#[tokio::test(start_paused = true)]
async fn a_session_whose_clients_machine_answers_stays_however_long_its_program_says_nothing() {
    let house = house_of_one().await;
    let first = house.session("demo").await;
    let connection = Arc::clone(first.session().connection());
    let answering = Arc::downgrade(&connection);
    connection.set_probe(Box::new(move || answering.upgrade().unwrap().note_answer()));
    for minute in 1..=3 {
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert!(matches!(house.login("demo", PASSWORD).await, AuthOutcome::AcceptedButRefused(_)));
        assert!(connection.silence() >= Duration::from_secs(minute * 60), "an answer is no word of the program");
    }
    assert!(connection.gate().is_open());
}

#[tokio::test(start_paused = true)]
async fn a_client_that_sent_something_lately_is_not_asked() {
    let house = house_of_one().await;
    let first = house.session("demo").await;
    first.session().connection().set_probe(Box::new(|| panic!("a client that is not silent was asked")));
    tokio::time::sleep(Duration::from_secs(60)).await;
    first.session().connection().note_received();
    assert!(matches!(house.login("demo", PASSWORD).await, AuthOutcome::AcceptedButRefused(_)));
}

/// A session's idle time, from which `last_activity` is computed, runs from its last request. Keepalives do not reset
/// it, and it is zero while an operation runs.
#[tokio::test(start_paused = true)]
async fn a_session_rests_from_its_last_request_on_whatever_its_client_sends_to_stay() {
    let house = house_of_one().await;
    let admitted = house.session("demo").await;
    let (session, minute) = (admitted.session(), Duration::from_secs(60));
    let connection = session.connection();
    tokio::time::sleep(minute).await;
    connection.note_received();
    assert!(connection.idle_time() >= minute, "a keepalive is no request");
    session.stat(b"/").await.unwrap();
    assert!(connection.idle_time() < minute);
    tokio::time::sleep(minute).await;
    assert!(connection.idle_time() >= minute);
    let _job = connection.job();
    assert_eq!(connection.idle_time(), Duration::ZERO, "what runs is no rest");
}

#[tokio::test(start_paused = true)]
async fn a_running_job_is_life_unless_it_waits_for_a_send_queue_that_does_not_move() {
    let house = house_of_one().await;
    let first = house.session("demo").await;
    let connection = Arc::clone(first.session().connection());
    let job = connection.job();
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(matches!(house.login("demo", PASSWORD).await, AuthOutcome::AcceptedButRefused(_)));
    let blocked = || Err(std::io::ErrorKind::WouldBlock.into());
    assert!(connection.gate().write(blocked).is_err());
    tokio::time::sleep(Duration::from_secs(7)).await;
    assert!(matches!(house.login("demo", PASSWORD).await, AuthOutcome::AcceptedButRefused(_)));
    tokio::time::sleep(Duration::from_secs(2)).await;
    let ghost = ends_when_cut(first);
    drop(job);
    house.session("demo").await;
    ghost.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_ghost_makes_way_for_a_second_channel_too() {
    let house = House::build().await;
    house.create("demo", |user| user.max_sessions = 2);
    let ghost = house.session("demo").await;
    let living = house.session("demo").await;
    let session = Arc::clone(living.session());
    session.open_channel().await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    let ghost = ends_when_cut(ghost);
    session.connection().note_received();
    session.open_channel().await.expect("the ghost is asked, and does not answer");
    assert_eq!(house.slots("demo"), 2, "both are the living one's");
    ghost.await.unwrap();
}

/// At a session limit of one, a client closes a channel and opens the next at once. The new channel must wait for the
/// old one's last requests, and then succeed.
#[tokio::test(start_paused = true)]
async fn the_next_channel_waits_for_the_slot_of_one_whose_last_requests_are_carried_out() {
    let house = house_of_one().await;
    let admitted = house.session("demo").await;
    let session = admitted.session();
    session.open_channel().await.unwrap();
    session.end_channel();
    let ends = async {
        tokio::time::sleep(Duration::from_secs(3)).await;
        session.close_channel();
    };
    let (next, ()) = tokio::join!(session.open_channel(), ends);
    next.expect("the slot is left to it");
    assert_eq!((house.slots("demo"), session.open_channels()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_second_channel_is_refused_while_the_sessions_in_the_way_live() {
    let house = House::build().await;
    house.create("demo", |user| user.max_sessions = 2);
    let other = house.session("demo").await;
    let living = house.session("demo").await;
    let session = Arc::clone(living.session());
    session.open_channel().await.unwrap();
    tokio::time::sleep(Duration::from_secs(60)).await;
    other.session().connection().note_received();
    let refused = session.open_channel().await.expect_err("both slots are used");
    assert!(refused.to_string().contains("127.0.0.1"), "names who is in the way: {refused}");
    assert!(other.session().connection().gate().is_open());
    session.close_channel();
    session.open_channel().await.expect("the first channel's slot is free again");
}

/// Simulates another node that competes for the user's session limit. It opens a session before each request for an
/// additional channel, and closes it afterwards.
fn rival(cluster: Arc<LocalCluster>, asks: Arc<AtomicU32>) -> impl FnMut(Moment) {
    let put = PutNode {
        public_key: Vec::new(),
        node: NodeId(2),
        name: "rival".into(),
        peer_address: "127.0.0.2:7982".into(),
        admin_address: String::new(),
        sftp_address: String::new(),
    };
    cluster.apply(Command::PutNode(put)).reply.unwrap();
    let register =
        RegisterNode { store: 2, nonce: 2, node: NodeId(2), start: 1, replaces: Epoch(0), version: "test".into() };
    let epoch = Epoch(cluster.apply(Command::RegisterNode(register)).index);
    let (mut number, mut open) = (0, None);
    move |moment| {
        number += 1;
        let id = CommandId::Node { node: NodeId(2), epoch, number, answered_below: number };
        let command = match (moment, open.take()) {
            (Moment::Before, _) => {
                asks.fetch_add(1, Ordering::SeqCst);
                let user = Arc::clone(cluster.state().user(&name("demo")).unwrap());
                open = Some(SessionId { node: NodeId(2), epoch, number });
                Command::OpenSession(OpenSession {
                    username: user.username.clone(),
                    incarnation: user.incarnation,
                    credential_revision: user.credential_revision,
                    remote: "192.0.2.9:4711".into(),
                    protocol: "SFTP".into(),
                    method: "password".into(),
                    ahead: Amount::ZERO,
                    handshake: None,
                })
            }
            (Moment::Behind, session) => Command::CloseSession(CloseSession {
                session: session.unwrap(),
                reason: "done".into(),
                bytes_uploaded: 0,
                bytes_downloaded: 0,
            }),
        };
        cluster.apply_as(id, "node 2", command).reply.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_channel_that_always_comes_too_late_is_told_of_the_limit_and_asks_no_more() {
    let mut between = None;
    let house = House::build_with(|cluster| Arc::clone(between.insert(Between::new(cluster)))).await;
    house.create("demo", |user| user.max_sessions = 2);
    let living = house.session("demo").await;
    let session = Arc::clone(living.session());
    session.open_channel().await.unwrap();
    let asks = Arc::new(AtomicU32::new(0));
    *between.unwrap().rival.lock().unwrap() = Some(Box::new(rival(Arc::clone(&house.cluster), Arc::clone(&asks))));
    let refused = session.open_channel().await.expect_err("a rival takes each slot");
    assert!(refused.to_string().contains("2 of 2 sessions"), "{refused}");
    let asked = asks.load(Ordering::SeqCst);
    assert!(asked > 1, "the way was clear each time");
    tokio::time::timeout(Duration::from_millis(150), session.open_channel()).await.expect_err("the client leaves");
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(asks.load(Ordering::SeqCst) - asked, 2, "the ask that was on its way was the last one");
    assert_eq!(house.slots("demo"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_slot_that_comes_when_its_asker_has_gone_is_the_next_channels() {
    let mut between = None;
    let house = House::build_with(|cluster| Arc::clone(between.insert(Between::new(cluster)))).await;
    house.create("demo", |_| {});
    let living = house.session("demo").await;
    let session = Arc::clone(living.session());
    session.open_channel().await.unwrap();
    *between.unwrap().rival.lock().unwrap() = Some(Box::new(|_| {}));
    tokio::time::timeout(Duration::from_millis(50), session.open_channel()).await.expect_err("the client leaves");
    assert_eq!(house.slots("demo"), 1, "its ask is on its way");
    session.open_channel().await.unwrap();
    assert_eq!(house.slots("demo"), 2, "two channels, two slots");
}

#[tokio::test(start_paused = true)]
async fn a_close_whose_number_is_too_far_ahead_comes_again() {
    let house = house_of_one().await;
    let first = house.session("demo").await;
    let lease = house.cluster.lease().unwrap();
    // As when thousands of sessions end at once.
    let others: Vec<CommandId> = (0..4096).map(|_| lease.number()).collect();
    let session = Arc::clone(first.session());
    drop(first);
    let answers = async {
        tokio::time::sleep(Duration::from_secs(10)).await;
        for id in others {
            let CommandId::Node { number, .. } = id else { unreachable!("a lease numbers its commands") };
            lease.answered(number);
        }
    };
    tokio::join!(session.closed(), answers);
    assert_eq!(house.slots("demo"), 0);
}

#[tokio::test(start_paused = true)]
async fn a_session_that_is_closing_already_is_waited_for() {
    let house = house_of_one().await;
    let first = house.session("demo").await;
    let job = first.session().connection().job();
    drop(first);

    let mut login = std::pin::pin!(house.session("demo"));
    let early = tokio::time::timeout(Duration::from_secs(4), &mut login).await;
    assert!(early.is_err(), "broken promise P1: the login was admitted while the closing session still worked");

    drop(job);
    let _second = login.await;
    assert_eq!(house.slots("demo"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_session_on_a_node_out_of_reach_is_waited_for_until_its_lease_is_over() {
    let house = Arc::new(house_with_a_dead_node().await);
    let expiry = tokio::spawn({
        let house = Arc::clone(&house);
        async move {
            tokio::time::sleep(Duration::from_secs(6)).await;
            let node = Arc::clone(house.cluster.state().node(NodeId(2)).unwrap());
            let expire = Expire { node: NodeId(2), epoch: node.last_epoch, last_renewal: node.renewal };
            house.cluster.apply(Command::Expire(expire)).reply.unwrap();
        }
    });
    let begun = Instant::now();
    house.session("demo").await;
    assert!(begun.elapsed() >= Duration::from_secs(6));
    expiry.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_a_node_out_of_reach_ends_after_eight_seconds() {
    let house = house_with_a_dead_node().await;
    let begun = Instant::now();
    let outcome = house.login("demo", PASSWORD).await;
    let AuthOutcome::AcceptedButRefused(text) = outcome else { panic!("{}", told(&outcome)) };
    assert!(text.contains("on node2 from 192.0.2.1:7"), "{text}");
    assert!(
        begun.elapsed() >= Duration::from_secs(7) && begun.elapsed() < Duration::from_secs(11),
        "{:?}",
        begun.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn a_refusal_names_who_took_the_slot_during_the_wait_and_not_who_had_it_before() {
    let house = house_with_a_dead_node().await;
    let taken = async {
        tokio::time::sleep(Duration::from_secs(6)).await;
        start_node_2_with_a_session(&house, 2, "192.0.2.1:8");
    };
    let (outcome, ()) = tokio::join!(house.login("demo", PASSWORD), taken);
    let AuthOutcome::AcceptedButRefused(text) = outcome else { panic!("{}", told(&outcome)) };
    assert!(text.starts_with("demo has 1 of 1 sessions: on node2 from 192.0.2.1:8 "), "{text}");
}

/// Builds a fixture whose user is limited to one session, and has that session on an unreachable node.
async fn house_with_a_dead_node() -> House {
    let house = House::build_with(Between::new).await;
    house.create("demo", |user| user.max_sessions = 1);
    house.cluster.apply(Command::PutNode(PutNode {
        public_key: Vec::new(),
        node: NodeId(2),
        name: "node2".into(),
        peer_address: "127.0.0.1:1".into(),
        admin_address: "127.0.0.1:2".into(),
        sftp_address: "127.0.0.1:3".into(),
    }));
    start_node_2_with_a_session(&house, 1, "192.0.2.1:7");
    house
}

/// Starts or restarts node 2, which ends its earlier sessions, and opens a session of the user `demo` there.
fn start_node_2_with_a_session(house: &House, start: u64, remote: &str) {
    let node = NodeId(2);
    let replaces = house.cluster.state().node(node).unwrap().last_epoch;
    let register = RegisterNode { store: 1, nonce: start.into(), node, start, replaces, version: "test".into() };
    let epoch = Epoch(house.cluster.apply(Command::RegisterNode(register)).index);
    let user = house.cluster.state().user(&name("demo")).unwrap().clone();
    let open = OpenSession {
        username: name("demo"),
        incarnation: user.incarnation,
        credential_revision: user.credential_revision,
        remote: remote.into(),
        protocol: "SFTP".into(),
        method: "password".into(),
        ahead: flotilla_model::Amount::ZERO,
        handshake: None,
    };
    let id = CommandId::Node { node, epoch, number: 1, answered_below: 1 };
    house.cluster.apply_as(id, "node 2", Command::OpenSession(open)).reply.unwrap();
}
