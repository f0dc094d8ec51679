//! Simulates scans of an account that is in use. The directory walk visits the staging area, the two simulated folders
//! and the staging area again, interleaved with all other steps.

use std::collections::BTreeMap;

use flotilla_model::command::*;
use flotilla_model::event::EventKind;
use flotilla_model::*;
use flotilla_quota::ProposalKind;

use super::super::process::*;
use super::{Game, NODES};

/// A deliberate violation of a live scan's rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broken {
    /// The directory walk begins before all nodes have confirmed the scan.
    EarlyWalk,
    /// The scan skips its second visit to the staging folders, at the end of the directory walk.
    NoLastStaging,
    /// A node's report at the end of the scan omits the usage that the node has added.
    EmptyReport,
    SilentRename,
    SilentShrink,
    /// A node does not report a write that began before it confirmed the scan.
    SilentOldWrite,
    /// A node's scan report omits renames and truncations that are still running.
    SilentMoving,
    /// A node's scan report omits writes that began before it confirmed the scan and are still running.
    SilentOldWriting,
    /// After a scan, a node does not re-read the size of its open files, and charges growth from the outdated size.
    KeepsCharged,
    /// A node's scan report omits removed files that are still open.
    SilentHeld,
    /// Removing an open file refunds the size that was charged before the scan, although it may be outdated.
    StaleCredit,
}

/// Each deliberate rule violation, with the seed at which the search for a failing simulation starts.
pub const BROKEN: [(Broken, u64); 11] = [
    (Broken::EarlyWalk, 7_000),
    (Broken::NoLastStaging, 7_000),
    (Broken::EmptyReport, 7_000),
    (Broken::SilentRename, 7_000),
    (Broken::SilentShrink, 7_000),
    (Broken::SilentOldWrite, 8_000),
    (Broken::SilentMoving, 7_000),
    (Broken::SilentOldWriting, 7_100),
    (Broken::KeepsCharged, 8_450),
    (Broken::SilentHeld, 7_000),
    (Broken::StaleCredit, 8_500),
];

#[derive(Default)]
pub struct Walk {
    begun: LogIndex,
    part: u64,
    seen: BTreeMap<u64, i64>,
    staged: BTreeMap<u64, i64>,
    waited: u64,
}

const STAGING_AGAIN: u64 = 3;

impl Walk {
    pub fn is_walking(&self) -> bool {
        (1..=STAGING_AGAIN).contains(&self.part)
    }
}

impl Game {
    pub(super) fn breaks(&self, broken: Broken) -> bool {
        self.rules.broken == Some(broken)
    }

    /// Simulates one step of a scan of an account in use: begins the scan, advances its directory walk, or ends it.
    pub(super) fn live_step(&mut self) {
        let Some(mut walk) = self.walk.take() else { return self.begin_live() };
        let scan = self.row().scan.clone().filter(|scan| scan.begun == walk.begun);
        let Some(live) = scan.and_then(|scan| scan.live) else { return };
        walk.waited += 1;
        if walk.waited > 300 {
            let (account, begun) = (self.account, walk.begun);
            let reason = "somebody does not answer".into();
            self.admin(AccountCommand::ScanGiveUp(ScanGiveUp { account, begun, reason })).unwrap();
            return;
        }
        let may_walk = live.barrier.is_some() || self.breaks(Broken::EarlyWalk);
        if live.walked.is_none() && may_walk && walk.part <= STAGING_AGAIN {
            self.walk_part(&mut walk);
        } else if live.walked.is_none() && live.barrier.is_some() {
            let sum = |files: &BTreeMap<u64, i64>| Amount::new(files.values().sum(), files.len() as i64);
            let walked = WalkTotals { found: sum(&walk.seen), staged: sum(&walk.staged) };
            let walked = ScanWalked { account: self.account, begun: walk.begun, walked };
            if let Err(refusal) = self.admin(AccountCommand::ScanWalked(walked)) {
                let ended = matches!(refusal, Refusal::Account(AccountRefusal::EndedDuringScan { .. }));
                assert!(ended, "seed {}: {refusal}", self.seed);
                return;
            }
        }
        self.walk = Some(walk);
    }

    fn begin_live(&mut self) {
        let row = self.row();
        if self.scan.is_some() || !(self.world.state.wants_scan(&row) || self.roll(4) == 0) {
            return;
        }
        let any = NodeId(1 + self.roll(NODES));
        let node = row.scan.as_ref().map_or(any, |scan| scan.node);
        let epoch = self.world.epoch(node.0);
        let begin = ScanBegin { account: self.account, node, epoch, force: false, live: true };
        if let Ok(CommandOutput::Account(AccountOutput::ScanBegun { begun })) =
            self.admin(AccountCommand::ScanBegin(begin))
        {
            self.walk = Some(Walk { begun, ..Walk::default() });
        }
    }

