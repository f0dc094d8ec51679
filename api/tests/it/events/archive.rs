//! Tests searches, reports and exports on a node with an archive.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::{Method, StatusCode};
use flotilla_api::service::activity::events::verify_export;
use flotilla_archive::{Archive, Verifier};
use flotilla_cluster::{Cluster as _, EventArchive};
use flotilla_model::command::{FilesCommand, MAX_FILE_EVENTS};
use flotilla_model::{Command, Event, FileEvent, FileStatus, FileVerb, Username};
use flotilla_proto::admin::v1;
use futures::TryStreamExt;
use serde_json::{Value, json};
use tonic::Code;

use super::{next, watch};
use crate::fixture::Server;

/// Feeds an archive, except while `is_losing` is set.
struct Feed {
    archive: Arc<Archive>,
    is_losing: AtomicBool,
}

#[async_trait::async_trait]
impl EventArchive for Feed {
    fn append(&self, previous: [u8; 32], events: Vec<Arc<Event>>) {
        if !self.is_losing.load(Ordering::Acquire) {
            self.archive.append(previous, events);
        }
    }
    async fn sync(&self) -> bool {
        self.archive.sync().await
    }
    async fn answer(&self, request: Vec<u8>) -> Vec<u8> {
        self.archive.answer(request).await
    }
}

/// Logs the user in, and returns an upload of that session.
fn upload(server: &Server, name: &str, path: &str) -> FileEvent {
    let username = Username::parse(name).expect("a name");
    let user = server.cluster.state().user(&username).expect("the user").clone();
    FileEvent {
        verb: FileVerb::Upload,
        status: FileStatus::Ok,
        session: server.log_in(name),
        username,
        role: user.role.clone(),
        address: "192.0.2.9".into(),
        protocol: "SFTP".into(),
        home: user.home.clone(),
        path: path.into(),
        target: Vec::new(),
        command: String::new(),
        size: 7,
        elapsed_ms: 0,
        at_ms: 1,
        mounts: Vec::new(),
    }
}

/// Records file events, and returns the number of the last.
fn record(server: &Server, events: Vec<FileEvent>) -> u64 {
    server.cluster.local.apply(Command::Files(FilesCommand::Tell { events, lost: 0 })).reply.expect("recorded");
    server.cluster.state().last_event_number()
}

fn column(rows: &Value, name: &str) -> Value {
    rows.as_array().expect("a list").iter().map(|row| row[name].clone()).collect()
}

