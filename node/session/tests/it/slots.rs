//! Tests that a login at the session limit checks the liveness of all the user's sessions, however many there are
//! (protocol rule 2.5).

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::{Cluster, ProbeAnswer};
use flotilla_model::command::*;
use flotilla_model::{Amount, Command, CommandId, Epoch, NodeId, UserPatch};
use flotilla_session::*;
use tokio::time::Instant;

use crate::between::Between;
use crate::house::*;

const OTHER: NodeId = NodeId(2);

/// Opens sessions of the user on a node that does not answer.
fn open_elsewhere(house: &House, count: u64) {
    let put = PutNode {
        public_key: Vec::new(),
        node: OTHER,
        name: "node2".into(),
        peer_address: "127.0.0.1:1".into(),
        admin_address: "127.0.0.1:2".into(),
        sftp_address: "127.0.0.1:3".into(),
    };
    house.cluster.apply(Command::PutNode(put)).reply.unwrap();
    let register =
        RegisterNode { store: 1, nonce: 1, node: OTHER, start: 1, replaces: Epoch(0), version: "test".into() };
    let epoch = Epoch(house.cluster.apply(Command::RegisterNode(register)).index);
    let user = Arc::clone(house.cluster.state().user(&name("demo")).unwrap());
    for number in 1..=count {
        let open = OpenSession {
            username: name("demo"),
            incarnation: user.incarnation,
            credential_revision: user.credential_revision,
            remote: format!("192.0.2.1:{number}"),
            protocol: "SFTP".into(),
            method: "password".into(),
            ahead: Amount::ZERO,
            handshake: None,
        };
        let id = CommandId::Node { node: OTHER, epoch, number, answered_below: number };
        house.cluster.apply_as(id, "node 2", Command::OpenSession(open)).reply.unwrap();
    }
}

fn expire_elsewhere(house: &House) {
    let node = Arc::clone(house.cluster.state().node(OTHER).unwrap());
    let expire = Expire { node: OTHER, epoch: node.last_epoch, last_renewal: node.renewal };
    house.cluster.apply(Command::Expire(expire)).reply.unwrap();
}

/// Opens sessions with a running job, so that they count as alive.
async fn busy(house: &House, count: usize) -> Vec<(AdmittedSession, impl Drop + use<>)> {
    let mut sessions = Vec::new();
    for _ in 0..count {
        let admitted = house.session("demo").await;
        let job = admitted.session().connection().job();
        sessions.push((admitted, job));
    }
    sessions
}

async fn house_with_limit(max_sessions: u32) -> Arc<House> {
    let house = House::build_with(Between::new).await;
    house.create("demo", |user| user.max_sessions = max_sessions);
    Arc::new(house)
}

#[tokio::test(start_paused = true)]
async fn a_login_waits_for_the_newest_sessions_too_when_their_node_is_dead() {
    let house = house_with_limit(20).await;
    let _busy = busy(&house, 16).await;
    open_elsewhere(&house, 4);
    let expiry = tokio::spawn({
        let house = Arc::clone(&house);
        async move {
            tokio::time::sleep(Duration::from_secs(6)).await;
            expire_elsewhere(&house);
        }
    });
    let begun = Instant::now();
    house.session("demo").await;
    assert!(begun.elapsed() >= Duration::from_secs(6), "{:?}", begun.elapsed());
    expiry.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_further_channel_waits_for_them_as_a_login_does() {
    let house = house_with_limit(20).await;
    let busy = busy(&house, 16).await;
    open_elsewhere(&house, 4);
    let session = Arc::clone(busy[0].0.session());
    session.open_channel().await.unwrap();
    let expiry = async {
        tokio::time::sleep(Duration::from_secs(6)).await;
        expire_elsewhere(&house);
    };
    let (opened, ()) = tokio::join!(session.open_channel(), expiry);
    opened.expect("the dead node's slots come back");
    assert_eq!(house.slots("demo"), 17);
}

/// A user has 70 sessions, more than one liveness request covers, and the newest has a dead client. A login at the
/// limit must end that session and succeed.
#[tokio::test(start_paused = true)]
async fn the_newest_of_very_many_sessions_makes_way_if_it_is_a_ghost() {
    let house = house_with_limit(70).await;
    let _busy = busy(&house, 69).await;
    let ghost = house.session("demo").await;
    let ghost = tokio::spawn(async move { _ = ghost.session().connection().gate().closed().await });
    tokio::time::sleep(Duration::from_secs(3)).await;
    house.session("demo").await;
    ghost.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_login_does_not_wait_for_what_would_not_make_room() {
    let house = house_with_limit(0).await;
    let _busy = busy(&house, 2).await;
    house.update("demo", UserPatch { max_sessions: Some(1), ..UserPatch::default() });
    assert_eq!(house.slots("demo"), 2, "the newer one is ending, and works on");
    let begun = Instant::now();
    let outcome = house.login("demo", PASSWORD).await;
    assert!(matches!(outcome, AuthOutcome::AcceptedButRefused(_)), "{}", told(&outcome));
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
}

/// A client is silent while it waits for the reply to a slow login. A liveness check must still report its session as
/// alive.
#[tokio::test(start_paused = true)]
async fn a_login_that_takes_long_is_no_ghost_to_a_rival() {
    let mut between = None;
    let house = House::build_with(|cluster| Arc::clone(between.insert(Between::new(cluster)))).await;
    house.create("demo", |user| user.max_sessions = 1);
    let house = Arc::new(house);
    let hold = between.unwrap().hold_answers();
    let login = tokio::spawn({
        let house = Arc::clone(&house);
        async move { house.login("demo", PASSWORD).await }
    });
    eventually("the open is applied", || house.slots("demo") == 1).await;
    let session = house.cluster.state().user_sessions(&name("demo")).next().unwrap().id;
    tokio::time::sleep(Duration::from_secs(4)).await;
    let answers = house.cluster.probe(session.node, vec![session]).await;
    assert_eq!(answers, Some(vec![ProbeAnswer::Alive]));
    hold.add_permits(1);
    let outcome = login.await.unwrap();
    assert!(matches!(outcome, AuthOutcome::Accepted(_)), "{}", told(&outcome));
}
