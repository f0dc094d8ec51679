//! Two mistakes of an operator: a copy of a data folder is put back, or it starts as a clone beside its original.
//!
//! A copy is put back only if the product promises to refuse it. `docs/limits.md` lists the other copies.

use flotilla_model::NodeId;
use flotilla_raft::Config;
use flotilla_raft::testing::simulation::HelloContext;

use crate::faults::FaultCounts;
use crate::net::Net;
use crate::node::{DataFolder, Node};
use crate::oracle::Oracle;
use crate::rng::Rng;

/// The interval at which each node checks its connections, in ms.
const KEEP_CONNECTED: u64 = 1_500;

pub struct Copies {
    rng: Rng,
    net: Net,
    next_at: u64,
    /// The position of the node whose folder is copied in this run.
    victim: usize,
    /// A copy that never starts. Each fault uses its own copy of it.
    backup: Option<DataFolder>,
    /// The victim's real folder, while a copy has its place.
    original: Option<DataFolder>,
}

impl Copies {
    pub fn new(mut rng: Rng, net: Net, nodes: u64) -> Self {
        let victim = rng.below(nodes) as usize;
        Copies { rng, net, next_at: 0, victim, backup: None, original: None }
    }

    pub fn tick(&mut self, now: u64, nodes: &mut [Node], oracle: &Oracle, counts: &mut FaultCounts) {
        if now < self.next_at {
            return;
        }

        if self.original.is_none() {
            self.inject(nodes, oracle, counts);
        } else if self.rng.permille(600) {
            nodes[self.victim].kill();
            nodes[self.victim].start();
        } else {
            self.end(nodes, oracle);
        }

        let longest = if self.original.is_some() { 800 } else { 12_000 };
        self.next_at = now + self.rng.between(50, longest);
    }

    /// Gives the victim its real folder back.
    pub fn end(&mut self, nodes: &mut [Node], oracle: &Oracle) {
        let Some(original) = self.original.take() else { return };
        let node = &mut nodes[self.victim];
        oracle.note(|| format!("node {} gets its newest folder back", node.id));
        replace_folder(node, original);
    }

    /// Checks that no copy has a connection, and that no real node is refused.
    pub fn check(&self, now: u64, nodes: &[Node], oracle: &Oracle) {
        for (at, node) in nodes.iter().enumerate() {
            if node.runs() && now.is_multiple_of(KEEP_CONNECTED) {
                for peer in nodes.iter().filter(|peer| peer.id != node.id) {
                    self.net.keep_connected(node.id, peer.id);
                }
            }

            if at == self.victim && self.original.is_some() {
                if self.net.has_connection(node.id) {
                    oracle.fail(format!("an old copy of node {} is admitted", node.id));
                }
            } else if let Some(why) = self.net.occupant(node.id).and_then(|real| real.refused.borrow().clone()) {
                oracle.fail(format!("the real node {} is shut out: {why}", node.id));
            }
        }
    }

    fn inject(&mut self, nodes: &mut [Node], oracle: &Oracle, counts: &mut FaultCounts) {
        let node = &nodes[self.victim];
        if self.rng.permille(200) {
            self.backup = None;
        }
        let backup = self.backup.get_or_insert_with(|| node.folder.copy(&mut self.rng));
        let copy = backup.copy(&mut self.rng);
        let is_outdated = all_know_a_later_start(&copy, node.id, nodes);

        // These starts meet no peer.
        for _ in 0..self.rng.below(4) {
            copy.next_start(&node.config(), &mut self.rng);
        }

        let mut is_refused = false;
        if !is_outdated || self.rng.permille(300) {
            is_refused = self.run_clone(&copy, nodes, oracle);
            counts.clones += 1;
        }

        if (is_outdated || is_refused) && self.rng.permille(400) {
            oracle.note(|| format!("node {} is put back from a copy", node.id));
            self.original = Some(replace_folder(&mut nodes[self.victim], copy));
            counts.put_back += 1;
        }
    }

    /// Starts a clone, which greets some peers and is switched off. Returns whether it was told to join anew.
    fn run_clone(&mut self, copy: &DataFolder, nodes: &[Node], oracle: &Oracle) -> bool {
        let node = &nodes[self.victim];
        let config = Config { data_dir: copy.dir.clone(), ..node.config() };
        let lineage = copy.next_start(&config, &mut self.rng);
        let log = copy.disk.open_read_only().expect("the copy's log");
        let clone = HelloContext::open(&config, lineage, log.view(), copy.rosters.clone()).expect("the copy opens");

        for peer in nodes.iter().filter(|peer| peer.id != node.id && peer.runs()) {
            if self.rng.permille(300) {
                continue;
            }

            let reaches_original = node.runs() && node.core().is_some() && self.rng.permille(500);
            let is_welcome = self.net.greet(&clone, peer.id, reaches_original);
            oracle.note(|| format!("a clone of node {} greets node {}: welcome {is_welcome}", node.id, peer.id));
            if is_welcome && reaches_original {
                oracle.fail(format!("node {} admits a clone beside the running node {}", peer.id, node.id));
            }
        }

        clone.refused.borrow().as_ref().is_some_and(|why| why.contains("join it afresh"))
    }
}

/// Returns whether all peers know that node `id` has registered a start that came after the copy was made.
fn all_know_a_later_start(copy: &DataFolder, id: u64, nodes: &[Node]) -> bool {
    let copied = copy.lineage().expect("the node has started").start.counter;
    nodes.iter().filter(|peer| peer.id != id).all(|peer| {
        peer.folder.rosters.current().registered_start(NodeId(id)).is_some_and(|start| start.counter > copied)
    })
}

/// Restarts a node on another folder, and returns the one that it had.
fn replace_folder(node: &mut Node, folder: DataFolder) -> DataFolder {
    node.kill();
    node.folder.disk.set_slow(0);
    let replaced = std::mem::replace(&mut node.folder, folder);
    node.start();
    replaced
}
