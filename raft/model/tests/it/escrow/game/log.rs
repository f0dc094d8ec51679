//! Carries commands and replies between the quota engines and the log, with repeated deliveries.

use flotilla_model::command::*;
use flotilla_model::*;
use flotilla_quota::{Action, Event, ProposalKind};

use super::super::process::*;
use super::Game;

impl Game {
    pub(super) fn tell(&mut self, process: &mut Process, event: Event<'_>) {
        for action in process.note(event) {
            match action {
                Action::Propose(errand, command) => self.send(process, errand, command),
                Action::Settle(one) => {
                    self.send(
                        process,
                        ProposalKind::Settlement,
                        AccountCommand::Settle(Settle { accounts: vec![one] }),
                    );
                }
                Action::Decided { upload, outcome } => {
                    self.seen.waits_granted += u64::from(outcome.is_ok() && matches!(event, Event::Reconcile(_)));
                    self.seen.refused += u64::from(outcome.is_err());
                    let upload = process.uploads.iter_mut().find(|each| each.number == upload).unwrap();
                    let UploadStage::Asks(chunk) = upload.stage else { panic!("seed {}: nobody asks", self.seed) };
                    upload.written += if outcome.is_ok() { chunk } else { 0 };
                    upload.stage = if outcome.is_ok() { UploadStage::Running } else { UploadStage::Refused };
                }
                // The shortest wait leaves the most writes in flight.
                Action::AwaitWrites(scan) => {
                    process.note(Event::WritesAwaited(scan));
                    self.observe(process);
                }
                Action::Charged | Action::RunsLow(_) | Action::SettlementDue { .. } | Action::Reconcile => {}
            }
        }
    }

    fn send(&mut self, process: &mut Process, errand: ProposalKind, mut command: AccountCommand) {
        match &mut command {
            // Scale the request down to the game's file sizes.
            AccountCommand::Grant(grant) => grant.ahead = Amount::new(self.roll(12) as i64, self.roll(3) as i64),
            AccountCommand::Confirm(_) => self.seen.confirmed += 1,
            AccountCommand::ScanReport(word) => command = self.report(process, word.clone()),
            _ => {}
        }
        process.send(errand, Command::Account(command));
    }

    pub(super) fn observe(&mut self, process: &mut Process) {
        process.view = self.world.state.clone();
        self.tell(process, Event::Reconcile(&process.view.clone()));
    }

    pub(super) fn settle(&mut self, process: &mut Process) {
        self.tell(process, Event::Settle(process.view.applied_index()));
    }

    /// Delivers one command in flight. If its reply is lost, it is delivered again later.
    pub(super) fn deliver(&mut self, process: &mut Process) {
        if process.flights.is_empty() {
            return;
        }
        let at = self.roll(process.flights.len() as u64) as usize;
        let (number, command) = (process.flights[at].number, process.flights[at].command.clone());
        process.flights[at].applied = true;
        self.sending = Some(process.unsettled());
        let reply = self.run(process.id(number), command);
        if self.roll(5) == 0 {
            return;
        }
        let flight = process.flights.swap_remove(at);
        process.view = self.world.state.clone();
        self.tell(process, Event::Replied(flight.errand, Some(&reply)));
        if matches!(flight.command, Command::CloseSession(_)) {
            process.session = None;
        }
    }
}
