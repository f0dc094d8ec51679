//! A node with a real archive, whose one peer is another real archive.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use flotilla_archive::*;
use flotilla_cluster::*;
use flotilla_model::{Command, CommandId, LogIndex, NodeId, SessionId, State};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::sync::watch;

use crate::log::{Log, numbers};

pub const SEGMENTS: [&str; 2] = ["events-v1-000000000000.sqlite", "events-v1-000000100000.sqlite"];
pub const KEEP_ALL: Retention = Retention { days: 400, bytes: u64::MAX };

pub struct Node {
    pub archive: Arc<Archive>,
    pub history: History,
    view: Arc<View>,
    folder: TempDir,
}

impl Node {
    /// Starts a node with the log's state, and with `stored` in its archive.
    pub fn new(log: &Log, stored: &[ChainedEvent]) -> Node {
        let node = Node::with_files(log, &[]);
        node.archive.store().append(stored).unwrap();
        node
    }

    /// Starts a node on a folder with these files.
    pub fn with_files(log: &Log, files: &[(&str, Vec<u8>)]) -> Node {
        let folder = tempfile::tempdir().unwrap();
        files.iter().for_each(|(name, bytes)| std::fs::write(folder.path().join(name), bytes).unwrap());
        let archive = Archive::start(folder.path()).unwrap();
        let view = Arc::new(View { state: Mutex::new(Arc::new(log.state.clone())), peer: OnceLock::new() });
        Node {
            history: History { cluster: view.clone(), archive: Some(Arc::clone(&archive)), deadline: None },
            archive,
            view,
            folder,
        }
    }

    pub fn connect(&self, peer: Node) {
        assert!(self.view.peer.set(peer).is_ok());
    }

    /// Takes the log's last event and its state.
    pub fn follow(&self, log: &Log) {
        self.archive.store().append(&log.events[log.events.len() - 1..]).unwrap();
        *self.view.state.lock() = Arc::new(log.state.clone());
    }

    pub fn state(&self) -> Arc<State> {
        self.view.state()
    }

    pub fn upkeep(&self, retention: Retention) -> Upkeep {
        Upkeep::new(Arc::clone(&self.archive), self.view.clone(), retention)
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    pub fn read(&self, file: &str) -> Vec<u8> {
        std::fs::read(self.path(file)).unwrap()
    }

    pub async fn find(&self, filter: EventFilter) -> Page {
        self.history.collect(&self.state(), Search { filter, ..Search::of(1..=u64::MAX) }).await
    }

    /// Asserts that the files are intact, and hold exactly these events.
    #[track_caller]
    pub fn assert_stores(&self, events: &[ChainedEvent]) {
        let mut verifier = Verifier::default();
        Store::verify(self.folder.path(), &mut verifier).unwrap();
        for runs in [verifier.runs, self.archive.store().runs()] {
            assert_eq!(Vec::from_iter(runs.iter().flat_map(Run::numbers)), numbers(events));
        }
        assert_eq!(verifier.head.as_ref(), events.last());
    }
}

pub fn gaps(missing: &[Gap]) -> Vec<(u64, u64)> {
    missing.iter().map(|gap| (gap.first, gap.last)).collect()
}

/// The part of a cluster that an archive uses.
struct View {
    state: Mutex<Arc<State>>,
    peer: OnceLock<Node>,
}

#[async_trait]
impl Cluster for View {
    fn node(&self) -> NodeId {
        NodeId(2)
    }
    fn state(&self) -> Arc<State> {
        self.state.lock().clone()
    }
    async fn ask_archive(&self, _: NodeId, request: Vec<u8>, timeout: Duration) -> Option<Vec<u8>> {
        Some(self.peer.get().filter(|_| !timeout.is_zero())?.archive.answer(request).await)
    }
    fn applied(&self) -> watch::Receiver<LogIndex> {
        unreachable!()
    }
    fn lease(&self) -> Option<Arc<Lease>> {
        unreachable!()
    }
    fn lease_changes(&self) -> watch::Receiver<Option<Arc<Lease>>> {
        unreachable!()
    }
    async fn submit(&self, _: CommandId, _: &str, _: Command, _: Duration) -> Result<SubmitOutcome, SubmitError> {
        unreachable!()
    }
    async fn barrier(&self, _: Duration) -> Result<LogIndex, Unavailable> {
        unreachable!()
    }
    fn status(&self) -> Status {
        unreachable!()
    }
    fn set_callbacks(&self, _: Arc<dyn NodeCallbacks>) {
        unreachable!()
    }
    async fn cuts_effective(&self, _: &[NodeId], _: LogIndex, _: Duration) -> Vec<NodeId> {
        unreachable!()
    }
    async fn probe(&self, _: NodeId, _: Vec<SessionId>) -> Option<Vec<ProbeAnswer>> {
        unreachable!()
    }
}
