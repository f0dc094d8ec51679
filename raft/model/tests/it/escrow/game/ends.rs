//! Simulates nodes that lose their lease by crashing or pausing, and the recovery: new registrations, removal of
//! staging folders and late usage reports.

use flotilla_model::command::*;
use flotilla_model::*;
use flotilla_quota::{Action, Event};

use super::super::process::*;
use super::{Game, NODES};

impl Game {
    pub(super) fn end_an_epoch(&mut self) {
        let node = self.roll(NODES) as usize;
        let Some(process) = self.current[node].take() else { return };
        let again = self.roll(2) == 0;
        if !again {
            self.world.expire(node as u64 + 1).unwrap();
        }
        self.leave_behind(process);
        if again {
            self.current[node] = self.register_again(node);
        }
    }

    /// Decides at random whether a process that lost its lease has crashed, or is only paused and will resume later.
    pub(super) fn leave_behind(&mut self, process: Process) {
        if self.roll(2) == 0 {
            let caught: Amount = process.caught.iter().map(|file| Amount::new(file.size, 1)).sum();
            *self.orphans.entry((process.node, process.epoch)).or_default() += process.staged() + caught;
        } else {
            self.ended.push(process);
        }
    }

    pub(super) fn register_again(&mut self, node: usize) -> Option<Process> {
        let id = NodeId(node as u64 + 1);
        let row = self.world.state.node(id).unwrap();
        let runs_still = self.ended.iter().any(|process| process.node == id);
        // A process that is still running registers with its own start number. A new process has a later one.
        let start = if runs_still { row.start } else { row.start + 1 };
        let command =
            RegisterNode { node: id, store: 1, nonce: 1, start, replaces: row.last_epoch, version: "test".into() };
        self.seen.commands += 1;
        self.world.run(Command::RegisterNode(command)).unwrap();
        Some(Process::new(id, self.world.epoch(id.0)))
    }

    pub(super) fn fence_or_settle_dead(&mut self) {
        if self.roll(2) == 0 {
            self.fence();
        } else if !self.ended.is_empty() {
            let at = self.roll(self.ended.len() as u64) as usize;
            self.thaw(at);
        }
    }

    pub(super) fn fence(&mut self) {
        let row = self.row();
        let state = &self.world.state;
        let dead = row.holders.iter().find(|(key, holder)| !state.epoch_alive(key.0, key.1) && !holder.fenced);
        let Some(((node, epoch), _)) = dead else { return };
        let (node, epoch) = (*node, *epoch);
        self.orphans.remove(&(node, epoch));
        self.seen.fenced += 1;
        for process in self.ended.iter_mut().filter(|process| (process.node, process.epoch) == (node, epoch)) {
            // The staging folder is gone, with its staged and captured files.
            process.uploads.iter_mut().for_each(|upload| upload.written = 0);
            while let Some(file) = process.caught.pop() {
                process.note(Event::Mark);
                process.note(Event::EndCapture(file.token));
            }
        }
        self.admin(AccountCommand::Fenced(FenceReport { account: self.account, node, epoch })).unwrap();
    }

    /// Resumes a paused process that has lost its lease. Its pending commands are refused as stale. It deletes its
    /// temporary files and sends its final usage report.
    pub(super) fn thaw(&mut self, at: usize) {
        let mut process = self.ended.swap_remove(at);
        while let Some(flight) = process.flights.pop() {
            let reply = self.run(process.id(flight.number), flight.command.clone());
            assert!(matches!(reply, Err(Refusal::StaleEpoch { .. }) | Ok(CommandOutput::Nothing)), "{reply:?}");
            process.note(Event::Replied(flight.errand, None));
        }
        self.end_in_place(&mut process);
        while let Some(upload) = process.uploads.pop() {
            process.note(Event::End(upload.number));
        }
        // The process measures its captured files late. A credit that comes after a scan changes nothing.
        while !process.caught.is_empty() {
            self.measure(&mut process);
        }
        if process.book.is_none() {
            return;
        }
        if process.left.is_none() {
            process.note(Event::Leave);
        }
        let Some(Action::Propose(_, command)) = process.note(Event::Reconcile(&self.world.state)).pop() else {
            return assert!(process.book().is_finished(&self.world.state), "seed {}: {:#?}", self.seed, process.book);
        };
        self.seen.late += 1;
        for _ in 0..1 + self.roll(2) {
            self.admin(command.clone()).unwrap();
        }
    }
}
