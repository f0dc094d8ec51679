//! Tests of the commands that read the history.

use flotilla_archive::{Archive, FOLDER};
use flotilla_cluster::{Cluster, EventArchive};
use flotilla_model::command::{FileReport, FilesCommand, MAX_BATCH, Note};
use flotilla_model::event::Detail;
use flotilla_model::{BatchId, Epoch, FileEvent, FileStatus, FileVerb, NodeId, Root, SessionId, Username, WallTime};
use serde_json::json;

use super::*;
use crate::events;

impl Node {
    /// Runs `flotilla events`, and returns what it streamed beside its result.
    async fn streamed(&self, words: &str) -> (String, Result<Output, failure::CliError>) {
        let socket = format!("unix:{}", self.folder.path().join("admin.sock").display());
        let words = ["flotilla", "--endpoint", &socket, "events"].into_iter().chain(words.split_whitespace());
        let line = Line::try_parse_from(words).unwrap();
        let AdminCommand::Events(arguments) = line.command else { unreachable!("the line names events") };
        let mut out = Vec::new();
        let result = events::run(arguments, &line.globals, &mut out).await;
        (String::from_utf8(out).unwrap(), result)
    }

    async fn events(&self, words: &str) -> Output {
        self.streamed(words).await.1.expect(words)
    }

    async fn events_error(&self, words: &str) -> String {
        self.streamed(words).await.1.expect_err(words).to_string()
    }

    fn record(&self, reports: Vec<FileReport>) {
        let batch = BatchId { node: NodeId(1), epoch: Epoch(3), sequence: self.cluster.state().applied_index() };
        self.cluster.apply(Command::Files(FilesCommand::Record { batch, reports })).reply.unwrap();
    }

    /// Starts a node on which one user has delivered a file, and another has fetched it and was refused an upload.
    async fn with_files() -> Node {
        let node = Node::start().await;
        let mut refused = report("office", FileVerb::Upload, "/b.txt", "");
        (refused.event.status, refused.event.address) = (FileStatus::Failed, "192.0.2.9".into());
        refused.details = vec![Detail::Refused, Detail::reason("no right\u{1b}[2J")];
        node.record(vec![
            report("partner", FileVerb::Upload, "/a.part", ""),
            report("partner", FileVerb::Rename, "/a.part", "/a.csv"),
            report("office", FileVerb::Download, "/a.csv", ""),
            refused,
        ]);
        node
    }
}

fn report(user: &str, verb: FileVerb, path: &str, target: &str) -> FileReport {
    let event = FileEvent {
        verb,
        status: FileStatus::Ok,
        session: SessionId { node: NodeId(1), epoch: Epoch(3), number: 1 },
        username: Username::parse(user).unwrap(),
        role: None,
        address: "192.0.2.1".into(),
        protocol: "SFTP".into(),
        home: Root::new(StorageName::parse("files").unwrap(), "shared").unwrap(),
        path: path.into(),
        target: target.into(),
        command: String::new(),
        size: 77,
        elapsed_ms: 0,
        at_ms: 1,
        mounts: Vec::new(),
    };
    FileReport { event, details: Vec::new(), owes_action: false }
}

fn kinds(output: &Output) -> String {
    Vec::from_iter(value(output).as_array().unwrap().iter().map(|row| row["kind"].as_str().unwrap())).join(" ")
}

fn numbers(rows: &Value) -> Vec<u64> {
    rows.as_array().unwrap().iter().map(|row| row["number"].as_u64().unwrap()).collect()
}

