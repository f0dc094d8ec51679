//! Tests that each file event reaches the log once, and each owed action reaches the hook.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flotilla_archive::Archive;
use flotilla_archive::text::EventText;
use flotilla_cluster::{Cluster, EventArchive, LocalCluster};
use flotilla_model::command::*;
use flotilla_model::{BatchId, FileEvent};
use flotilla_session::events::actions::{Actions, Hook, HookCall, HookError};
use flotilla_session::*;
use flotilla_vfs::{LocalOptions, LocalStorage, Storage};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::house::{HandClock, PASSWORD, eventually, name, put, spec};
use crate::stalling::{Loss, Stalling};

const PATIENCE: Duration = Duration::from_secs(30);

/// A node with one session.
struct Node {
    log: Arc<Stalling>,
    admitted: AdmittedSession,
    _core: Arc<Core>,
    _folder: tempfile::TempDir,
}

impl Node {
    async fn start(config: CoreConfig, loss: Option<Loss>) -> Node {
        let log = Stalling::new(LocalCluster::start_with(Arc::new(HandClock::default())));
        log.set_loss(loss);
        log.inner.apply(Command::CreateUser(CreateUser { username: name("demo"), spec: spec("demo") })).reply.unwrap();
        let (folder, address) = (tempfile::tempdir().unwrap(), "192.0.2.1:22".parse().unwrap());
        let storage: Arc<dyn Storage> =
            LocalStorage::open("files", folder.path(), LocalOptions::default()).await.unwrap();
        let core = Core::new(config, log.clone(), vec![storage]);
        tokio::spawn(flotilla_session::jobs::run(Arc::clone(&core), Duration::ZERO));
        let (connection, password) = (core.connection(address, address), Credential::Password(PASSWORD.into()));
        let outcome = core.authenticate(&connection, "demo", password, Instant::now() + PATIENCE).await;
        let AuthOutcome::Accepted(admitted) = outcome else { panic!("not admitted") };
        Node { log, admitted, _core: core, _folder: folder }
    }

    /// Reports `count` numbered operations that need no disk, and counts the answered ones.
    async fn report(&self, count: usize, answered: &Cell<usize>) {
        for turn in 0..count {
            self.admitted.session().report_ssh_command(&turn.to_string(), None, true).await;
            answered.set(turn + 1);
        }
    }

    /// Asserts that the operations of [`Node::report`] arrive once each, in order.
    async fn assert_logged(&self, count: usize) {
        eventually("all are logged", || self.files().len() >= count).await;
        let turns = self.files().into_iter().map(|file| file.command);
        assert!(turns.eq((0..count).map(|turn| turn.to_string())), "broken promise: an event is lost or repeated");
    }

    fn files(&self) -> Vec<FileEvent> {
        self.log.state().events_after(0).unwrap().filter_map(|event| event.file().cloned()).collect()
    }

    /// Returns the kinds of the user's events after its creation and its login.
    fn kinds(&self) -> Vec<String> {
        let state = self.log.state();
        let events = state.events_after(0).unwrap().filter(|event| event.fact.username().is_some());
        events.skip(2).map(|event| EventText::of(event).kind).collect()
    }

    /// Asserts that `work` waits for the stalled log. Then calls `release`, and returns the work's result.
    async fn waits<T>(&self, work: impl Future<Output = T>, release: impl FnOnce()) -> T {
        tokio::pin!(work);
        tokio::select! {
            _ = &mut work => panic!("broken promise: it did not wait for the log"),
            () = self.log.retried() => release(),
        }
        timeout(PATIENCE, work).await.unwrap()
    }
}

/// A hook that passes on each call's id and file size.
#[derive(Debug)]
struct Recorder(mpsc::UnboundedSender<(Option<u64>, u64)>);

#[async_trait]
impl Hook for Recorder {
    async fn run(&self, call: &HookCall<'_>) -> Result<(), HookError> {
        let _ = self.0.send((call.id.map(|id| id.hook_id), call.event.size));
        Ok(())
    }
}

fn with_hook(hook: Recorder) -> CoreConfig {
    let actions = Actions::new(Box::new(hook), ["upload".into()].into(), [].into(), PATIENCE);
    CoreConfig { actions: Some(actions), ..CoreConfig::default() }
}

