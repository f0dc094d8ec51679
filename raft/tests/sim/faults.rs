//! The seeded fault schedule: kills, power cuts, link and disk faults, pauses, and badly timed operator actions.

use flotilla_model::{Epoch, LogIndex};
use serde::{Deserialize, Serialize};

use crate::net::{Link, Net};
use crate::node::{Node, Pause};
use crate::oracle::Oracle;
use crate::rng::Rng;

/// A scheduled step that ends or continues a fault.
enum Undo {
    Start(usize),
    Resume(usize),
    Links,
    /// Reconnects an isolated node briefly, and schedules [`Undo::CutAgain`].
    Hear(usize),
    /// Isolates a briefly reconnected node again. This happens once the node has applied the given log index, or at the
    /// given time if that comes first.
    CutAgain(usize, LogIndex, u64),
    /// Reconnects a node that was isolated, briefly reconnected and isolated again. The epoch identifies the node's
    /// lease at the start of the second isolation.
    Back(usize, Option<Epoch>),
    Disk(usize),
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct FaultCounts {
    pub kills: u64,
    pub power_cuts: u64,
    pub pauses: u64,
    /// The number of suspended leaders that woke after another was elected, and still considered themselves the leader.
    pub overtaken: u64,
    pub links: u64,
    pub flaps: u64,
    /// How often a briefly reconnected node caught up with the log before it was isolated again.
    pub caught_up: u64,
    /// How often a node was isolated twice in quick succession, and the cluster ended its lease during the second
    /// isolation.
    pub ended_cut: u64,
    pub disks: u64,
    pub snapshots: u64,
    pub transfers: u64,
    pub clones: u64,
    pub put_back: u64,
}

impl FaultCounts {
    pub fn total(self) -> u64 {
        self.kills
            + self.power_cuts
            + self.pauses
            + self.links
            + self.flaps
            + self.disks
            + self.snapshots
            + self.transfers
            + self.clones
            + self.put_back
    }

    pub fn add(&mut self, other: FaultCounts) {
        self.kills += other.kills;
        self.power_cuts += other.power_cuts;
        self.pauses += other.pauses;
        self.overtaken += other.overtaken;
        self.links += other.links;
        self.flaps += other.flaps;
        self.caught_up += other.caught_up;
        self.ended_cut += other.ended_cut;
        self.disks += other.disks;
        self.snapshots += other.snapshots;
        self.transfers += other.transfers;
        self.clones += other.clones;
        self.put_back += other.put_back;
    }
}

pub struct Faults {
    rng: Rng,
    net: Net,
    next_at: u64,
    /// Longest pause between two faults, in ms.
    pace: u64,
    undo: Vec<(u64, Undo)>,
    pub counts: FaultCounts,
}

impl Faults {
    pub fn new(mut rng: Rng, net: Net) -> Self {
        let pace = rng.between(500, 6_000);
        Faults { rng, net, next_at: 1_000, pace, undo: Vec::new(), counts: FaultCounts::default() }
    }

    pub fn tick(&mut self, now: u64, nodes: &mut [Node], oracle: &Oracle) {
        let (due, later) = std::mem::take(&mut self.undo).into_iter().partition(|(at, _)| *at <= now);
        self.undo = later;
        let due: Vec<(u64, Undo)> = due;
        for (_, undo) in due {
            self.undone(now, undo, nodes, oracle);
        }
        self.restart_failed(now, nodes, oracle);
        if now >= self.next_at {
            self.next_at = now + self.rng.between(50, self.pace);
            self.inject(now, nodes, oracle);
        }
    }

    /// Ends all active faults.
    pub fn end(&mut self, now: u64, nodes: &mut [Node], oracle: &Oracle) {
        oracle.note(|| "faults end".to_owned());
        for (_, undo) in std::mem::take(&mut self.undo) {
            self.undone(now, undo, nodes, oracle);
        }
        self.undo.clear();
        self.net.heal();
    }

    /// Restarts each process whose disk has failed, as systemd would. Unsynced writes are lost.
    pub fn restart_failed(&mut self, now: u64, nodes: &mut [Node], oracle: &Oracle) {
        if !now.is_multiple_of(20) {
            return;
        }
        for (at, node) in nodes.iter_mut().enumerate() {
            let failed = node.runs() && node.core().is_some_and(|core| core.shared.failed.borrow().is_some());
            if failed {
                oracle.note(|| format!("node {} ends: its store failed", node.id));
                node.power_cut();
                self.undo.push((now + 300, Undo::Start(at)));
            }
        }
    }