#[tokio::test]
async fn searches_select_and_order_events_and_the_table_has_the_answer() {
    let node = Node::with_files().await;
    for (words, expected) in [
        ("--user partner", "upload rename"),
        ("--user partner --newest-first --from yesterday", "rename upload"),
        ("--user partner --until 2h", ""),
        ("--name *.csv", "download rename"),
        ("--name a.csv --kind upload", "rename"),
        ("--kind upload --kind download --status ok", "download upload"),
        ("--address 192.0.2.9", "upload_refused"),
        ("--limit 2", "upload_refused download"),
        ("file office /a.csv", "upload rename download"),
    ] {
        assert_eq!(kinds(&node.events(words).await), expected, "{words}");
    }
    assert!(node.events("--user partner --limit 1").await.notes[0].contains("oldest 1"));
    let table = node.events("").await.data.text(Format::Table);
    assert!(
        ["size: 77", "target: /a.csv", "reason: no right\u{fffd}"].iter().all(|part| table.contains(part)),
        "{table}"
    );
    let (line, _) = node.streamed("--follow --since 0 --kind rename --limit 1").await;
    assert!(line.lines().count() == 1 && line.contains("target: /a.csv"), "{line}");

    let totals = value(&node.events("totals --user office --from 7d").await);
    let expected = json!([{
        "day": totals[0]["day"], "username": "office", "logins": 0, "uploads": 0, "bytes_uploaded": 0,
        "downloads": 1, "bytes_downloaded": 77, "failures": 1,
    }]);
    assert_eq!(totals, expected);
    assert!(node.events_error("--user office export").await.contains("after the subcommand"));
}

#[tokio::test]
async fn a_long_result_is_streamed_and_what_no_node_has_is_named() {
    let node = Node::with_files().await;
    while node.cluster.state().events_compacted_through() < 20 {
        node.record(vec![report("bulk", FileVerb::Mkdir, "/d", ""); MAX_BATCH]);
    }
    let state = node.cluster.state();
    let (last, lost) = (state.last_event_number(), state.events_compacted_through());
    let (text, _) = node.streamed("--limit 1100 -o json").await;
    assert_eq!(numbers(&serde_json::from_str(&text).unwrap()), Vec::from_iter((last - 1099..=last).rev()));
    assert_eq!(numbers(&value(&node.events("").await)), Vec::from_iter(last - 99..=last));

    let gap = format!("events 1 to {lost}");
    for words in ["--user partner", "totals --user partner", "export --user partner", "file partner /a.csv"] {
        assert!(node.events_error(words).await.contains(&gap), "{words}");
    }
    assert!(node.events("--user bulk --limit 1").await.notes.concat().contains(&gap));
    assert_eq!(node.code(&["events", "--since", "1"]).await, failure::USAGE);
    let known = state.events_after(lost).unwrap().next().unwrap().wall.0 + 1;
    assert!(node.events(&format!("--user partner --from {known}")).await.notes.is_empty());

    let file = node.folder.path().join("backup").display().to_string();
    let saved = node.run(&["backup", "save", &file, "--with-history"]).await.unwrap();
    assert_eq!(value(&saved)["history"], json!({"events": last - lost, "gaps": [{"first": 1, "last": lost}]}));
    assert!(saved.notes[0].contains(&gap));
}

#[tokio::test]
async fn every_search_that_touches_a_lost_period_names_it() {
    const LOST: &str = "lost in a restore or recovery";
    let node = Node::with_files().await;
    let since = WallTime(flotilla_api::human::date::parse_from("3h").unwrap());
    node.cluster.apply(Command::Note(Note::Recovered { since })).reply.unwrap();
    let period = *node.cluster.state().lost_periods().next().unwrap();
    node.record(vec![report("partner", FileVerb::Download, "/a.csv", "")]);

    for words in ["--name gone.csv", "--user nobody --from 2h", "totals --user nobody", "file partner /gone.csv"] {
        assert!(node.events_error(words).await.contains(LOST), "{words}");
    }
    for words in ["", "--user partner", "totals", "export", "file partner /a.csv"] {
        assert_eq!(node.events(words).await.notes.concat().matches(LOST).count(), 1, "{words}");
    }
    let (later, resumed) = (format!("--from {}", period.until.0 + 1), format!("--since {}", period.next_event));
    for words in ["--until 4h", "--limit 1", &later, &resumed] {
        assert!(!node.events(words).await.notes.concat().contains(LOST), "{words}");
    }
    let past = node.run(&["user", "show", "partner", "--at", "2h"]).await.expect_err("it is not known");
    assert!(past.to_string().contains("restore or recovery"), "{past}");

    let (export, _) = node.streamed("export").await;
    let mut lines = export.lines().skip_while(|line| !line.contains("events_missing"));
    assert!(lines.nth(1).unwrap().contains("cluster_recovered"), "{export}");
    for export in [export, node.streamed("export --user partner").await.0] {
        let checked = node.events(&format!("verify {} --compare", node.file("export", &export))).await;
        assert!(checked.notes.concat().contains(LOST), "{:?}", checked.notes);
    }
}