#[tokio::test]
async fn a_full_queue_makes_its_session_wait_and_drops_nothing() {
    let (node, answered) = (Node::start(CoreConfig::default(), Some(Loss::Command)).await, Cell::new(0));
    tokio::join!(node.report(3_000, &answered), async {
        eventually("the queue is full", || answered.get() >= 2_500).await;
        node.log.retried().await;
        assert_eq!(answered.get(), 2_500);
        node.log.set_loss(None);
    });
    node.assert_logged(3_000).await;
}

#[tokio::test]
async fn a_strict_or_hooked_upload_succeeds_only_once_its_event_is_logged() {
    let strict = CoreConfig { strict_events: true, ..CoreConfig::default() };
    for config in [strict, with_hook(Recorder(mpsc::unbounded_channel().0))] {
        let node = Node::start(config, Some(Loss::Command)).await;
        node.waits(put(node.admitted.session(), "/a", b"a"), || node.log.set_loss(None)).await.unwrap();
        assert_eq!(node.kinds(), ["upload"]);
        eventually("no hook call is owed", || node.log.state().pending_actions().len() == 0).await;
        node.log.set_loss(Some(Loss::Command));
        let cut = node.waits(put(node.admitted.session(), "/b", b"b"), || node.log.inner.register()).await;
        assert!(matches!(cut, Err(FileError::SessionOver(_))), "broken promise: {cut:?} without an event");
    }
}

#[tokio::test]
async fn a_session_is_closed_after_its_events() {
    let node = Node::start(CoreConfig::default(), Some(Loss::Command)).await;
    let session = node.admitted.session();
    put(session, "/a", b"a").await.unwrap();
    put(session, "/missing/a", b"a").await.unwrap_err();
    session.finish("client left");
    node.waits(session.closed(), || node.log.set_loss(None)).await;
    assert_eq!(node.kinds(), ["upload", "upload_refused", "session_closed"]);
}

#[tokio::test]
async fn events_that_outlast_their_lease_arrive_once_under_the_next() {
    for loss in [Loss::Command, Loss::Reply] {
        let node = Node::start(CoreConfig::default(), Some(loss)).await;
        node.report(2 * MAX_BATCH, &Cell::new(0)).await;
        node.log.retried().await;
        node.log.inner.register();
        node.log.set_loss(None);
        node.assert_logged(2 * MAX_BATCH).await;
        assert!(node.kinds().contains(&"file_events_in_doubt".into()));
    }
}

#[tokio::test]
async fn actions_beyond_the_pending_ones_reach_the_hook_from_the_archive() {
    let (folder, (sender, mut calls)) = (tempfile::tempdir().unwrap(), mpsc::unbounded_channel());
    let archive = Archive::start(folder.path()).unwrap();
    let node =
        Node::start(CoreConfig { archive: Some(Arc::clone(&archive)), ..with_hook(Recorder(sender)) }, None).await;
    put(node.admitted.session(), "/a", b"a").await.unwrap();
    timeout(PATIENCE, calls.recv()).await.unwrap();
    eventually("no hook call is owed", || node.log.state().pending_actions().len() == 0).await;

    // Each event's size is its number. The later events owe nothing, and push the backlog's out of the window.
    let (upload, first) = (node.files().remove(0), node.log.state().last_event_number() + 1);
    let owed = first..first + MAX_PENDING_ACTIONS as u64 + 200;
    for sequence in (first..owed.end + 10_000).step_by(100) {
        let report = |size| FileReport {
            event: FileEvent { size, ..upload.clone() },
            details: Vec::new(),
            owes_action: owed.contains(&size),
        };
        let batch = BatchId { node: upload.session.node, epoch: upload.session.epoch, sequence };
        let (previous, reports) =
            (node.log.state().last_event_hash(), (sequence..sequence + 100).map(report).collect());
        node.log.inner.apply(Command::Files(FilesCommand::Record { batch, reports })).reply.unwrap();
        // Archiving only the backlog's events keeps the test quick.
        if (owed.end - 200..owed.end).contains(&sequence) {
            archive.append(previous, node.log.state().events_in(sequence..=u64::MAX).cloned().collect());
        }
    }
    assert_eq!(node.log.state().events_compacted_through(), owed.end - 1);

    let mut received = Vec::new();
    for _ in owed.clone() {
        received.extend(timeout(PATIENCE, calls.recv()).await.unwrap());
    }
    received.sort_unstable();
    assert!(received.into_iter().eq(owed.map(|number| (Some(number), number))));
}
