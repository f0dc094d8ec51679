//! Tests that events and hook calls follow what happened to the bytes, and that refusals are recorded.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use flotilla_archive::text::EventText;
use flotilla_cluster::{Cluster, LocalCluster};
use flotilla_model::command::*;
use flotilla_model::{Permission, UserSpec};
use flotilla_session::events::actions::{Actions, Hook, HookCall, HookError};
use flotilla_session::*;
use flotilla_vfs::{Durability, LocalOptions, LocalStorage, NoGuard, Storage, Writers};
use tokio::time::Instant;

use crate::house::{HandClock, PASSWORD, READ, WRITE, name, put, spec};

const PATIENCE: Duration = Duration::from_secs(30);
const OLD: &[u8] = b"old content";

/// A hook that notes each call's action.
#[derive(Debug)]
struct Recorder(Arc<Mutex<Vec<String>>>);

#[async_trait]
impl Hook for Recorder {
    async fn run(&self, call: &HookCall<'_>) -> Result<(), HookError> {
        self.0.lock().unwrap().push(call.action.to_owned());
        Ok(())
    }
}

/// A node with one session. Each operation returns after its hook call, and after its event is logged.
struct Node {
    cluster: Arc<LocalCluster>,
    admitted: AdmittedSession,
    calls: Arc<Mutex<Vec<String>>>,
    seen: u64,
    _core: Arc<Core>,
    folder: tempfile::TempDir,
}

impl Node {
    async fn start(config: CoreConfig, spec: UserSpec) -> Node {
        let cluster = LocalCluster::start_with(Arc::new(HandClock::default()));
        cluster.apply(Command::CreateUser(CreateUser { username: name("demo"), spec })).reply.unwrap();
        let (folder, address) = (tempfile::tempdir().unwrap(), "192.0.2.1:22".parse().unwrap());
        let storage: Arc<dyn Storage> =
            LocalStorage::open("files", folder.path(), LocalOptions::default()).await.unwrap();
        let calls = Arc::default();
        let all = || ["upload", "download", "truncate", "delete", "rename", "rmdir"].map(String::from).into();
        let actions = Some(Actions::new(Box::new(Recorder(Arc::clone(&calls))), all(), all(), PATIENCE));
        let config = CoreConfig { actions, strict_events: true, durability: Durability::None, ..config };
        let core = Core::new(config, cluster.clone(), vec![storage]);
        let (connection, password) = (core.connection(address, address), Credential::Password(PASSWORD.into()));
        let outcome = core.authenticate(&connection, "demo", password, Instant::now() + PATIENCE).await;
        let AuthOutcome::Accepted(admitted) = outcome else { panic!("not admitted") };
        Node { cluster, admitted, calls, seen: 0, _core: core, folder }
    }

    async fn usual() -> Node {
        Node::start(CoreConfig::default(), spec("demo")).await
    }

    fn session(&self) -> Arc<Session> {
        Arc::clone(self.admitted.session())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join("demo").join(name)
    }

    /// Returns the file events since the last call.
    fn events(&mut self) -> Vec<EventText> {
        let state = self.cluster.state();
        let seen = std::mem::replace(&mut self.seen, state.last_event_number());
        let events = state.events_after(seen).unwrap().filter(|event| event.file().is_some());
        events.map(|event| EventText::of(event)).collect()
    }

    fn kinds(&mut self) -> Vec<String> {
        self.events().into_iter().map(|event| event.kind).collect()
    }

    /// Returns the hook's calls since the last call.
    fn calls(&self) -> Vec<String> {
        std::mem::take(&mut self.calls.lock().unwrap())
    }
}

fn detail<'a>(event: &'a EventText, name: &str) -> &'a str {
    event.details.iter().find(|(known, _)| *known == name).map_or("", |(_, value)| value)
}

fn sized(size: u64) -> SetStat {
    SetStat { size: Some(size), ..SetStat::default() }
}

