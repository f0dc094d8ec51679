//! Tests the secondary checks of the user, revocation, quota and single-session workloads. The histories either break a
//! rule, or exercise too little to be valid.

use flotilla_jepsen::check::Findings;
use flotilla_jepsen::check::judge::check_history;
use flotilla_jepsen::content::{GrowthProgress, content, recognise};
use flotilla_jepsen::history::{Record, Recorder};
use serde_json::{Value, json};

use super::rules;

struct History {
    _folder: tempfile::TempDir,
    recorder: Recorder,
}

fn history() -> History {
    let folder = tempfile::tempdir().unwrap();
    let recorder = Recorder::create(&folder.path().join("h")).unwrap();
    History { _folder: folder, recorder }
}

impl History {
    fn ok(&self, process: u64, f: &str, asked: Value, answer: Value) {
        self.recorder.invoke(process, f, asked).ok(answer);
    }
    fn recovered(&self) {
        self.ok(999, "nemesis.recover", json!(null), json!({}));
    }
    fn of(&self, checker: &str) -> Findings {
        of(&self.recorder.records(), checker)
    }
}

fn of(records: &[Record], checker: &str) -> Findings {
    let all = check_history(records, Default::default()).unwrap();
    all.into_iter().find(|one| one.checker.starts_with(checker)).unwrap()
}

fn lacks(findings: &Findings, what: &str) -> bool {
    findings.unknown.iter().any(|text| text.contains("vacuous") && text.contains(what))
}

#[test]
fn a_scan_counts_once_it_is_committed_while_a_session_is_served() {
    const SCANS: &str = "scans committed of accounts in use";
    let with = |committed: bool, served: bool| {
        let history = history();
        let asked = json!({"user": "u", "path": "/n", "node": 1, "session": 5});
        history.ok(5, "W4.read", asked.clone(), json!({"saw": "absent"}));
        let from_ns = history.recorder.now_ns();
        history.ok(6, "W4.scan", json!({"user": "u", "node": 1}), json!({"index": 7}));
        if committed {
            let to_ns = history.recorder.now_ns();
            history.recorder.observe("W4.scanned", json!({"user": "u", "from_ns": from_ns, "to_ns": to_ns}));
        }
        if served {
            history.ok(5, "W4.read", asked, json!({"saw": "absent"}));
        }
        history.recovered();
        lacks(&history.of("W4 quota"), SCANS)
    };
    assert!(with(false, true), "that it was accepted says nothing");
    assert!(with(true, false), "the account may have been idle");
    assert!(!with(true, true));
}

#[test]
fn names_must_be_changed_where_they_lie_through_two_nodes_at_once() {
    let with = |nodes: [u64; 2]| {
        let history = history();
        let change = |process: u64, how: &str, node: u64| {
            let asked = json!({"user": "u", "path": "/s", "how": how, "node": node, "session": process});
            history.recorder.invoke(process, "W4.shared", asked)
        };
        let first = change(1, "append", nodes[0]);
        change(2, "resize", nodes[1]).ok(json!(null));
        first.ok(json!(null));
        history.recovered();
        history.of("W4 quota")
    };
    assert!(!lacks(&with([1, 2]), "through two nodes") && lacks(&with([1, 1]), "through two nodes"));
    assert!(!lacks(&with([1, 2]), "shared names: append") && lacks(&with([1, 2]), "shared names: rename-over"));
}

/// A user with a quota of five files is refused an upload. That is a violation if one file is stored, but not if four
/// are, because the test harness's own upload may be the fifth.
#[test]
fn a_refusal_for_want_of_files_is_judged() {
    let with = |stored: u64| {
        let history = history();
        history.recorder.observe("W4.quota", json!({"user": "u", "bytes": 0, "files": 5}));
        let asked =
            |path: u64| json!({"user": "u", "path": format!("/n{path}"), "content": path, "size": 100, "node": 1});
        (0..stored).for_each(|path| history.ok(1, "W4.put", asked(path), json!(null)));
        history.recorder.invoke(1, "W4.put", asked(stored)).fail("Failure: quota: 5 of 5 files");
        rules(&history.of("W4 quota"))
    };
    assert_eq!(with(1), ["Q-refuse"]);
    assert!(with(4).is_empty(), "the look for the staging folder may hold the fifth");
}

