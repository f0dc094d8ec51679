//! A model of partners and a collector that use one name on a file system (protocol rules 11.5, 11.12 and 11.13). Three
//! jobs run at once. A step is one request, or one piece of the copy at an append's CLOSE. A partner may be killed
//! before its CLOSE. [`flotilla_drafts::decide`] chooses what each OPEN does.
//!
//! Properties: acknowledged bytes keep a name until they are downloaded or replaced, the file consists of whole records,
//! and no two jobs get one lock.
//!
//! Bounds: each record has two pieces, and no node dies. No search has a RENAME beside a replacement, because a file
//! system renames on no condition. [`crate::replace`] has the kept parts of the mode `resumable`.

mod step;

use flotilla_drafts::{Action, Mode, Told};
use stateright::{Model, Property};

use crate::explore::impl_transitions;

const JOBS: usize = 3;
/// The owner of the record that the file may have at the start.
const YESTERDAY: usize = JOBS;

/// Selects the real rules, or a mutant with one broken rule that the search must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Product,
    /// REMOVE takes whatever has the name.
    RemovesAnyVersion,
    /// An append may copy its pieces between the check and the RENAME.
    TakesWithoutLock,
    /// CLOSE succeeds although its file has lost its name.
    IgnoresLostName,
    /// Each WRITE of an append goes into the stored file.
    AppendsInPlace,
    /// Two appends may copy their pieces in turns.
    CopiesWithoutLock,
    /// An exclusive OPEN leaves the name free until CLOSE.
    TakesNameAtClose,
    /// The default mode allows resumes.
    Resumes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Job {
    /// Opens with APPEND, as `curl -a` does.
    Append,
    /// Asks for the size and writes there, as JSch does.
    AppendAtSize,
    /// Asks for the size and sends only the rest of its file, as `curl -C -` does.
    Resume,
    Replace,
    /// Opens with EXCL.
    Lock,
    /// Downloads the file, and removes it.
    Collect,
    /// Downloads the file, and renames it to where nobody fetches it.
    Archive,
    /// Downloads the file in another session of the collector's pool.
    Fetch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    Next(usize),
    Kill(usize),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Request {
    /// A STAT, or a download.
    #[default]
    Look,
    Open,
    Write(usize),
    Close,
    Copy(usize),
    Check,
    Take,
    Succeeded,
    Failed,
}

/// The job whose record it is part of, and its place in that record.
type Piece = (usize, usize);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct File {
    /// The job that has made the file.
    inode: usize,
    pieces: Vec<Piece>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Worker {
    next: Request,
    told: Told,
    action: Option<Action>,
    /// The file that the job has opened, downloaded or begun to copy into.
    file: Option<File>,
    draft: Vec<Piece>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ModelState {
    named: Option<File>,
    workers: [Worker; JOBS],
    /// The versions that the collector's user has downloaded.
    downloaded: Vec<File>,
    /// The pieces that a replacement has taken away on purpose.
    replaced: Vec<Piece>,
    lock_holders: usize,
}

pub struct CollectModel {
    pub variant: Variant,
    pub jobs: [Job; JOBS],
    pub has_old_file: bool,
}

impl CollectModel {
    fn mode(&self) -> Mode {
        match self.variant {
            Variant::AppendsInPlace => Mode::Direct,
            Variant::Resumes => Mode::Resumable,
            _ => Mode::default(),
        }
    }
}

impl ModelState {
    fn has_kept(&self, piece: Piece) -> bool {
        let mut files = self.named.iter().chain(&self.downloaded);
        self.replaced.contains(&piece) || files.any(|file| file.pieces.contains(&piece))
    }

    fn is_taking(&self) -> bool {
        self.workers.iter().any(|worker| worker.next == Request::Take)
    }

    fn is_copying(&self) -> bool {
        self.workers.iter().any(|worker| matches!(worker.next, Request::Copy(_)))
    }
}

impl Model for CollectModel {
    impl_transitions!();

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("acknowledged bytes keep a name", |model: &Self, s: &ModelState| {
                (0..JOBS).all(|job| {
                    let is_partner = !matches!(model.jobs[job], Job::Collect | Job::Archive | Job::Fetch);
                    let is_acknowledged = is_partner && s.workers[job].next == Request::Succeeded;
                    !is_acknowledged || (s.has_kept((job, 0)) && s.has_kept((job, 1)))
                })
            }),
            Property::always("the file consists of whole records", |_, s: &ModelState| {
                let mut records = s.named.iter().flat_map(|file| file.pieces.chunks(2));
                s.is_copying() || records.all(|record| record == [(record[0].0, 0), (record[0].0, 1)])
            }),
            Property::always("no two jobs get one lock", |_, s: &ModelState| s.lock_holders <= 1),
            Property::sometimes("the first job succeeds", |_, s: &ModelState| s.workers[0].next == Request::Succeeded),
        ]
    }
}
