//! Caches the replicated state that results from each Raft log that a model explores. Each log is applied once, by the
//! real `State::apply`.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex};

use flotilla_model::command::{InitCluster, PutNode, RegisterNode};
use flotilla_model::{
    ApplyOutput, Command, CommandId, Entry, Envelope, Epoch, LogIndex, LogTime, NodeId, Reply, State, WallTime,
};

/// A model's compact form of a log entry.
pub trait ToEnvelope: Clone + Eq + Hash + Send + Sync {
    fn envelope(&self) -> Envelope;
}

/// A log's last entry, its replies, and the state after it.
pub struct AppliedLog {
    pub index: LogIndex,
    pub entry: Entry,
    pub applied: ApplyOutput,
    pub state: Arc<State>,
}

impl AppliedLog {
    pub fn reply(&self) -> &Reply {
        &self.applied.replies[0]
    }
}

/// The results of all logs that were applied so far.
pub struct LogCache<S> {
    base: Arc<AppliedLog>,
    points: Mutex<HashMap<Vec<S>, Arc<AppliedLog>>>,
}

impl<S: ToEnvelope> LogCache<S> {
    /// Creates a cache for logs that start after these commands.
    pub fn after(commands: impl IntoIterator<Item = Envelope>) -> Self {
        let mut state = State::default();
        let mut last = None;
        for (number, envelope) in commands.into_iter().enumerate() {
            let index = number as LogIndex + 1;
            let entry = entry(index, envelope);
            let applied = state.apply(index, &entry);
            assert!(applied.replies[0].is_ok(), "{:?}", applied.replies);
            last = Some((index, entry, applied));
        }
        let (index, entry, applied) = last.expect("a command at least");
        let base = AppliedLog { index, entry, applied, state: Arc::new(state) };
        LogCache { base: Arc::new(base), points: Mutex::default() }
    }

    pub fn base(&self) -> &Arc<AppliedLog> {
        &self.base
    }

    /// Returns the result of applying `log`.
    pub fn at(&self, log: &[S]) -> Arc<AppliedLog> {
        let Some((last, before)) = log.split_last() else { return Arc::clone(&self.base) };
        if let Some(point) = self.points.lock().expect("no panic while locked").get(log) {
            return Arc::clone(point);
        }
        let before = self.at(before);
        let index = before.index + 1;
        let entry = entry(index, last.envelope());
        let mut state = State::clone(&before.state);
        let applied = state.apply(index, &entry);
        let point = Arc::new(AppliedLog { index, entry, applied, state: Arc::new(state) });
        self.points.lock().expect("no panic while locked").insert(log.to_vec(), Arc::clone(&point));
        point
    }
}

fn entry(index: LogIndex, envelope: Envelope) -> Entry {
    Entry { time: LogTime(index), wall: WallTime(1_700_000_000_000 + index), commands: vec![envelope] }
}

pub fn unnumbered(command: Command) -> Envelope {
    Envelope { id: CommandId::Unnumbered, actor: "check".into(), command }
}

/// Returns the commands that initialise a cluster whose nodes have no lease yet.
pub fn cluster(nodes: u64) -> Vec<Envelope> {
    let init = Command::InitCluster(InitCluster { cluster_id: "check".into() });
    let put = |node: u64| {
        Command::PutNode(PutNode {
            node: NodeId(node),
            public_key: Vec::new(),
            name: format!("node{node}"),
            peer_address: format!("127.0.0.{node}:1"),
            admin_address: String::new(),
            sftp_address: String::new(),
        })
    };
    std::iter::once(init).chain((1..=nodes).map(put)).map(unnumbered).collect()
}

/// Returns the command by which a node's process requests a new lease.
pub fn register(node: u64, start: u64, replaces: u64) -> Command {
    Command::RegisterNode(RegisterNode {
        node: NodeId(node),
        store: u128::from(node),
        start,
        nonce: u128::from(start),
        replaces: Epoch(replaces),
        version: "check".into(),
    })
}