#[tokio::test]
async fn verify_accepts_an_export_and_an_archive_and_notices_tampering() {
    let node = Node::with_files().await;
    let data = node.folder.path().display();
    assert!(node.events_error(&format!("verify {data}")).await.contains("no events"));
    let archive = Archive::start(&node.folder.path().join(FOLDER)).unwrap();
    node.cluster.set_archive(Arc::clone(&archive) as _);
    assert!(archive.sync().await);
    let (export, _) = node.streamed("export").await;
    let (filtered, _) = node.streamed("export --kind upload").await;
    let (csv, _) = node.streamed("export --format csv --user office").await;
    assert!(!csv.starts_with('{') && csv.contains("/b.txt") && !csv.contains("/a.part"), "{csv}");
    std::fs::remove_file(node.folder.path().join("admin.sock")).unwrap();

    let state = node.cluster.state();
    let (last, hash) = (state.last_event_number(), hex::encode(state.last_event_hash()));
    let (file, head) = (node.file("export", &export), format!("{last}:{hash}"));
    for words in [format!("verify {file} --head {head}"), format!("verify {data}"), format!("verify {data}/history")] {
        let checked = node.events(&words).await;
        let mut summary = value(&checked);
        summary.as_object_mut().unwrap().retain(|name, _| !["searched", "filter", "digest"].contains(&name.as_str()));
        assert_eq!(summary, json!({"first": 1, "last": last, "events": last, "head": head, "gaps": []}));
        assert!(checked.notes[0].contains("no key"));
    }
    for (number, why) in [(last + 1, "not in this data"), (last - 1, "does not fit")] {
        assert!(node.events_error(&format!("verify {file} --head {number}:{hash}")).await.contains(why), "{why}");
    }
    let without = |word: &str| String::from_iter(export.split_inclusive('\n').filter(|line| !line.contains(word)));
    let old_end = json!({"kind": "export_end", "events": 2, "last": last}).to_string();
    let old = filtered.replace(filtered.lines().last().unwrap(), &old_end);
    for tampered in [export.replace("/b.txt", "/c.txt"), without("\"rename\""), without("export_end"), old] {
        node.events_error(&format!("verify {}", node.file("export", &tampered))).await;
    }
    let allowed = value(&node.events(&format!("verify {file} --allow-gaps")).await);
    assert_eq!(allowed["gaps"], json!([{"first": last - 2, "last": last - 1}]));
}

/// Builds an export from lines and the last line of another, as a forger would who knows the format.
fn forged(lines: &[&str], end: &Value) -> String {
    use sha2::{Digest, Sha256};
    let (text, mut end) = (String::from_iter(lines.iter().map(|line| format!("{line}\n"))), end.clone());
    let scope: flotilla_api::service::activity::events::ExportScope = serde_json::from_value(end.clone()).unwrap();
    end["digest"] = hex::encode(Sha256::digest(text.clone() + &serde_json::to_string(&scope).unwrap())).into();
    end["events"] = lines.len().into();
    format!("{text}{end}\n")
}