    fn undone(&mut self, now: u64, undo: Undo, nodes: &mut [Node], oracle: &Oracle) {
        match undo {
            Undo::Start(at) if !nodes[at].is_up() => nodes[at].start(),
            Undo::Start(_) => {}
            Undo::Resume(at) => {
                oracle.note(|| format!("node {} goes on", nodes[at].id));
                let suspended = nodes[at].paused.take() == Some(Pause::Suspend);
                let leads = nodes[at].leads().is_some_and(|term| term < oracle.last_term());
                self.counts.overtaken += u64::from(suspended && leads);
            }
            Undo::Links => {
                oracle.note(|| "links heal".to_owned());
                self.net.heal();
            }
            Undo::Hear(at) => {
                oracle.note(|| format!("node {} hears again", nodes[at].id));
                self.net.heal();
                self.undo.push((now + 1, Undo::CutAgain(at, oracle.last_index(), now + 2_500)));
            }
            Undo::CutAgain(at, missed, latest) => self.cut_again(now, at, missed, latest, nodes, oracle),
            Undo::Back(at, epoch) => {
                let node = nodes[at].id;
                self.counts.ended_cut += u64::from(epoch.is_some_and(|epoch| oracle.has_ended(node, epoch)));
                oracle.note(|| format!("node {node} is back"));
                self.net.heal();
            }
            Undo::Disk(at) => nodes[at].folder.disk.set_slow(0),
        }
    }

    fn inject(&mut self, now: u64, nodes: &mut [Node], oracle: &Oracle) {
        match self.rng.below(100) {
            0..=16 => self.kill(now, nodes, oracle),
            17..=28 => self.cut_power(now, nodes, oracle),
            29..=42 => self.pause(now, nodes, oracle),
            43..=69 if self.is_flapping() => {}
            43..=49 => self.flap(now, nodes, oracle),
            50..=69 => self.break_links(now, nodes, oracle),
            70..=81 => self.hurt_disk(now, nodes, oracle),
            82..=91 => self.snapshot(nodes, oracle),
            _ => self.transfer(nodes, oracle),
        }
    }

    /// Chooses the node for the next fault: the leader about one time in three, otherwise any node.
    fn victim(&mut self, nodes: &[Node]) -> usize {
        let leader = nodes.iter().position(|node| node.leads().is_some());
        match leader {
            Some(leader) if self.rng.permille(350) => leader,
            _ => self.rng.below(nodes.len() as u64) as usize,
        }
    }

    /// Draws the duration of a fault, in ms. It is often shorter than an election timeout, and sometimes outlasts a
    /// lease.
    fn outage(&mut self) -> u64 {
        match self.rng.below(10) {
            0..=3 => self.rng.between(5, 250),
            4..=7 => self.rng.between(250, 3_000),
            _ => self.rng.between(3_000, 15_000),
        }
    }

    fn kill(&mut self, now: u64, nodes: &mut [Node], oracle: &Oracle) {
        let at = self.victim(nodes);
        if nodes[at].is_up() {
            oracle.note(|| format!("node {} is killed", nodes[at].id));
            nodes[at].kill();
            self.counts.kills += 1;
            let after = self.outage();
            self.undo.push((now + after, Undo::Start(at)));
        }
    }

    fn cut_power(&mut self, now: u64, nodes: &mut [Node], oracle: &Oracle) {
        let all = self.rng.permille(300);
        let one = self.victim(nodes);
        for (at, node) in nodes.iter_mut().enumerate() {
            if node.is_up() && (all || at == one) {
                oracle.note(|| format!("node {} loses power", node.id));
                node.power_cut();
                self.counts.power_cuts += 1;
                let after = self.outage().min(5_000);
                self.undo.push((now + after, Undo::Start(at)));
            }
        }
    }

    fn pause(&mut self, now: u64, nodes: &mut [Node], oracle: &Oracle) {
        let at = self.victim(nodes);
        if !nodes[at].runs() {
            return;
        }
        let suspends = if nodes[at].leads().is_some() { 500 } else { 250 };
        let pause = if self.rng.permille(suspends) { Pause::Suspend } else { Pause::Stop };
        let long = self.rng.between(6_000, 18_000);
        let after = if self.rng.permille(300) { long } else { self.outage() };
        oracle.note(|| format!("node {} stands still: {pause:?} {after} ms", nodes[at].id));
        nodes[at].paused = Some(pause);
        self.counts.pauses += 1;
        self.undo.push((now + after, Undo::Resume(at)));
    }

