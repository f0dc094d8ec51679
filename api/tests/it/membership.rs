//! Tests requests to remove a node that the cluster needs for its quorum.

use flotilla_cluster::Cluster;
use flotilla_model::command::{Expire, PutNode, RegisterNode};
use flotilla_model::{Command, Epoch, NodeId};
use flotilla_proto::admin::v1;
use tonic::Code;

use crate::fixture::Server;

fn apply(server: &Server, command: Command) {
    server.cluster.local.apply(command).reply.expect("taken");
}

/// Adds another live member.
fn join(server: &Server, node: u64) {
    apply(
        server,
        Command::PutNode(PutNode {
            public_key: vec![node as u8],
            node: NodeId(node),
            name: format!("node{node}"),
            peer_address: format!("192.0.2.{node}:8082"),
            admin_address: String::new(),
            sftp_address: String::new(),
        }),
    );
    let (node, store, replaces) = (NodeId(node), node.into(), Epoch(0));
    apply(
        server,
        Command::RegisterNode(RegisterNode {
            store,
            nonce: 1,
            node,
            start: 1,
            replaces,
            version: flotilla_model::registered_as("test"),
        }),
    );
}

#[tokio::test]
async fn learners_do_not_make_up_for_the_votes_that_a_removal_takes() {
    let server = Server::start().await;
    (2..10).for_each(|node| join(&server, node));
    let (voters, learners) = ((1..8).map(NodeId).collect(), vec![NodeId(8), NodeId(9)]);
    *server.cluster.members.lock().expect("no panic") = Some((voters, learners));
    for node in [2, 3, 4].map(NodeId) {
        let epoch = server.cluster.local.state().node(node).expect("its row").last_epoch;
        apply(&server, Command::Expire(Expire { node, epoch, last_renewal: 0 }));
    }
    let remove = async |node| {
        let request = v1::RemoveNodeRequest { node, ..Default::default() };
        server.membership().remove_node(request).await
    };
    let told = remove(5).await.expect_err("three of seven votes would be left");
    assert_eq!(told.code(), Code::FailedPrecondition);
    assert!(told.message().contains("only 3 of 7 members would be alive"), "{told}");
    assert!(!server.cluster.local.state().node(NodeId(5)).expect("its row").leaving);
    remove(2).await.expect("its vote is missing already");
}
