//! Tests of copies of a data folder that are put back, or that run beside their original.

use std::fs;
use std::path::{Path, PathBuf};

use flotilla_cluster::Cluster;
use flotilla_model::command::PutNode;
use flotilla_model::{Command, NodeId};
use flotilla_raft::{Handle, RaftNode};
use rustix::fs::{FlockOperation, flock};

use crate::cluster::{LONG, Running, Testbed, leader, put_token, request, soon};
use crate::folder::copy;
use crate::recover::{kill, recover_when_closed};

/// Returns the folder of a killed node, once its last threads have unlocked it and have written their files.
async fn closed_folder(bed: &Testbed, node: u64) -> PathBuf {
    let folder = bed.config(node).data_dir;
    let lock = fs::File::open(folder.join("LOCK")).expect("the lock file");
    soon(|| flock(&lock, FlockOperation::NonBlockingLockExclusive).is_ok()).await;
    soon(|| !folder.join("ROSTER.new").exists() && !folder.join("START.new").exists()).await;
    folder
}

async fn put_back(bed: &Testbed, node: u64, saved: &Path) {
    let folder = closed_folder(bed, node).await;
    fs::remove_dir_all(&folder).expect("the folder is removed");
    copy(saved, &folder);
}

async fn refusal(node: &Handle) -> String {
    soon(|| node.peer_refusal().borrow().is_some()).await;
    node.peer_refusal().borrow().clone().expect("a reason")
}

