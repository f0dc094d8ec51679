//! Tests that old events are removed, and stay removed although a peer has them.

use std::time::Duration;

use flotilla_archive::*;

use crate::log::*;
use crate::node::*;

/// Returns the upkeep of a node that has run for long enough to trust its clock.
async fn settled_upkeep(node: &Node, retention: Retention) -> Upkeep {
    let upkeep = node.upkeep(retention);
    tokio::time::pause();
    tokio::time::advance(Duration::from_mins(11)).await;
    tokio::time::resume();
    upkeep
}

#[tokio::test]
async fn a_node_that_has_just_started_removes_nothing_by_age() {
    let log = Log::new(NEAR_BOUNDARY, 2).mixed(40, DAY_MS);
    let node = Node::new(&log, &log.events);
    node.upkeep(Retention { days: 10, ..KEEP_ALL }).round().await.unwrap();
    node.assert_stores(&log.events);
}

#[tokio::test]
async fn an_archive_settles_at_what_its_retention_allows() {
    let (by_age, by_size) = (Retention { days: 10, ..KEEP_ALL }, Retention { bytes: 1, ..KEEP_ALL });
    for (retention, window, stored, kept_from) in [
        (by_age, 2, 40, 29),
        (by_size, 2, 40, 20),
        // The window's events are always kept.
        (by_age, 25, 40, 15),
        (by_size, 25, 40, 0),
        // A new node fetches only what it would keep.
        (by_age, 2, 0, 29),
        (KEEP_ALL, 2, 0, 0),
    ] {
        let log = Log::new(NEAR_BOUNDARY, window).mixed(40, DAY_MS);
        let node = Node::new(&log, &log.events[..stored]);
        node.connect(Node::new(&log, &log.events));
        let mut upkeep = settled_upkeep(&node, retention).await;
        upkeep.round().await.unwrap();
        node.assert_stores(&log.events[kept_from..]);
        assert_eq!(node.history.compacted_through(&log.state), log.events[kept_from].number - 1);

        let modified = || SEGMENTS.map(|file| node.path(file).metadata().and_then(|found| found.modified()).ok());
        let settled = modified();
        upkeep.round().await.unwrap();
        assert_eq!(modified(), settled, "{retention:?}, a window of {window}");
    }
}

#[tokio::test]
async fn a_window_of_expired_events_does_not_cause_a_rebuild_for_each_new_event() {
    let mut log = Log::new(1, 20).mixed(40, DAY_MS);
    let node = Node::new(&log, &log.events);
    let mut upkeep = settled_upkeep(&node, Retention { days: 5, ..KEEP_ALL }).await;
    upkeep.round().await.unwrap();
    log.step = 1_000;
    log.record(report("ann upload /next"));
    node.follow(&log);
    upkeep.round().await.unwrap();
    node.assert_stores(&log.events[20..]);
}