    fn break_links(&mut self, now: u64, nodes: &[Node], oracle: &Oracle) {
        let ids: Vec<u64> = nodes.iter().map(|node| node.id).collect();
        let kind = self.rng.below(6);
        oracle.note(|| format!("links break: {kind}"));
        self.net.heal();
        self.counts.links += 1;
        let cut = Link { cut: true, ..Link::default() };
        let one = ids[self.victim(nodes)];
        let mut order = ids.clone();
        self.rng.shuffle(&mut order);
        let half = order.len() / 2;
        let lost = Link { lost: self.rng.between(20, 400), ..Link::default() };
        let slow = Link { slow_ms: self.rng.between(20, 400), ..Link::default() };
        let incoming = self.rng.permille(500);
        for from in &ids {
            for to in ids.iter().filter(|to| *to != from) {
                let side = |id: &u64| order.iter().position(|one| one == id).is_some_and(|at| at < half);
                let link = match kind {
                    // Two halves, one isolated node, or one node cut in one direction.
                    0 if side(from) != side(to) => cut,
                    1 if *from == one || *to == one => cut,
                    2 if (incoming && *to == one) || (!incoming && *from == one) => cut,
                    // A bridge: all nodes reach only the first in the order.
                    3 if *from != order[0] && *to != order[0] => cut,
                    4 => lost,
                    5 => slow,
                    _ => continue,
                };
                self.net.set_link(*from, *to, link);
            }
        }
        let after = self.outage();
        self.undo.push((now + after, Undo::Links));
    }

    /// Cuts a node's links, or only its incoming ones. Later lets it catch up, and then isolates it again immediately.
    fn flap(&mut self, now: u64, nodes: &[Node], oracle: &Oracle) {
        let at = self.victim(nodes);
        self.counts.flaps += 1;
        let deaf = self.rng.permille(600);
        self.undo.retain(|(_, undo)| !matches!(undo, Undo::Links));
        self.net.heal();
        self.isolate(nodes[at].id, deaf, nodes, oracle);
        let back = now + self.rng.between(700, 4_000);
        self.undo.push((back, Undo::Hear(at)));
    }

    /// Returns whether a node is going through the fault that isolates it, reconnects it and isolates it again. Other
    /// link faults must not disturb that sequence.
    fn is_flapping(&self) -> bool {
        self.undo.iter().any(|(_, undo)| matches!(undo, Undo::Hear(_) | Undo::CutAgain(..) | Undo::Back(..)))
    }

    fn cut_again(&mut self, now: u64, at: usize, missed: LogIndex, latest: u64, nodes: &[Node], oracle: &Oracle) {
        let node = &nodes[at];
        let caught_up = oracle.applied_by(node.id) >= missed;
        if !caught_up && now < latest {
            return self.undo.push((now + 1, Undo::CutAgain(at, missed, latest)));
        }
        self.counts.caught_up += u64::from(caught_up);
        self.isolate(node.id, false, nodes, oracle);
        let lease = node.with_core(|core| core.shared.lease.borrow().clone()).flatten();
        let after = self.rng.between(3_000, 11_000);
        self.undo.push((now + after, Undo::Back(at, lease.map(|lease| lease.epoch()))));
    }

    fn isolate(&self, one: u64, only_deaf: bool, nodes: &[Node], oracle: &Oracle) {
        oracle.note(|| format!("node {one} is cut off, deaf only: {only_deaf}"));
        let cut = Link { cut: true, ..Link::default() };
        for other in nodes.iter().filter(|node| node.id != one) {
            self.net.set_link(one, other.id, if only_deaf { Link::default() } else { cut });
            self.net.set_link(other.id, one, cut);
        }
    }

    fn hurt_disk(&mut self, now: u64, nodes: &[Node], oracle: &Oracle) {
        let at = self.victim(nodes);
        self.counts.disks += 1;
        if self.rng.permille(250) {
            oracle.note(|| format!("node {}: the next sync fails", nodes[at].id));
            nodes[at].folder.disk.fail_next_sync();
        } else {
            let ms = self.rng.between(5, 600);
            oracle.note(|| format!("node {}: a slow disk, {ms} ms", nodes[at].id));
            nodes[at].folder.disk.set_slow(ms);
            let after = self.outage();
            self.undo.push((now + after, Undo::Disk(at)));
        }
    }

    fn snapshot(&mut self, nodes: &[Node], oracle: &Oracle) {
        let node = &nodes[self.victim(nodes)];
        if let (true, Some(core), Some(runtime)) = (node.runs(), node.core(), node.runtime()) {
            oracle.note(|| format!("node {} is asked for a snapshot", node.id));
            self.counts.snapshots += 1;
            runtime.spawn(async move { core.raft.trigger().snapshot().await.is_ok() });
        }
    }

    fn transfer(&mut self, nodes: &[Node], oracle: &Oracle) {
        let to = nodes[self.rng.below(nodes.len() as u64) as usize].id;
        let leads = |node: &&Node| node.runs() && node.core().is_some_and(|core| core.raft.is_leader());
        let Some(node) = nodes.iter().find(leads) else { return };
        if let (Some(core), Some(runtime)) = (node.core(), node.runtime()) {
            oracle.note(|| format!("node {} is to hand over to {to}", node.id));
            self.counts.transfers += 1;
            runtime.spawn(async move { core.raft.trigger().transfer_leader(to).await.is_ok() });
        }
    }
}
