//! Tests the checks of upload events and archives.

use flotilla_jepsen::check::archive::{UNANSWERED, UPLOADS, VERIFIED};
use flotilla_jepsen::check::judge::check_history;
use flotilla_jepsen::history::Recorder;
use serde_json::{Value, json};

fn violations(record: impl FnOnce(&Recorder)) -> Vec<&'static str> {
    let file = tempfile::NamedTempFile::new().unwrap();
    let recorder = Recorder::create(file.path()).unwrap();
    record(&recorder);
    let all = check_history(&recorder.records(), Default::default()).unwrap();
    all.iter().filter(|one| ["archives", "faults"].contains(&one.checker.as_str())).flat_map(super::rules).collect()
}

#[test]
fn an_acknowledged_upload_needs_one_event_and_no_upload_has_two() {
    let with = |sizes: &[u64], shared: usize| {
        violations(|recorder| {
            let put = |size: u64| json!({"user": "u", "path": "/n", "size": size, "content": size});
            recorder.invoke(1, "W5.put", put(1)).ok(Value::Null);
            recorder.invoke(2, "W5.put", put(2)).info("no answer");
            recorder.observe(UNANSWERED, put(3));
            recorder.invoke(3, "W4.put", put(3)).ok(json!({"resumed_at": 2}));
            recorder.invoke(4, "W4.shared", json!({"user": "u", "path": "/s", "how": "append"})).ok(Value::Null);
            let events = sizes.iter().map(|size| json!(["u", "/n", size]));
            recorder.observe(UPLOADS, events.chain(vec![json!(["u", "/s", 9]); shared]).collect());
        })
    };
    assert!(with(&[1, 3], 1).is_empty());
    assert!(with(&[1, 2, 3, 3], 1).is_empty());
    assert_eq!(with(&[2, 3], 0), ["H-lost"; 2]);
    assert_eq!(with(&[1, 1, 2, 2, 3, 3, 3], 2), ["H-double"; 4]);
}

#[test]
fn a_resume_that_finds_the_whole_file_needs_no_event() {
    let found = violations(|recorder| {
        let put = json!({"user": "u", "path": "/n", "size": 3, "content": 3});
        recorder.observe(UNANSWERED, put.clone());
        recorder.invoke(1, "W4.put", put).ok(json!({"resumed_at": 3}));
        recorder.observe(UPLOADS, json!([]));
    });
    assert!(found.is_empty(), "{found:?}");
}

#[test]
fn an_archive_must_reach_from_the_first_event_to_the_head_without_a_gap() {
    let with = |found: Value| {
        violations(|recorder| {
            recorder.observe(UPLOADS, json!([]));
            recorder.observe(VERIFIED, json!({"node": 1, "through": 9, "found": found}));
        })
    };
    let range = |first: u64, last: u64, events: u64| json!({"first": first, "last": last, "events": events});
    assert!(with(range(1, 9, 9)).is_empty());
    for bad in [range(2, 9, 8), range(1, 8, 8), range(1, 10, 9), json!("event 9 does not fit the hash chain")] {
        assert_eq!(with(bad), ["H-archive"]);
    }
}

#[test]
fn a_node_may_refuse_a_damaged_log_but_not_a_damaged_archive() {
    let with = |file: &str| {
        let answer = json!({"flipped": [file], "refused": true, "code": 1, "said": "damaged"});
        violations(|recorder| _ = recorder.invoke(1, "nemesis.flipped-bits", Value::Null).ok(answer))
    };
    assert!(with("raft/db at 1 of 2").is_empty());
    assert_eq!(with("history/events at 1 of 2"), ["H-survives"]);
}