/// Starts three nodes, and restarts the third. Returns them with a copy from before that restart.
async fn cluster_with_old_copy(bed: &Testbed) -> (Vec<Running>, PathBuf) {
    let mut nodes = bed.start_all().await;
    leader(&nodes).await;

    let old = bed.dir.path().join("old");
    nodes[2].kill();
    copy(&closed_folder(bed, 3).await, &old);

    nodes[2] = bed.start(3).await;
    leader(&nodes).await;
    // The second entry makes it durable on node 2 that the registration is committed.
    for name in ["first", "second"] {
        nodes[1].handle.submit(request(), "test", put_token(name), LONG).await.expect("a quorum");
    }
    (nodes, old)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_copy_stays_refused_through_restarts_until_it_is_recovered() {
    let bed = Testbed::new(3);
    let (mut nodes, old) = cluster_with_old_copy(&bed).await;
    for node in 1..=3 {
        kill(&bed, &mut nodes, node).await;
    }

    for unseen_starts in [0, 3] {
        put_back(&bed, 3, &old).await;
        for _ in 0..unseen_starts {
            bed.start(3).await.kill();
        }
        nodes[2] = bed.start(3).await;
        nodes[1] = bed.start(2).await;
        let why = refusal(&nodes[2].handle).await;
        assert!(why.contains("set back") && why.contains("flotilla join"), "{why}");
        kill(&bed, &mut nodes, 2).await;
        kill(&bed, &mut nodes, 3).await;
    }

    // The killed node shares this process, so it may still be saving its refusal. Two writers would damage that file.
    closed_folder(&bed, 3).await;
    let alone = bed.start(3).await.handle.status().trouble.concat();
    assert!(alone.contains("stays refused"), "broken promise P4: a restart has ended the refusal");

    recover_when_closed(&bed, 3).await.expect("the copy is all that is left");
    let recovered = bed.start(3).await;
    recovered.handle.submit(request(), "test", put_token("after"), LONG).await.expect("it is a cluster of one");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clone_is_refused_by_a_peer_that_never_led_and_its_original_goes_on() {
    let bed = Testbed::new(3);
    let (mut nodes, clone) = cluster_with_old_copy(&bed).await;
    // The folder now equals a copy of the running node, whose log could not be copied in one piece.
    fs::copy(bed.config(3).data_dir.join("START"), clone.join("START")).expect("the running start");
    kill(&bed, &mut nodes, 1).await;
    kill(&bed, &mut nodes, 2).await;

    // Node 2 has forgotten all acknowledgements, and gets no new ones, because it stands in no election.
    closed_folder(&bed, 2).await;
    let mut config = bed.config(2);
    config.timing.election_min = 10 * LONG;
    config.timing.election_max = 20 * LONG;
    let (follower, _) = RaftNode::start(config).await.expect("node 2 starts");

    let mut config = bed.config(3);
    config.data_dir = clone;
    config.listen.set_port(0);
    let (_clone, handle) = RaftNode::start(config).await.expect("the clone starts");
    let why = refusal(&handle).await;
    assert!(why.contains("it is a clone of node 3"), "{why}");

    drop(follower);
    nodes[1] = bed.start(2).await;
    nodes[2].handle.submit(request(), "test", put_token("after"), LONG).await.expect("the real nodes are a quorum");
    assert!(handle.state().token("after").is_none(), "broken promise P4: the clone takes part");
}

/// Starts a cluster of node 1, and adds node 2 as a learner. Node 2 does not start yet.
async fn voter_with_added_learner() -> (Testbed, Vec<Running>) {
    let bed = Testbed::tuned(2, |config| {
        if config.bootstrap {
            config.peers.retain(|node, _| node.0 == 1);
            // On a stalled machine, the learner must not count as out of reach.
            config.timing.connect = LONG;
        }
    });
    let nodes = vec![bed.start(1).await];
    leader(&nodes).await;

    let address = bed.peers[&NodeId(2)].clone();
    let learner = Command::PutNode(PutNode {
        node: NodeId(2),
        name: address.name,
        public_key: address.public_key,
        peer_address: address.peer.clone(),
        admin_address: address.admin,
        sftp_address: address.sftp,
    });
    let added = nodes[0].handle.submit(request(), "test", learner, LONG).await.expect("a quorum");
    added.reply.expect("node 2 is added");

    // The voter writes its roster in the background. A copy without the learner's address can greet nobody.
    let roster = bed.config(1).data_dir.join("ROSTER");
    soon(|| fs::read(&roster).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(&address.peer))).await;
    (bed, nodes)
}

/// Kills the voter, and returns a copy of its folder.
async fn copy_of_voter(bed: &Testbed, nodes: &mut [Running]) -> PathBuf {
    let old = bed.dir.path().join("old");
    kill(bed, nodes, 1).await;
    copy(&closed_folder(bed, 1).await, &old);
    old
}

/// Restarts the voter beside its running learner and lets it commit. Then puts the `old` copy in its place.
async fn assert_copy_is_refused(bed: &Testbed, nodes: &mut [Running], old: &Path) {
    nodes[0] = bed.start(1).await;
    leader(nodes).await;
    nodes[0].handle.submit(request(), "test", put_token("later"), LONG).await.expect("the intact voter is welcome");
    soon(|| nodes[1].handle.state().token("later").is_some()).await;

    // The folder now equals a copy of the running node, so its starts prove nothing.
    fs::copy(bed.config(1).data_dir.join("START"), old.join("START")).expect("the running start");
    kill(bed, nodes, 1).await;
    put_back(bed, 1, old).await;
    let copy = bed.start(1).await;

    let why = copy.handle.peer_refusal().borrow().clone().expect("broken promise P4: the copy is admitted");
    assert!(why.contains("lost entries") && why.contains("stays refused"), "{why}");

    // The copy leads itself, so it lets the old lease expire unless it takes a new one.
    soon(|| copy.handle.state().node(NodeId(1)).is_some_and(|row| !row.alive)).await;
    assert!(copy.handle.lease().is_none(), "broken promise P4: the copy has a lease");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_only_voter_is_refused_before_it_commits_and_takes_no_lease() {
    let (bed, mut nodes) = voter_with_added_learner().await;
    nodes.push(bed.start(2).await);
    leader(&nodes).await;

    let old = copy_of_voter(&bed, &mut nodes).await;
    assert_copy_is_refused(&bed, &mut nodes, &old).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_only_voter_from_before_the_learners_first_start_is_refused_too() {
    let (bed, mut nodes) = voter_with_added_learner().await;
    let old = copy_of_voter(&bed, &mut nodes).await;

    nodes.push(bed.start(2).await);
    assert_copy_is_refused(&bed, &mut nodes, &old).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_voter_is_told_to_start_instead_of_recovering() {
    let (bed, mut nodes) = voter_with_added_learner().await;
    kill(&bed, &mut nodes, 1).await;

    let why = recover_when_closed(&bed, 1).await.expect_err("it is a quorum").to_string();

    assert!(why.starts_with("this node is the only voter"), "{why}");
}
