//! Tests that damaged and foreign events are found, named and replaced.

use flotilla_archive::*;
use proptest::prelude::*;
use proptest::sample::Index;

use crate::log::*;
use crate::node::*;

/// Damages a file, and checks the node alone and then with a peer. Returns the ranges that it lacked alone.
#[tokio::main(flavor = "current_thread")]
async fn survives(damage: impl FnOnce(&mut Vec<u8>, &Log)) -> Vec<(u64, u64)> {
    let mut log = Log::new(1, 2).mixed(40, DAY_MS / 8);
    let peer = Node::new(&log, &log.events);
    let mut bytes = peer.read(SEGMENTS[0]);
    damage(&mut bytes, &log);
    let node = Node::with_files(&log, &[(SEGMENTS[0], bytes)]);
    let mut upkeep = node.upkeep(KEEP_ALL);
    upkeep.round().await.unwrap();

    let mut missing = Vec::new();
    for filter in [EventFilter { username: "bob".into(), ..Default::default() }, EventFilter::default()] {
        let page = node.find(filter.clone()).await;
        missing = gaps(&page.missing);
        let is_known = |event: &&ChainedEvent| !missing.iter().any(|gap| (gap.0..=gap.1).contains(&event.number));
        let expected = log.events.iter().filter(|event| filter.matches(event));
        assert!(page.events.iter().filter(is_known).eq(expected.filter(is_known)), "{page:?}");
    }

    node.connect(peer);
    upkeep.round().await.unwrap();
    log.record(report("ann upload /next"));
    node.follow(&log);
    node.assert_stores(&log.events);
    let alone = Node::with_files(&log, &[(SEGMENTS[0], node.read(SEGMENTS[0]))]);
    assert!(alone.find(EventFilter::default()).await.events == log.events, "the healed file cannot be searched");
    missing
}

/// Flips a bit in each copy of `part`. A page's free space may hold a stale copy.
fn flip_in(bytes: &mut [u8], part: &[u8]) {
    let places = Vec::from_iter((0..bytes.len()).filter(|at| bytes[*at..].starts_with(part)));
    assert!(!places.is_empty());
    places.into_iter().for_each(|at| bytes[at] ^= 1);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, max_shrink_iters: 0, ..Default::default() })]

    #[test]
    fn any_flipped_bit_is_harmless_or_named_and_healed(place in any::<Index>(), bit in 0..8_u8) {
        survives(|bytes, _| {
            let used = Vec::from_iter((0..bytes.len()).filter(|at| bytes[*at] != 0));
            bytes[*place.get(&used)] ^= 1 << bit;
        });
    }
}

#[test]
fn a_flipped_bit_in_an_event_costs_only_that_event() {
    assert_eq!(survives(|bytes, log| flip_in(bytes, &log.events[19].proof().unwrap())), [(20, 20)]);
}

#[test]
fn a_flipped_bit_in_a_column_name_or_the_write_version_costs_no_event() {
    assert_eq!(survives(|bytes, _| flip_in(bytes, b"time INTEGER")), []);
    assert_eq!(survives(|bytes, _| bytes[18] ^= 4), []);
}

#[test]
fn a_file_that_is_cut_short_or_unrecognisable_is_healed() {
    survives(|bytes, _| bytes.truncate(bytes.len() - 5_000));
    survives(|bytes, _| bytes[0] ^= 1);
    assert_eq!(survives(|bytes, _| bytes.clear()), [(1, 38)]);
}

/// Returns two logs with the same numbers and different chains.
fn own_and_foreign() -> [Log; 2] {
    [1_000, 1_001].map(|step| Log::new(NEAR_BOUNDARY, 2).mixed(40, step))
}

#[tokio::test]
async fn only_the_segment_of_another_chain_is_set_aside() {
    let [log, foreign] = own_and_foreign();
    for [wrong, right] in [SEGMENTS, [SEGMENTS[1], SEGMENTS[0]]] {
        let (peer, planted) = (Node::new(&log, &log.events), Node::new(&foreign, &foreign.events).read(wrong));
        let node = Node::with_files(&log, &[(wrong, planted.clone()), (right, peer.read(right))]);
        let verified = Store::verify(&node.path(""), &mut Verifier::default());
        assert!(matches!(verified, Err(ArchiveError::BrokenChain(99_999))), "{verified:?}");
        let mut upkeep = node.upkeep(KEEP_ALL);
        for _ in SEGMENTS {
            upkeep.round().await.unwrap();
        }
        assert!(!node.path(right).with_extension("damaged").exists(), "{right} was intact");
        assert!(node.read(&wrong.replace("sqlite", "damaged")) == planted);
        node.connect(peer);
        upkeep.round().await.unwrap();
        node.assert_stores(&log.events);
    }
}

#[test]
fn applied_events_replace_those_of_another_chain() {
    let [log, foreign] = own_and_foreign();
    let node = Node::new(&log, &foreign.events);
    node.archive.store().append(&log.events[10..30]).unwrap();
    node.assert_stores(&log.events[10..30]);
}

#[tokio::test]
async fn no_event_is_stored_from_a_peer_with_another_chain() {
    let [log, foreign] = own_and_foreign();
    let node = Node::new(&log, &log.events[30..]);
    node.connect(Node::new(&foreign, &foreign.events));
    let error = node.upkeep(KEEP_ALL).round().await.unwrap_err().to_string();
    assert!(error.contains("node 1") && error.contains("hash chain"), "{error}");
    node.assert_stores(&log.events[30..]);
}