#[tokio::test]
async fn readers_reach_beyond_the_window_and_never_skip_a_gap_silently() {
    let folder = tempfile::tempdir().expect("a folder");
    let archive = Archive::start(folder.path()).expect("an archive");
    let server = Server::with_archive(Arc::clone(&archive)).await;
    let feed = Arc::new(Feed { archive, is_losing: false.into() });
    server.cluster.local.set_archive(feed.clone());
    server.add("ann").await;
    let file = upload(&server, "ann", "/in/a.csv");
    let index = server.get("/users").await.header("flotilla-log-index").to_owned();
    let token = server.get("/events").await.json()["resume_token"].as_str().expect("a token").to_owned();
    let first = record(&server, vec![file.clone()]);
    let renamed = FileEvent { verb: FileVerb::Rename, target: "/b.txt".into(), at_ms: 2, ..file.clone() };
    let failed = FileEvent { status: FileStatus::QuotaExceeded, path: "/c.csv".into(), ..file.clone() };
    let kept = record(&server, vec![renamed, failed]);
    feed.is_losing.store(true, Ordering::Release);
    server.add("bob").await;
    let filler = FileEvent { verb: FileVerb::Mkdir, ..upload(&server, "bob", "/d") };
    let lost_index = server.cluster.state().applied_index();
    while server.cluster.state().events_compacted_through() < kept + 10 {
        record(&server, vec![filler.clone(); MAX_FILE_EVENTS]);
    }
    assert!(feed.sync().await);
    let lost = server.cluster.state().events_compacted_through();

    for (query, numbers, has_gap) in [
        (format!("resume_token={token}&limit=1"), vec![first], false),
        (format!("after_index={index}&limit=2"), vec![first, first + 1], false),
        (format!("since={first}&allow_short_page=true"), vec![first + 1, kept], false),
        (format!("since={lost}&limit=1"), vec![lost + 1], false),
        (format!("since={kept}&limit=2&allow_missing=true"), vec![kept + 1, lost + 1], true),
        (format!("newest_first=true&before={kept}&limit=2"), vec![first + 1, first], false),
        ("username=ann&name=*.csv&kind=upload,delete&from=yesterday".into(), vec![first, kept], true),
        ("name=b.txt&kind=upload".into(), vec![first + 1], true),
        ("status=quota_exceeded&address=192.0.2.9".into(), vec![kept], true),
        ("username=bob&limit=1".into(), vec![lost + 1], true),
        ("username=bob&resume_token=changes".into(), vec![kept + 1], false),
        ("until=2h".into(), vec![], false),
    ] {
        let page = server.get(&format!("/events?{query}")).await.json();
        assert_eq!(column(&page["events"], "number"), json!(numbers), "{query}");
        assert_eq!(column(&page["missing"], "last"), json!(Vec::from_iter(has_gap.then_some(lost))), "{query}");
    }
    for query in [format!("since={first}"), format!("after_index={lost_index}")] {
        let gone = server.get(&format!("/events?{query}")).await;
        assert_eq!((gone.status, &gone.json()["compacted_through"]), (StatusCode::GONE, &json!(lost)), "{query}");
    }
    let mut stream = watch(&server, None, &token).await;
    for number in first..=kept {
        assert_eq!(next(&mut stream).await.number, number);
    }
    assert_eq!(stream.message().await.expect_err("a gap").code(), Code::OutOfRange);

    let request = v1::GetFileLifeRequest { username: "ann".into(), path: "/b.txt".into(), ..Default::default() };
    let life = server.events().get_file_life(request).await.expect("a life").into_inner();
    assert_eq!(Vec::from_iter(life.events.iter().map(|event| event.number)), [first, first + 1]);
    let request = v1::ListTotalsRequest { username: "ann".into(), ..Default::default() };
    let mut totals = server.events().list_totals(request).await.expect("a stream").into_inner();
    let totals = totals.message().await.expect("no error").expect("a message");
    assert_eq!((totals.totals.iter().map(|day| day.bytes_uploaded).sum::<u64>(), totals.missing[0].last), (7, lost));
    let export = server.get("/events/export?username=ann&kind=rename").await.text;
    let lines = export.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON")).collect();
    assert_eq!(column(&lines, "kind"), json!(["rename", "events_missing", "export_end"]));

    let save = async || {
        let parts = server.backups().save_backup(v1::SaveBackupRequest { with_history: true }).await;
        parts.expect("a stream").into_inner().try_collect::<Vec<_>>().await.map(drop)
    };
    save().await.expect("a backup that names its gap");

    // An archive that fails is no reason for a reader or a backup to skip events.
    std::fs::remove_dir_all(folder.path()).expect("removed");
    assert_eq!(server.get(&format!("/events?since={first}")).await.status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(save().await.expect_err("no backup").message().contains("does not answer"));
}

#[tokio::test]
async fn a_bad_search_is_refused_and_a_large_page_is_short_only_on_request() {
    let server = Server::start().await;
    for (query, hint) in [
        ("kind=uplaod", "upload, upload_failed"),
        ("status=good", "ok, failed"),
        ("address=host", "IP address"),
        ("name=in/a", "path"),
        ("from=soon", "yesterday"),
        ("from=now&from_time=1", "either"),
        ("before=3", "newest_first"),
        ("after_index=999999", "has not happened"),
    ] {
        let refused = server.get(&format!("/events?{query}")).await;
        assert!(refused.status == StatusCode::BAD_REQUEST && refused.text.contains(hint), "{query}: {}", refused.text);
    }
    server.add("ann").await;
    let file = upload(&server, "ann", &"/long".repeat(800));
    let last = (0..22).map(|_| record(&server, vec![file.clone(); MAX_FILE_EVENTS])).max().expect("events");
    let whole = v1::ListEventsRequest { page_size: 1000, with_proof: true, ..Default::default() };
    assert_eq!(server.events().list_events(whole.clone()).await.expect_err("large").code(), Code::ResourceExhausted);
    for newest_first in [false, true] {
        let mut request = v1::ListEventsRequest { allow_short_page: true, newest_first, ..whole.clone() };
        let one = server.events().list_events(request.clone()).await.expect("a page").into_inner();
        request.before = one.next_before;
        request.resume_token = if newest_first { String::new() } else { one.resume_token };
        let two = server.events().list_events(request).await.expect("a page").into_inner();
        let numbers = one.events.iter().chain(&two.events).map(|event| event.number);
        assert!(one.more && !two.more && if newest_first { numbers.rev().eq(1..=last) } else { numbers.eq(1..=last) });
    }
}

#[tokio::test]
async fn an_admin_with_a_role_gets_only_its_events_and_no_whole_hash() {
    let server = Server::start().await;
    for name in ["east", "west"] {
        server.send(Method::POST, "/roles", &json!({"name": name})).await;
        server
            .send(Method::POST, "/users", &json!({"username": name, "permissions": {"/": ["*"]}, "role": name}))
            .await;
        record(&server, vec![upload(&server, name, "/a")]);
    }
    server.add_admin("ann", json!({"role": "east", "permissions": ["view_events"]})).await;
    let token = server.admin_token("ann").await;
    let get = async |path: &str| server.as_bearer(&token, Method::GET, &format!("/events{path}"), Value::Null).await;
    for path in ["?with_proof=true", "?resume_token=changes", "/export", "/totals", "/users/east?at=2999-01-01"] {
        let answer = get(path).await;
        let has = ["east", "west", "proof"].map(|word| answer.text.contains(word));
        assert_eq!((answer.status, has), (StatusCode::OK, [true, false, false]), "{path}: {}", answer.text);
    }
    assert_eq!(column(&get("/file?username=east&path=/a").await.json()["events"], "kind"), json!(["upload"]));
    assert_eq!(get("/file?username=west&path=/a").await.json()["events"], json!([]));
    let (foreign, unknown) = (get("/users/west?at=2999-01-01").await, get("/users/north?at=2999-01-01").await);
    assert_eq!((foreign.status, foreign.text.replace("west", "north")), (StatusCode::NOT_FOUND, unknown.text));

    let resume_token = get("").await.json()["resume_token"].as_str().expect("a token").to_owned();
    assert!(resume_token.ends_with(&"0".repeat(32)));
    let mut request = tonic::Request::new(v1::WatchEventsRequest { resume_token, ..Default::default() });
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().expect("ASCII"));
    let mut client = v1::events_client::EventsClient::new(server.channel.clone());
    let mut stream = client.watch_events(request).await.expect("a stream").into_inner();
    let [_, own] = ["west", "east"].map(|name| server.log_in(name));
    assert_eq!(next(&mut stream).await.object_name, own.to_string());
    let moved = json!({"username": "ann", "status": 1, "role": "west", "permissions": ["view_events"]});
    assert_eq!(server.send(Method::PUT, "/admins/ann", &moved).await.status, StatusCode::OK);
    let [_, own] = ["east", "west"].map(|name| server.log_in(name));
    assert_eq!(next(&mut stream).await.object_name, own.to_string());
}