/// Opens a file, does the steps, and compares the events and hook calls with what happened to the bytes.
async fn check_handle(node: &mut Node, file: &str, flags: OpenFlags, exists: bool, steps: &str) {
    let (path, case) = (node.path(file), format!("{flags:?}, exists: {exists}, steps: {steps}"));
    if exists {
        std::fs::write(&path, OLD).unwrap();
    }
    let Ok(handle) = node.session().open(file.as_bytes(), flags, SetStat::default()).await else {
        assert!(matches!(&node.kinds()[..], [kind] if kind.ends_with("_refused")), "{case}");
        return assert!(node.calls().is_empty(), "{case}");
    };
    let (mut has_read, mut is_resized) = (false, false);
    for step in steps.split_whitespace() {
        match step {
            "read" => has_read |= handle.read(0, 100).await.is_ok_and(|data| !data.is_empty()),
            "write" if flags.write || flags.append => handle.write(0, b"new".to_vec().into()).await.unwrap(),
            "shrink" => is_resized |= handle.set_stat(sized(2)).await.is_ok(),
            "keep" => _ = handle.set_stat(sized(handle.stat().await.unwrap().size)).await,
            _ => {}
        }
    }
    handle.close().await.expect(&case);
    let is_changed = !exists || std::fs::read(&path).unwrap() != OLD;
    let is_truncated = is_resized && exists && !flags.truncate;
    let expected = [("download", has_read), ("truncate", is_truncated), ("upload", is_changed)];
    let expected = Vec::from_iter(expected.into_iter().filter(|(_, is_due)| *is_due).map(|(kind, _)| kind));
    for mut reported in [node.kinds(), node.calls()] {
        reported.sort();
        assert_eq!(reported, expected, "{case}");
    }
}

#[tokio::test]
async fn events_and_hook_calls_follow_the_bytes_under_all_flags() {
    let reviewed = CoreConfig { reviews_uploads: true, ..CoreConfig::default() };
    let in_place = CoreConfig { upload_mode: flotilla_model::UploadMode::Direct, ..CoreConfig::default() };
    for config in [CoreConfig::default(), reviewed, in_place] {
        let mut node = Node::start(config, spec("demo")).await;
        for bits in 0..128 {
            let [read, write, append, create, truncate, exclusive, exists] =
                std::array::from_fn(|bit| bits >> bit & 1 == 1);
            let flags = OpenFlags { read, write, append, create, truncate, exclusive, ..OpenFlags::default() };
            for steps in ["", "read", "write", "write read", "shrink", "keep"] {
                check_handle(&mut node, &format!("{bits} {steps}."), flags, exists, steps).await;
            }
        }
    }
}

#[tokio::test]
async fn an_empty_file_is_downloaded_without_a_read_and_two_handles_make_one_upload() {
    let mut node = Node::usual().await;
    let session = node.session();
    let open = async |flags| session.open(b"f", flags, SetStat::default()).await.unwrap();
    for handle in [open(WRITE).await, open(OpenFlags { truncate: false, ..WRITE }).await] {
        handle.close().await.unwrap();
    }
    open(READ).await.close().await.unwrap();
    assert_eq!(node.kinds(), ["upload", "download"]);
}

#[tokio::test]
async fn an_unchanged_copy_for_the_hook_does_not_replace_a_newer_file() {
    let config = CoreConfig { reviews_uploads: true, ..CoreConfig::default() };
    let node = Node::start(config, spec("demo")).await;
    std::fs::write(node.path("f"), OLD).unwrap();
    let handle = node.session().open(b"f", OpenFlags { write: true, ..READ }, SetStat::default()).await.unwrap();
    std::fs::write(node.path("f"), "newer").unwrap();
    handle.close().await.unwrap_err();
    assert_eq!(std::fs::read(node.path("f")).unwrap(), b"newer", "broken promise: an old copy replaced the file");
}

#[tokio::test]
async fn a_truncation_by_path_is_reported_once() {
    let mut node = Node::usual().await;
    std::fs::write(node.path("f"), OLD).unwrap();
    for _ in 0..2 {
        node.session().set_stat(b"f", sized(3)).await.unwrap();
    }
    let events = node.events();
    assert!(events.iter().all(|event| (&*event.object_name, detail(event, "size")) == ("/f", "3")));
    assert_eq!(Vec::from_iter(events.iter().map(|event| &*event.kind)), ["truncate"]);
    assert_eq!(node.calls(), ["truncate"]);
}

