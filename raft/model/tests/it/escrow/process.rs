//! One process of a node: the product's real quota engine, with simulated files and commands.

use std::collections::BTreeMap;

use flotilla_model::command::*;
use flotilla_model::*;
use flotilla_quota::{Action, ChargeAmount, Event, ProposalKind, QuotaEngine, Spender};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadStage {
    Running,
    /// The upload requests quota for a write of this size.
    Asks(i64),
    /// The upload was refused, and its staged file still exists.
    Refused,
}

#[derive(Clone, Debug)]
pub struct Upload {
    pub number: u64,
    pub size: i64,
    pub written: i64,
    pub stage: UploadStage,
}

/// A removed or replaced file that was moved to the staging folder. It stays on disk until its size is read and it is
/// unlinked.
#[derive(Clone, Copy, Debug)]
pub struct Caught {
    pub token: u64,
    pub inode: u64,
    pub size: i64,
}

/// An existing file that is open for writing. Only growth beyond `charged` bytes costs quota.
#[derive(Clone, Copy, Debug)]
pub struct OpenFile {
    pub charged: i64,
    /// The log index of the latest scan at the time when `charged` was read from the file's size.
    pub known_at: LogIndex,
}

/// A write to an existing file that is charged to the quota but has not reached the disk yet.
#[derive(Debug)]
pub struct Writing {
    pub inode: u64,
    pub to: i64,
    pub charge: u64,
    pub scan: LogIndex,
}

/// A command in flight. It is retried under its number until it is answered.
#[derive(Debug)]
pub struct Flight {
    pub number: u64,
    pub command: Command,
    pub errand: ProposalKind,
    /// Whether the command was applied, even if its reply was lost.
    pub applied: bool,
}

#[derive(Debug, Default)]
pub struct Process {
    pub node: NodeId,
    pub epoch: Epoch,
    pub session: Option<(SessionId, Spender)>,
    pub book: Option<QuotaEngine>,
    /// The quota engine's change counter at the time when the session stopped using the engine, or `None` before that.
    pub left: Option<u64>,
    /// The state that the node has applied.
    pub view: State,
    pub uploads: Vec<Upload>,
    pub caught: Vec<Caught>,
    pub open: BTreeMap<u64, OpenFile>,
    pub writing: Vec<Writing>,
    /// Unlinked files that this process still has open, and that are therefore still on the disk.
    pub held: Vec<Caught>,
    /// One item for each operation that has reached the disk but has not completed: `false` for a rename, `true` for a
    /// truncation.
    pub moving: Vec<bool>,
    /// Whether an operation that can make a scan miscount has completed since the last usage report. `shrunk` is set if
    /// it was a truncation.
    pub moved: bool,
    pub shrunk: bool,
    pub flights: Vec<Flight>,
    pub commands: u64,
    pub begun: u64,
}

impl Process {
    pub fn new(node: NodeId, epoch: Epoch) -> Self {
        Process { node, epoch, ..Process::default() }
    }

    pub fn book(&self) -> &QuotaEngine {
        self.book.as_ref().unwrap()
    }

    /// Feeds an event to the quota engine, without sending any command.
    pub fn note(&mut self, event: Event<'_>) -> Vec<Action> {
        self.book.as_mut().unwrap().on(event)
    }

    pub fn spender(&self) -> &Spender {
        &self.session.as_ref().unwrap().1
    }

    pub fn begin_upload(&mut self) -> u64 {
        self.begun += 1;
        self.note(Event::Begin(self.begun));
        self.begun
    }

    pub fn raise(&mut self, upload: u64, more: Amount) -> Vec<Action> {
        let limits = self.spender().limits(&self.view, self.book().key().account);
        self.note(Event::TryCharge { upload, want: ChargeAmount::More(more), limits })
    }

    pub fn store(&mut self, upload: u64) {
        self.note(Event::Publish(upload));
        self.note(Event::End(upload));
    }

    /// Returns the simulated inode number of an upload's file.
    pub fn inode_of(&self, upload: u64) -> u64 {
        (self.epoch.0 << 32) + upload
    }

    pub fn staged(&self) -> Amount {
        self.uploads.iter().map(|upload| Amount::new(upload.written, i64::from(upload.written > 0))).sum()
    }

    /// Returns the amounts that the log may not know about yet, in this order: removed files that are still on disk,
    /// unreported writes, and unreported refunds.
    pub fn unsettled(&self) -> [Amount; 3] {
        let Some(book) = &self.book else { return [Amount::ZERO; 3] };
        let taken = self.caught.iter().chain(&self.held).map(|file| Amount::new(file.size, 1)).sum();
        let mut spent = book.unsettled().stored();
        let mut credits: Amount = book.unsettled().credits().iter().map(|credit| credit.amount).sum();
        for parcel in self.flights.iter().filter(|flight| !flight.applied).filter_map(Flight::parcel) {
            spent += parcel.reported + parcel.spent.iter().map(|part| part.1).sum();
            credits += parcel.credits.iter().map(|credit| credit.amount).sum();
        }
        // A write that needed no charge may land before the write that paid for its range.
        let writing = self.writing.iter().map(|writing| book.held(writing.charge)).sum();
        // A shrunk file stays fully counted until its mark reaches the log.
        let shorter = if self.moving.contains(&true) || self.shrunk { Amount::new(1 << 40, 0) } else { Amount::ZERO };
        [taken, spent + writing, credits + writing + shorter]
    }

    pub fn id(&self, number: u64) -> CommandId {
        let answered_below = self.flights.iter().map(|flight| flight.number).min().unwrap_or(number);
        CommandId::Node { node: self.node, epoch: self.epoch, number, answered_below }
    }

    pub fn send(&mut self, errand: ProposalKind, command: Command) {
        self.commands += 1;
        self.flights.push(Flight { number: self.commands, command, errand, applied: false });
        match errand {
            ProposalKind::Grant => _ = self.note(Event::Numbered(self.commands)),
            ProposalKind::Settlement => (self.moved, self.shrunk) = (false, false),
            ProposalKind::Notice | ProposalKind::FinalSettlement => {}
        }
    }
}

impl Flight {
    fn parcel(&self) -> Option<&AccountSettlement> {
        let Command::Account(command) = &self.command else { return None };
        match command {
            AccountCommand::Settle(settle) => settle.accounts.first(),
            AccountCommand::Answer(answer) => Some(&answer.settlement),
            AccountCommand::Confirm(confirm) => Some(&confirm.settlement),
            AccountCommand::ScanConfirm(word) | AccountCommand::ScanReport(word) => Some(&word.settlement),
            _ => None,
        }
    }
}
