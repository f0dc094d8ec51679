//! Tests following one file through the history. In a story, `+` marks the lines that belong to the file.

use flotilla_archive::*;
use flotilla_model::FileStatus;

use crate::log::*;
use crate::node::Node;

fn file(user: &str, path: &str) -> EventFilter {
    EventFilter { username: user.into(), path: path.into(), ..Default::default() }
}

async fn life(log: &Log, filter: EventFilter) -> Vec<u64> {
    let node = Node::new(log, &log.events);
    let life = node.history.file_life(&node.state(), filter).await;
    assert!(life.missing.is_empty() && !life.is_cut);
    numbers(&life.events)
}

/// Asserts that each filter finds the story's marked lines.
async fn assert_life(filters: &[EventFilter], story: &[&str]) {
    let (mut log, mut expected) = (Log::new(1, 1), Vec::new());
    log.create("ann", 0);
    for line in story {
        let number = log.record(report(&line[2..]));
        expected.extend(line.starts_with('+').then_some(number));
    }
    for filter in filters {
        assert_eq!(life(&log, filter.clone()).await, expected, "{filter:?}");
    }
}

#[tokio::test]
async fn a_file_is_followed_over_renames_and_nested_homes_from_each_of_its_names() {
    let story = [
        "- ann mkdir /in",
        "+ ann upload /in/a.part",
        "- cy upload /in/a.part",
        "+ ann rename /in/a.part /in/a",
        "- ann upload /in/ab",
        "- ann rename /i /o",
        "+ bob download /ann/in/a",
        "+ bob rename /ann/in /done",
        "+ bob delete /done/a",
        "- bob delete /done/ab",
    ];
    assert_life(&[file("ann", "/in/a.part"), file("ann", "/in/a"), file("bob", "/done/a")], &story).await;
}

#[tokio::test]
async fn a_rename_over_a_file_ends_its_life() {
    let story =
        ["+ ann upload /old", "+ ann rename /old /a", "- ann upload /new", "+ ann rename /new /a", "- ann download /a"];
    assert_life(&[file("ann", "/old")], &story).await;
}

#[tokio::test]
async fn a_folder_s_rename_counts_only_for_the_files_in_it() {
    assert_life(&[file("ann", "/in/a")], &["- ann upload /in/b", "- ann rename /in /old"]).await;
    assert_life(&[file("ann", "/in/a")], &["+ ann upload /in/a", "+ ann delete /in/a", "- ann rename /in /old"]).await;
}

#[tokio::test]
async fn a_tenant_sees_only_the_events_of_its_users() {
    let of_east = |user, path| [EventFilter { role: "east".into(), ..file(user, path) }];
    assert_life(&of_east("ann", "/a"), &["+ ann upload /a", "- bob download /ann/a", "+ ann delete /a"]).await;
    assert_life(&of_east("bob", "/ann/a"), &["- ann upload /a", "- bob download /ann/a"]).await;
}

#[tokio::test]
async fn a_download_that_outlasts_its_file_does_not_count_for_the_next_of_that_name() {
    let (mut log, mut late) = (Log::new(1, 1), report("bob download /ann/a"));
    late.event.elapsed_ms = log.step * 3 / 2;
    let first = [report("ann upload /a"), report("ann delete /a"), late].map(|report| log.record(report));
    let until_time = log.wall + 1;
    let second = ["ann upload /a", "ann download /a"].map(|line| log.record(report(line)));
    assert_eq!(life(&log, EventFilter { until_time, ..file("ann", "/a") }).await, first);
    assert_eq!(life(&log, file("ann", "/a")).await, second);
}

#[tokio::test]
async fn many_later_refusals_do_not_hide_a_file() {
    let mut log = Log::new(1, 1);
    let expected = ["ann upload /a", "ann delete /a"].map(|line| log.record(report(line)));
    (0..101).for_each(|_| _ = log.record(refusal("ann upload /a", FileStatus::Failed)));
    assert_eq!(life(&log, file("ann", "/a")).await, expected);
}

#[tokio::test]
async fn a_life_that_is_cut_still_has_its_upload() {
    let mut log = Log::new(1, 2_000);
    let upload = log.record(report("ann upload /a"));
    (0..1_300).for_each(|_| _ = log.record(report("ann download /a")));
    let node = Node::new(&log, &[]);
    let life = node.history.file_life(&node.state(), file("ann", "/a")).await;
    assert_eq!((life.is_cut, life.events[0].number), (true, upload));
}