#[tokio::test]
async fn an_access_through_a_symlink_names_the_file_too() {
    let mut node = Node::usual().await;
    let session = node.session();
    std::fs::write(node.path("f"), OLD).unwrap();
    std::os::unix::fs::symlink("f", node.path("link")).unwrap();
    for path in ["f", "link"] {
        crate::house::get(&session, path).await.unwrap();
    }
    session.set_stat(b"link", sized(0)).await.unwrap();
    let events = node.events();
    let told = events.iter().map(|event| [&*event.kind, &*event.object_name, detail(event, "target")].join(" "));
    assert_eq!(Vec::from_iter(told), ["download /f ", "download /link /f", "truncate /link /f"]);
}

#[tokio::test]
async fn an_abandoned_upload_is_recorded_with_its_first_cause() {
    let mut node = Node::start(CoreConfig::default(), UserSpec { quota_size: 5, ..spec("demo") }).await;
    let session = node.session();
    for (content, forced, reason) in [
        (OLD, None, "quota"),
        (&b"x"[..], None, "the line broke"),
        (&b"x"[..], Some(EndReason::Idle), "idle for too long"),
    ] {
        let handle = session.open(b"f", WRITE, SetStat::default()).await.unwrap();
        let _ = handle.write(0, content.to_vec().into()).await;
        if let Some(forced) = forced {
            session.connection().gate().cut(forced);
        }
        handle.note_interruption("the line broke");
        handle.abandon().await;
        let events = node.events();
        assert!(matches!(&events[..], [event] if detail(event, "reason").contains(reason)), "{reason}");
    }
}

#[tokio::test]
async fn refused_commands_are_recorded_without_a_hook_call() {
    let permissions = [("/".to_owned(), vec![Permission::List, Permission::Upload])].into();
    let mut node = Node::start(CoreConfig::default(), UserSpec { permissions, ..spec("demo") }).await;
    let session = node.session();
    std::fs::write(node.path("f"), OLD).unwrap();
    session.remove(b"f").await.unwrap_err();
    session.remove_dir(b"d").await.unwrap_err();
    session.rename(b"f", b"g").await.unwrap_err();
    session.posix_rename(b"f", b"h").await.unwrap_err();
    session.set_stat(b"f", sized(0)).await.unwrap_err();
    let events = node.events();
    let told = events.iter().map(|event| [&*event.kind, &*event.object_name, detail(event, "target")].join(" "));
    let expected = [
        "delete_refused /f ",
        "rmdir_refused /d ",
        "rename_refused /f /g",
        "rename_refused /f /h",
        "truncate_refused /f ",
    ];
    assert_eq!(Vec::from_iter(told), expected);
    assert!(events.iter().all(|event| detail(event, "reason").contains("permission denied")));
    assert!(node.calls().is_empty());
}

#[tokio::test]
async fn removing_an_absent_file_is_no_refusal_and_a_flood_of_refusals_is_slowed() {
    let mut node = Node::usual().await;
    let session = node.session();
    session.remove(b"absent").await.unwrap_err();
    put(&session, "f", b"x").await.unwrap();
    assert_eq!(node.kinds(), ["upload"]);

    // The refusals beyond the burst of 1,000 take 10 ms each.
    let begun = Instant::now();
    futures::future::join_all((0..1_200).map(|_| session.rename(b"absent", b"g"))).await;
    assert!(begun.elapsed() >= Duration::from_secs(2));
    assert_eq!(node.kinds(), vec!["rename_refused"; 1_200]);
}

#[tokio::test]
async fn another_node_sees_the_writer_of_an_upload_in_place() {
    let node = Node::start(
        CoreConfig { upload_mode: flotilla_model::UploadMode::Direct, ..CoreConfig::default() },
        spec("demo"),
    )
    .await;
    let storage = LocalStorage::open("files", node.folder.path(), LocalOptions::default()).await.unwrap();
    let root = storage.open_root("demo", 0).await.unwrap();

    for attempt in ["new", "replacing"] {
        let file = node.session().open(b"/f", WRITE, SetStat::default()).await.unwrap();
        assert!(root.has_writer(b"f", Writers::Sessions, &NoGuard::shared()).await.unwrap(), "{attempt}");
        file.close().await.unwrap();
    }
}
