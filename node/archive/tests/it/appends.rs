//! Tests how events reach the archive's files, and pins the files' format.

use std::path::Path;

use flotilla_archive::*;
use flotilla_cluster::EventArchive;

use crate::log::*;
use crate::node::*;

#[test]
fn repeated_and_unordered_appends_store_each_event_once() {
    let log = Log::new(NEAR_BOUNDARY, 2).mixed(40, 1_000);
    let (node, mut stored) = (Node::new(&log, &[]), std::collections::BTreeSet::new());
    for range in [30..35, 18..22, 18..22, 0..5, 22..30, 19..20, 3..40, 0..40] {
        node.archive.store().append(&log.events[range.clone()]).unwrap();
        stored.extend(range);
        node.assert_stores(&Vec::from_iter(stored.iter().map(|at| log.events[*at].clone())));
    }
    Node::with_files(&log, &SEGMENTS.map(|file| (file, node.read(file)))).assert_stores(&log.events);
}

#[tokio::test]
async fn events_stay_queued_while_the_folder_cannot_be_written() {
    let log = Log::new(1, 10).mixed(10, 1_000);
    let node = Node::new(&log, &[]);
    let folder = node.path("any").parent().unwrap().to_owned();
    std::fs::remove_dir(&folder).unwrap();
    std::fs::write(&folder, "not a folder").unwrap();
    node.archive.append_window(&log.state);
    assert!(!node.archive.sync().await && node.archive.problem().is_some());
    std::fs::remove_file(&folder).unwrap();
    assert!(node.archive.sync().await && node.archive.problem().is_none());
    node.assert_stores(&log.events);
}

#[test]
fn a_write_that_a_kill_interrupted_is_rolled_back() {
    let log = Log::new(1, 2).mixed(40, 1_000);
    let killed = Node::new(&log, &log.events[..30]);
    let (before, writer) = (killed.read(SEGMENTS[0]), rusqlite::Connection::open(killed.path(SEGMENTS[0])).unwrap());
    writer.execute_batch("BEGIN; DELETE FROM runs; UPDATE events SET proof = zeroblob(500)").unwrap();
    writer.cache_flush().unwrap();
    assert!(killed.read(SEGMENTS[0]) != before);

    let journal = format!("{}-journal", SEGMENTS[0]);
    let node = Node::with_files(&log, &[SEGMENTS[0], &journal].map(|file| (file, killed.read(file))));
    node.assert_stores(&log.events[..30]);
    node.archive.store().append(&log.events[25..]).unwrap();
    node.assert_stores(&log.events);
}

/// A change of the tables, the terms or the totals fails here. `FLOTILLA_WRITE_GOLDEN=1` rewrites the file.
#[tokio::test]
async fn a_segment_of_the_first_version_is_verified_searched_and_extended() {
    let log = Log::new(1, 2).mixed(40, DAY_MS / 8);
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/segment_v1.sqlite");
    if std::env::var_os("FLOTILLA_WRITE_GOLDEN").is_some() {
        std::fs::write(&golden, Node::new(&log, &log.events[..30]).read(SEGMENTS[0])).unwrap();
    }
    let node = Node::with_files(&log, &[(SEGMENTS[0], std::fs::read(golden).unwrap())]);
    node.assert_stores(&log.events[..30]);
    node.archive.store().append(&log.events[30..]).unwrap();
    assert_eq!(node.find(EventFilter::default()).await.events, log.events);
}