#[tokio::test]
async fn an_export_is_the_same_on_both_interfaces_and_an_edit_of_it_is_found() {
    let server = Server::start().await;
    server.add("ann").await;
    let last = record(&server, vec![upload(&server, "ann", "/a;=1")]);
    let (text, csv) = (server.get("/events/export").await.text, server.get("/events/export?format=csv").await.text);
    let chunks = server.events().export_events(v1::ExportEventsRequest::default()).await.expect("a stream");
    assert_eq!(chunks.into_inner().map_ok(|chunk| chunk.data).try_concat().await.expect("whole"), text.as_bytes());
    assert!(csv.contains(r#""upload","ann","file","/a;'=1","",7,"#) && csv.contains("export_end"), "{csv}");

    let verify = |text: &str| {
        let mut verifier = Verifier::default();
        verify_export(text.as_bytes(), &mut verifier).map(|export| (export.unproven, verifier.runs[0].numbers()))
    };
    assert_eq!(verify(&format!("\u{feff}{}", text.replace('\n', "\r\n"))).expect("sound"), (0, 1..=last));
    let lines = Vec::from_iter(text.lines());
    // An older version ends its export without a filter and a digest.
    let end = lines[lines.len() - 1];
    let old = text.replace(end, &json!({"kind": "export_end", "events": last, "last": last}).to_string());
    assert_eq!(verify(&old.replace(r#""size":"#, r#""new":"1","size":"#)).expect("sound"), (0, 1..=last));
    assert_eq!(verify(&old.replacen("proof", "other", 1)).expect("sound"), (1, 2..=last));
    for (edited, line, why) in [
        (text.replace("/a;=1", "/b"), last, "object_name"),
        (text.replace(r#""size":"7","#, ""), last, "size"),
        (text.replace(r#""protocol":"SFTP","#, ""), last, "protocol"),
        (text.replace(r#""size":"#, r#""reached_end":"true","size":"#), last, "reached_end"),
        (text.replacen("proof", "other", 1), last + 1, "digest"),
        (text.replace(r#""filter":{}"#, r#""filter":{"username":"ann"}"#), last + 1, "digest"),
        (text.replace(r#""filter":{}"#, r#""filter":{"later":1}"#), last + 1, "later version"),
        (lines[..3].join("\n"), 4, "incomplete"),
        (lines[1..].join("\n"), last, "were exported"),
        ([lines[1], lines[0]].join("\n"), 2, "stands after"),
        (csv, 1, "CSV"),
        ("{\0\"\0".into(), 1, "UTF-16"),
    ] {
        let error = verify(&edited).expect_err(why);
        assert!(error.line == line && error.reason.contains(why), "{why}: {error}");
    }
}
