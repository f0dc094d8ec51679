//! Tests of forced recovery, which turns a surviving node into a one-node cluster. Recovery must be refused while a
//! quorum is reachable.

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::{Clock, Cluster, SystemClock};
use flotilla_model::command::RemoveNode;
use flotilla_model::{Command, Event, NodeId};
use flotilla_raft::{FolderError, RecoverError, RecoveryReport, StartError, recover};
use tokio::net::{TcpListener, TcpStream};

use crate::cluster::{LONG, Running, Testbed, leader, request};

/// Runs `recover` once the killed node has unlocked its folder.
pub async fn recover_when_closed(bed: &Testbed, node: u64) -> Result<RecoveryReport, RecoverError> {
    loop {
        match recover(&bed.config(node)).await {
            Err(RecoverError::Start(StartError::Folder(FolderError::Locked(_)))) => tokio::task::yield_now().await,
            outcome => return outcome,
        }
    }
}

fn refusal(outcome: Result<RecoveryReport, RecoverError>) -> String {
    let error = outcome.expect_err("it is refused");
    assert!(matches!(error, RecoverError::QuorumAnswers { .. }), "{error}");
    error.to_string()
}

/// Starts three nodes and waits until the third has caught up.
async fn cluster(bed: &Testbed) -> Vec<Running> {
    let nodes = bed.start_all().await;
    leader(&nodes).await;
    nodes[2].handle.barrier(LONG).await.expect("it takes part");
    nodes
}

/// Kills a node and waits until its port is closed.
pub async fn kill(bed: &Testbed, nodes: &mut [Running], node: u64) {
    nodes[node as usize - 1].kill();
    let address = &bed.peers[&NodeId(node)].peer;
    let closed = async { while TcpStream::connect(address).await.is_ok() {} };
    tokio::time::timeout(LONG, closed).await.expect("its sockets close");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_node_makes_no_second_cluster_beside_the_first() {
    let (bed, began) = (Testbed::new(3), SystemClock.wall());
    let mut nodes = cluster(&bed).await;
    kill(&bed, &mut nodes, 3).await;
    let remove = Command::RemoveNode(RemoveNode { node: NodeId(3), lost: true });
    let removed = nodes[0].handle.submit(request(), "test", remove, LONG).await.expect("an answer");
    removed.reply.expect("node 3 is removed");
    nodes[1].handle.barrier(LONG).await.expect("the second node knows it, too");
    let why = refusal(recover_when_closed(&bed, 3).await);
    assert!(why.contains("node 1 is there") && why.contains("node 2 is there"), "{why}");
    assert!(
        why.contains("node 3 was removed from the cluster") && why.contains("nothing was changed"),
        "broken promise: {why}"
    );
    kill(&bed, &mut nodes, 1).await;
    kill(&bed, &mut nodes, 2).await;
    let recovered = recover_when_closed(&bed, 3).await.expect("nobody is there any more");
    assert_eq!(recovered.dropped, [NodeId(1), NodeId(2)]);
    let node = bed.start(3).await;
    let told = told_from(&node, recovered.index + 1);
    assert!(!told.is_empty() && told.iter().all(|event| event.wall >= began), "{told:?}");
}

/// Returns the events that the log entry at `index` produced. The node must have applied that entry.
fn told_from(node: &Running, index: u64) -> Vec<Arc<Event>> {
    let state = node.handle.state();
    let events = state.events_after(state.events_compacted_through()).expect("all that are kept");
    events.filter(|event| event.index == index).cloned().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn whoever_takes_the_connection_counts_as_there() {
    let bed = Testbed::new(3);
    let mut nodes = cluster(&bed).await;
    for node in 1..=3 {
        kill(&bed, &mut nodes, node).await;
    }
    let listener = TcpListener::bind(&bed.peers[&NodeId(2)].peer).await.expect("the port of node 2");
    let closing = tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            drop(stream);
        }
    });
    let why = refusal(recover_when_closed(&bed, 3).await);
    assert!(why.contains("node 2 is there, but does not welcome this node (") && !why.contains("node 1 is"), "{why}");
    closing.abort();
    let _ = closing.await;
    // This listener accepts connections but never responds.
    let silent = TcpListener::bind(&bed.peers[&NodeId(2)].peer).await.expect("the port again");
    let why = tokio::time::timeout(Duration::from_secs(20), recover_when_closed(&bed, 3)).await.expect("in time");
    let why = refusal(why);
    assert!(why.contains("node 2 is there"), "{why}");
    drop(silent);
    recover_when_closed(&bed, 3).await.expect("nobody is there any more");
}
