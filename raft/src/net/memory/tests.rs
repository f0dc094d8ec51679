//! Tests of the proofs on which a peer is refused, and of what is no proof.

use std::future::ready;

use super::*;
use crate::folder::Lineage;
use crate::net::codec;
use crate::roster::Voucher;

const NODE: NodeId = NodeId(2);

/// A node that validates the hellos of [`NODE`].
struct Peer {
    dir: tempfile::TempDir,
    memory: Arc<PeerMemory>,
    registered: Option<StoreStart>,
    occupant: Option<Hello>,
}

impl Peer {
    fn new(registered: Option<StoreStart>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let memory = Arc::new(PeerMemory::open(&dir.path().join("ACKS")).unwrap());
        Peer { dir, memory, registered, occupant: None }
    }

    fn restart(&mut self) {
        self.memory = Arc::new(PeerMemory::open(&self.dir.path().join("ACKS")).unwrap());
    }

    async fn admit(&self, hello: Hello) -> Result<(), String> {
        self.memory.admit(&hello, self.registered.as_ref(), ready(self.occupant.clone())).await
    }

    async fn refusal(&self, hello: Hello) -> String {
        self.admit(hello).await.expect_err("broken promise P4: it is admitted")
    }
}

/// Returns the hello of a folder whose starts had these nonces.
fn hello(nonces: &[u128], vote_term: u64, last_index: u64) -> Hello {
    let mut lineage = Lineage::first(7, nonces[0]);
    for nonce in &nonces[1..] {
        lineage.restart(*nonce, None);
    }
    Hello {
        rpc_version: 1,
        cluster_id: "c".into(),
        node: NODE,
        start: lineage.start,
        vote_term,
        last_index,
        voucher: None,
        earlier_starts: lineage.earlier,
        is_excluded: false,
    }
}

fn start(nonces: &[u128]) -> StoreStart {
    hello(nonces, 0, 0).start
}

#[tokio::test]
async fn no_number_of_restarts_admits_a_copy_or_refuses_the_original() {
    let peer = Peer::new(Some(start(&[1, 2, 3])));
    let mut copy = vec![1];
    let mut original = vec![1, 2, 3];
    for nonce in 1_000..1_140 {
        assert!(peer.refusal(hello(&copy, 1, 0)).await.contains("set back"));
        peer.admit(hello(&original, 1, 0)).await.expect("it has made the registered start");
        copy.push(nonce);
        original.push(nonce + 1_000);
    }
}

#[tokio::test]
async fn a_wiped_folder_is_refused() {
    let peer = Peer::new(Some(StoreStart { identity: 8, ..start(&[1]) }));
    assert!(peer.refusal(hello(&[1, 2], 1, 0)).await.contains("identity"));
}

#[tokio::test]
async fn a_log_that_lost_what_it_acknowledged_is_refused_also_after_the_peer_restarts() {
    let mut peer = Peer::new(None);
    peer.admit(hello(&[1], 5, 0)).await.expect("the first meeting");
    peer.memory.record_ack(NODE, &start(&[1]), 5, 100, 90).expect("its start");
    assert!(peer.refusal(hello(&[1, 2], 6, 89)).await.contains("lost entries"));

    peer.restart();
    assert!(peer.refusal(hello(&[1, 3], 5, 99)).await.contains("acknowledged 100"));
    assert!(peer.refusal(hello(&[1, 3], 4, 100)).await.contains("voted"));
    peer.admit(hello(&[1, 4], 6, 95)).await.expect("a later leader may have removed what was not committed");
    peer.admit(hello(&[1, 4], 5, 100)).await.expect("all that it acknowledged");
}

#[tokio::test]
async fn a_hello_may_be_older_than_what_came_by_another_connection_but_not_than_an_earlier_start() {
    let peer = Peer::new(None);
    peer.admit(hello(&[1], 4, 0)).await.expect("the first connection");
    peer.memory.record_ack(NODE, &start(&[1]), 5, 14, 14).expect("its start");
    peer.admit(hello(&[1], 4, 0)).await.expect("a second one of the same start, whose hello was written before");

    peer.admit(hello(&[1, 2], 5, 14)).await.expect("a later start with all that was acknowledged");
    peer.memory.record_ack(NODE, &start(&[1, 2]), 5, 20, 20).expect("its start");
    assert!(peer.refusal(hello(&[1, 2], 5, 13)).await.contains("acknowledged 14"));
}

#[tokio::test]
async fn what_an_earlier_start_acknowledged_does_not_count_once_the_next_is_known() {
    let peer = Peer::new(None);
    peer.admit(hello(&[1], 5, 10)).await.expect("the first start");
    peer.admit(hello(&[1, 2], 5, 10)).await.expect("the next one, whose log ends there");
    assert!(peer.memory.record_ack(NODE, &start(&[1]), 5, 14, 14).unwrap_err().contains("another start than 1"));
    peer.admit(hello(&[1, 2], 5, 10)).await.expect("nothing was acknowledged");
    assert!(peer.memory.record_ack(NodeId(3), &start(&[1]), 5, 14, 14).is_err(), "nobody knows it");
}

#[tokio::test]
async fn a_clone_that_only_said_hello_gives_way_to_the_original() {
    let mut peer = Peer::new(Some(start(&[1])));
    peer.admit(hello(&[1, 2], 5, 10)).await.expect("the original cannot be reached");
    peer.admit(hello(&[1], 5, 10)).await.expect("the original is back");
    assert!(!peer.memory.is_current(NODE, &start(&[1, 2])));

    peer.occupant = Some(hello(&[1], 5, 10));
    assert!(peer.refusal(hello(&[1, 2], 5, 10)).await.contains("stays refused"));
    assert!(peer.memory.is_current(NODE, &start(&[1])));
}

#[tokio::test]
async fn a_copy_at_the_old_address_of_a_moved_node_only_delays_it() {
    let mut peer = Peer::new(Some(start(&[1])));
    peer.occupant = Some(hello(&[1, 9], 5, 10));
    assert!(!peer.refusal(hello(&[1, 2], 5, 10)).await.contains("stays refused"));

    peer.occupant = Some(Hello { is_excluded: true, ..hello(&[1, 9], 5, 10) });
    peer.admit(hello(&[1, 2], 5, 10)).await.expect("another peer has refused the copy");
}

#[tokio::test]
async fn hellos_pass_between_this_release_and_earlier_ones() {
    type Released = (u32, String, NodeId, StoreStart, u64, u64, Option<Voucher>);
    let voucher = Some(Voucher { by: NodeId(1), signature: vec![0; 72] });
    let longest = Hello { voucher, cluster_id: "c".repeat(255), ..hello(&[u128::MAX; 1_000], 5, 10) };
    let bytes = codec::encode(&longest);
    assert!(bytes.len() < 3_500, "counters of five bytes must fit too");

    let released: Released = codec::decode(&bytes).expect("an earlier release reads it");
    let theirs: Hello = codec::decode(&codec::encode(&released)).expect("this release reads theirs");
    assert_eq!(theirs, Hello { earlier_starts: BTreeMap::new(), ..longest });
    Peer::new(Some(start(&[1]))).admit(theirs).await.expect("missing starts prove nothing");
}
