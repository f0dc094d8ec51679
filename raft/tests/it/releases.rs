//! Tests of members and logs that are of another release than this program.

use flotilla_cluster::Cluster;
use flotilla_model::level::FEATURE_LEVEL;
use flotilla_model::{Command, CommandId, NodeId};
use flotilla_raft::Config;

use crate::cluster::{LONG, Testbed, leader, put_token, request, soon};
use crate::recover::kill;

/// Makes a node register as the releases did that stated no level.
fn as_old_release(config: &mut Config) {
    config.version = "0.1.0+level.none".into();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_has_the_newest_level_before_its_first_lease() {
    let bed = Testbed::new(1);
    let running = bed.start(1).await;

    running.handle.wait_for_lease(LONG).await.expect("a lease");

    assert_eq!(running.handle.state().feature_level(), FEATURE_LEVEL);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_too_old_a_program_hears_why_and_returns_after_its_upgrade() {
    let mut bed = Testbed::new(3);
    let mut nodes = bed.start_all().await;
    leader(&nodes).await;
    kill(&bed, &mut nodes, 3).await;

    let usual = std::mem::replace(&mut bed.tune, as_old_release);
    nodes[2] = bed.start(3).await;
    soon(|| nodes[2].handle.status().trouble.concat().contains("its release 0.1.0 is too old")).await;

    // Its lease ends only if the leader takes no renewal from it.
    soon(|| nodes[0].handle.state().node(NodeId(3)).is_some_and(|row| !row.alive && row.known_level() == 1)).await;
    nodes[0].handle.submit(request(), "test", put_token("later"), LONG).await.expect("the others are a quorum");
    assert!(nodes[2].handle.state().tokens().next().is_none(), "broken promise: an old program applies new entries");

    kill(&bed, &mut nodes, 3).await;
    bed.tune = usual;
    nodes[2] = bed.start(3).await;

    nodes[2].handle.wait_for_lease(LONG).await.expect("it is a member again");
    assert!(nodes[2].handle.state().tokens().next().is_some());
    assert_eq!(nodes[2].handle.status().trouble, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_stops_at_a_level_that_it_lacks() {
    let bed = Testbed::new(1);
    let node = bed.start(1).await;
    node.handle.wait_for_lease(LONG).await.expect("a lease");

    let raise = Command::RaiseFeatureLevel(FEATURE_LEVEL + 1);
    node.handle.submit(CommandId::Unnumbered, "test", raise, LONG / 10).await.expect_err("it is not applied");

    soon(|| node.handle.status().trouble.concat().contains("install the other nodes' release")).await;
    assert_eq!(node.handle.state().feature_level(), FEATURE_LEVEL);
}
