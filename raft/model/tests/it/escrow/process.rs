//! One process of a node: its book, which has the product's rules, and its files and commands, which the game moves.

use std::collections::BTreeMap;

use flotilla_book::{Action, Book, Errand, Event, Spender, Want};
use flotilla_model::command::*;
use flotilla_model::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadStage {
    Running,
    /// It asks for the room of a write of this size.
    Asks(i64),
    /// Its staged file is still there.
    Refused,
}

#[derive(Clone, Debug)]
pub struct Upload {
    pub number: u64,
    pub size: i64,
    pub written: i64,
    pub stage: UploadStage,
}

/// A file taken from its name: on the disk until it is measured and unlinked.
#[derive(Clone, Copy, Debug)]
pub struct Caught {
    pub token: u64,
    pub inode: u64,
    pub size: i64,
}

/// A file that is written in place. Growth beyond what it was charged for is charged.
#[derive(Clone, Copy, Debug)]
pub struct OpenFile {
    pub charged: i64,
    /// The last scan when that was looked up.
    pub known_at: LogIndex,
}

/// A write in place that is charged and not on the disk yet.
#[derive(Debug)]
pub struct Writing {
    pub inode: u64,
    pub to: i64,
    pub charge: u64,
    pub scan: LogIndex,
}

/// A command on its way; repeated under its number until answered.
#[derive(Debug)]
pub struct Flight {
    pub number: u64,
    pub command: Command,
    pub errand: Errand,
    /// It was applied, whether its answer came or not.
    pub applied: bool,
}

#[derive(Debug, Default)]
pub struct Process {
    pub node: NodeId,
    pub epoch: Epoch,
    pub session: Option<(SessionId, Spender)>,
    pub book: Option<Book>,
    /// The session has left the book, at this count of changes.
    pub left: Option<u64>,
    /// The state that the node has applied.
    pub view: State,
    pub uploads: Vec<Upload>,
    pub caught: Vec<Caught>,
    pub open: BTreeMap<u64, OpenFile>,
    pub writing: Vec<Writing>,
    /// Removed files that are open here still: unlinked, and on the disk.
    pub held: Vec<Caught>,
    /// Renames and shrinks that are on the disk and not over yet: whether each shrinks.
    pub moving: Vec<bool>,
    /// Since the last parcel something was over that disturbs a scan; and a shrink among it.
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

    pub fn book(&self) -> &Book {
        self.book.as_ref().unwrap()
    }

    /// For events that send nothing.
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
        self.note(Event::Raise { upload, want: Want::More(more), limits })
    }

    pub fn store(&mut self, upload: u64) {
        self.note(Event::Publish(upload));
        self.note(Event::End(upload));
    }

    /// Inode of an upload, from its first byte on.
    pub fn inode_of(&self, upload: u64) -> u64 {
        (self.epoch.0 << 32) + upload
    }

    pub fn staged(&self) -> Amount {
        self.uploads.iter().map(|upload| Amount::new(upload.written, i64::from(upload.written > 0))).sum()
    }

    /// What lies in staging and is counted; what is stored, or may be, and not settled; credits that are not settled, and what may not be.
    pub fn unsettled(&self) -> [Amount; 3] {
        let Some(book) = &self.book else { return [Amount::ZERO; 3] };
        let taken = self.caught.iter().chain(&self.held).map(|file| Amount::new(file.size, 1)).sum();
        let mut spent = book.unsettled().stored();
        let mut credits: Amount = book.unsettled().credits().iter().map(|credit| credit.amount).sum();
        for parcel in self.flights.iter().filter(|flight| !flight.applied).filter_map(Flight::parcel) {
            spent += parcel.reported + parcel.spent.iter().map(|part| part.1).sum();
            credits += parcel.credits.iter().map(|credit| credit.amount).sum();
        }
        // A write that was charged for nothing may land before the one that was charged for it.
        let writing = self.writing.iter().map(|writing| book.held(writing.charge)).sum();
        // What was made shorter is counted until its mark is heard.
        let shorter = if self.moving.contains(&true) || self.shrunk { Amount::new(1 << 40, 0) } else { Amount::ZERO };
        [taken, spent + writing, credits + writing + shorter]
    }

    pub fn id(&self, number: u64) -> CommandId {
        let answered_below = self.flights.iter().map(|flight| flight.number).min().unwrap_or(number);
        CommandId::Node { node: self.node, epoch: self.epoch, number, answered_below }
    }

    pub fn send(&mut self, errand: Errand, command: Command) {
        self.commands += 1;
        self.flights.push(Flight { number: self.commands, command, errand, applied: false });
        match errand {
            Errand::Grant => _ = self.note(Event::Numbered(self.commands)),
            Errand::Parcel => (self.moved, self.shrunk) = (false, false),
            Errand::Word | Errand::Last => {}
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