    fn walk_part(&mut self, walk: &mut Walk) {
        let part = walk.part;
        walk.part += 1;
        let mut found: Vec<(u64, i64)> = Vec::new();
        if part == 1 || part == 2 {
            let here = self.files.iter().filter(|(inode, _)| self.folders.get(inode) == Some(&(part - 1)));
            found.extend(here.map(|(inode, size)| (*inode, *size)));
        } else if part == 0 || !self.breaks(Broken::NoLastStaging) {
            for process in self.current.iter().flatten().chain(&self.ended) {
                found.extend(process.caught.iter().map(|file| (file.inode, file.size)));
                let uploads = process.uploads.iter().filter(|upload| upload.written > 0);
                found.extend(uploads.map(|upload| (process.inode_of(upload.number), upload.written)));
            }
            for (inode, size) in &found {
                let largest = walk.staged.entry(*inode).or_default();
                *largest = (*largest).max(*size);
            }
        }
        for (inode, size) in found {
            let largest = walk.seen.entry(inode).or_default();
            *largest = (*largest).max(size);
        }
    }

    /// Turns a node's scan report into the command to send, and falsifies it if this simulation breaks a reporting
    /// rule.
    pub(super) fn report(&mut self, process: &mut Process, mut word: ScanSettlement) -> AccountCommand {
        if self.breaks(Broken::EmptyReport) {
            let empty = AccountSettlement { account: self.account, since: word.settlement.since, ..Default::default() };
            let accounts = vec![std::mem::replace(&mut word.settlement, empty)];
            process.send(ProposalKind::Notice, Command::Account(AccountCommand::ScanReport(word)));
            return AccountCommand::Settle(Settle { accounts });
        }
        let under_way = [
            (Broken::SilentMoving, !process.moving.is_empty()),
            (Broken::SilentOldWriting, process.writing.iter().any(|writing| writing.scan < word.begun)),
            (Broken::SilentHeld, !process.held.is_empty()),
        ];
        if under_way.iter().any(|(silent, _)| self.breaks(*silent)) {
            word.settlement.disturbed =
                process.moved || under_way.iter().any(|(silent, is)| *is && !self.breaks(*silent));
        }
        AccountCommand::ScanReport(word)
    }

    /// Counts the outcome of a scan in the simulation's statistics. Does nothing while the scan is still running.
    pub(super) fn note_scan(&mut self, sending: Option<[Amount; 3]>) {
        if self.row().scan.is_some() {
            return;
        }
        let says = |fact: fn(&EventKind) -> bool| self.world.last.events.iter().any(|event| fact(&event.fact));
        let taken = says(|fact| matches!(fact, EventKind::AccountScanned { .. }));
        let larger = says(|fact| matches!(fact, EventKind::AccountMarked { reason, .. } if reason.contains("larger")));
        self.seen.live_scans += u64::from(taken);
        self.seen.disturbed += u64::from(!taken);
        self.seen.tried_out += u64::from(larger);
        if taken && !self.row().marked {
            self.seen.exact += 1;
            self.assert_exact(sending);
        }
    }

    /// Asserts that the usage recorded by a scan equals the real usage, allowing for changes that nodes have not
    /// reported yet.
    fn assert_exact(&self, sending: Option<[Amount; 3]>) {
        let Some((least, most)) = self.counted(sending) else { return };
        let used = self.row().used;
        assert!(least.fits(used) && used.fits(most), "seed {}: {used:?} of {least:?} to {most:?}", self.seed);
    }

    /// Returns the lower and upper bound for the account's recorded usage, computed from the real files. They differ by
    /// the refunds that may not have reached the log yet. Returns `None` in simulations where nodes die.
    pub(super) fn counted(&self, sending: Option<[Amount; 3]>) -> Option<(Amount, Amount)> {
        if self.rules.dying {
            return None;
        }
        let all = self.current.iter().flatten().map(Process::unsettled).chain(sending);
        let [taken, spent, credits] = all.reduce(|sum, part| [sum[0] + part[0], sum[1] + part[1], sum[2] + part[2]])?;
        let published = Amount::new(self.files.values().sum(), self.files.len() as i64);
        let least = published + taken - spent;
        Some((least, least + credits))
    }

    /// Restarts all nodes, so that no process that lost its lease can still write.
    fn restart_all(&mut self) {
        for node in 0..NODES as usize {
            if let Some(process) = self.current[node].take() {
                self.world.expire(node as u64 + 1).unwrap();
                self.leave_behind(process);
            }
        }
        while !self.ended.is_empty() {
            self.thaw(0);
        }
        for node in 0..NODES as usize {
            self.current[node] = self.register_again(node);
        }
    }

    /// Checks that a scan with open but idle sessions counts the stored usage to the byte, and reports that it is
    /// exact.
    pub(super) fn scan_in_use_at_rest(&mut self) {
        if self.rules.dying {
            self.restart_all();
        }
        for _ in 0..100 {
            self.fence();
        }
        (self.scan, self.walk) = (None, None);
        let mut since = LogIndex::MAX;
        for round in 0..6_000 {
            for node in 0..NODES as usize {
                let mut process = self.current[node].take().unwrap();
                if process.session.is_none() {
                    self.open(&mut process);
                } else {
                    self.rest_but_stay(&mut process);
                }
                self.current[node] = Some(process);
                self.check();
            }
            if round < 300 {
                since = self.world.index;
                continue;
            }
            self.live_step();
            if self.row().scan_committed > since && !self.row().marked {
                let used = self.row().used;
                assert_eq!(used, self.stored(), "seed {}: {:#?}", self.seed, self.row());
                return;
            }
        }
        panic!("seed {}: is never scanned exactly at rest: {:#?}", self.seed, self.row());
    }
}