#[tokio::test]
async fn verify_vouches_for_one_partners_export() {
    let node = Node::with_files().await;
    node.record(["/x", "/y"].map(|path| report("partner", FileVerb::Upload, path, "")).into());
    let (export, _) = node.streamed("export --user partner --until 2999-01-01").await;
    let (other, _) = node.streamed("export --user office").await;
    let verify = async |text: &str, words: &str| {
        node.streamed(&format!("verify {} {words}", node.file("export", text))).await.1.map(|output| value(&output))
    };
    let summary = verify(&export, "").await.unwrap();
    let last = node.cluster.state().last_event_number();
    assert_eq!(
        (&summary["filter"]["username"], &summary["searched"]),
        (&json!("partner"), &json!({"first": 1, "last": last}))
    );
    let digest = format!("--digest {}", summary["digest"].as_str().unwrap());
    verify(&export, &format!("--compare {digest}")).await.unwrap();
    assert!(verify(&export, &format!("--head {}", summary["head"].as_str().unwrap())).await.is_err());

    let [a, b, c, d, end] = Vec::from_iter(export.lines())[..] else { panic!("{export}") };
    let end: Value = serde_json::from_str(end).unwrap();
    let (foreign, unproven) = (other.lines().next().unwrap(), c.replace("proof", "other").replace("/x", "/z"));
    for lines in [&[b, c, d][..], &[a, b, d], &[a, b, c], &[a, b, foreign, c, d], &[a, b, &unproven, d]] {
        let mut counted = end.clone();
        counted["events"] = lines.len().into();
        let error = verify(&format!("{}\n{counted}", lines.join("\n")), "--allow-gaps").await.unwrap_err();
        assert!(error.to_string().contains("digest"), "{error}");
        verify(&forged(lines, &end), "--allow-gaps").await.expect("the digest has no key");
        for witness in ["--compare", &digest] {
            assert!(verify(&forged(lines, &end), &format!("{witness} --allow-gaps")).await.is_err(), "{witness}");
        }
    }
    let mut shortened = end.clone();
    shortened["last"] = (last - 1).into();
    let error = verify(&forged(&[a, b, c], &shortened), "--compare").await.unwrap_err();
    assert!(error.to_string().contains(&format!("ends before event {last}")), "{error}");

    for words in ["--user nobody", "--changes", "--since 2"] {
        verify(&node.streamed(&format!("export {words}")).await.0, "--compare").await.expect(words);
    }
    let (whole, _) = node.streamed("export").await;
    let lines = Vec::from_iter(whole.lines());
    let (end, events) = lines.split_last().unwrap();
    let error = verify(&forged(&events[1..], &serde_json::from_str(end).unwrap()), "").await.unwrap_err();
    assert!(error.to_string().contains("lacks some"), "{error}");
}

#[tokio::test]
async fn a_removed_user_has_a_history_and_a_past() {
    let node = Node::with_files().await;
    let (key, password) = (node.file("key.pub", KEY), node.file("password", "correct horse"));
    let [before, after] = ["first", "second"].map(|end| "é".repeat(100) + end);
    node.run(&["user", "add", "partner", "--password-file", &password, "--description", &before]).await.unwrap();
    let at = value(&node.events("--kind user_created").await)[0]["timestamp"].as_u64().unwrap() + 1;
    while flotilla_api::human::date::parse_from("now").unwrap() < at {
        tokio::task::yield_now().await;
    }
    node.run(&["user", "update", "partner", "--disable", "--key-file", &key, "--description", &after]).await.unwrap();
    node.run(&["user", "remove", "partner"]).await.unwrap();

    let history = node.run(&["user", "history", "partner"]).await.unwrap();
    assert_eq!(kinds(&history), "user_deleted user_updated user_created");
    let table = history.data.text(Format::Table);
    assert!(table.contains("keys_added: SHA256:") && table.contains("ésecond") && !table.contains(&after), "{table}");
    assert!(history.data.text(Format::Json).contains(&after));
    assert!(kinds(&node.run(&["user", "history", "partner", "--all"]).await.unwrap()).ends_with("rename upload"));

    let past = value(&node.run(&["user", "show", "partner", "--at", &at.to_string()]).await.unwrap());
    assert_eq!((&past["description"], &past["status"]), (&json!(before), &json!(1)));
    assert_eq!(node.code(&["user", "show", "partner", "--at", "2h"]).await, failure::NOT_FOUND);
}

#[tokio::test]
async fn a_stale_search_for_a_file_says_that_it_is_no_proof() {
    let node = Node::with_files().await;
    for words in ["--name absent.csv", "file partner /absent.csv"] {
        assert!(node.events(words).await.notes.is_empty(), "{words}");
        assert!(node.events(&format!("{words} --stale")).await.notes.concat().contains("may be missing"), "{words}");
    }
}