#[test]
fn contents_of_a_few_bytes_are_explained_by_any_upload_that_may_be_the_last() {
    let with = |size: usize, seen: &[u8]| {
        let history = history();
        let put = |id: u64, size: usize| {
            history.ok(1, "W5.put", json!({"path": "/n", "content": id, "size": size}), json!(null));
        };
        put(10, 1);
        put(11, size);
        history.ok(1, "W5.read", json!({"path": "/n"}), json!({"saw": recognise(Some(seen))}));
        rules(&history.of("W5"))
    };
    assert!(with(0, &[]).is_empty() && with(1, &[0]).is_empty());
    assert_eq!(with(0, &[0]), ["F-stale"], "the empty one was acknowledged later");
    assert_eq!(with(0, &[0, 0]), ["F-whole"], "nobody wrote two bytes");
}

#[test]
fn what_was_synced_of_a_file_that_grows_is_there() {
    let with = |seen: Option<&[u8]>| {
        let history = history();
        let asked = |how: &str, upto: u64| json!({"path": "/g", "content": 9, "size": 100, "how": how, "upto": upto});
        history.ok(1, "W5.sync", asked("fsync", 60), json!(null));
        history.recorder.invoke(1, "W5.sync", asked("close", 80)).info("lost");
        history.ok(2, "W5.look", asked("", 0), json!(GrowthProgress::of(seen, 9, 100)));
        rules(&history.of("W5"))
    };
    let whole = content(9, 100);
    assert!(with(Some(&whole[..60])).is_empty() && with(Some(&whole)).is_empty());
    assert_eq!(with(Some(&whole[..59])), ["F-synced"]);
    assert_eq!(with(None), ["F-synced"]);
    assert_eq!(with(Some(&[&whole[..50], &[0; 30]].concat())), ["F-synced"], "other bytes than were written");
    assert_eq!(with(Some(&[&whole[..], &[0]].concat())), ["F-synced"], "longer than it ever was");
}

#[test]
fn w1_without_one_of_its_ways_in_is_vacuous() {
    let history = history();
    let get = |over: &str| json!({"do": "get", "user": "u", "node": 1, "over": over});
    history.ok(1, "W1.get", get("rest"), json!({"told": "absent", "index": 3}));
    let login = json!({"do": "login", "user": "u", "value": 1, "node": 0});
    history.ok(1, "W1.login", login, json!({"told": "denied"}));
    let lacking = |what: &str| lacks(&history.of("W1"), what);
    assert!(lacking("over gRPC") && !lacking("over REST") && !lacking("balancer"));
    history.ok(1, "W1.get", get("grpc"), json!({"told": "absent", "index": 3}));
    assert!(!lacking("over gRPC"));
}

#[test]
fn a_reader_that_a_fault_touched_is_not_judged() {
    let with = |fault: bool| {
        let history = history();
        let from_ns = history.recorder.now_ns();
        if fault {
            history.ok(8, "nemesis.kill", json!(null), json!({}));
        }
        let asked = json!({"user": "u", "how": "disable", "only": null, "keeps": 0, "bars": true});
        history.ok(1, "W3.revoke", asked, json!({"unconfirmed": []}));
        let came = json!({
            "user": "u", "session": 4, "node": 2, "from_ns": from_ns, "direct": true, "stalled": true,
            "at_reply": 100, "later": 101,
        });
        history.recorder.observe("W3.received", came);
        rules(&history.of("W3"))
    };
    assert_eq!(with(false), ["R-bytes"]);
    assert!(with(true).is_empty(), "what a killed process had sent, its kernel hands on");
}
