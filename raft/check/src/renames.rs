//! A model of renames on a share (protocol rules 8.9 and 8.10). Three nodes each run one job on three names. A step is
//! one system call. One node may lose its lease at any step, and may then still make one call. A fence restores what
//! that node has set aside.
//!
//! Properties: only a replacement destroys a file, each file ends with one name, and no two workers get the same file.
//!
//! Bounds: putting a file back is one step, and no job renames the target of another. So the model leaves out a crash
//! between a link and its unlink, after which the new name is taken away before the fence. The file then comes back.

mod step;

use stateright::{Model, Property};

use crate::explore::{has_actions, impl_transitions};

/// An index into the names. Only name 0 has a file at the start.
pub type Name = usize;
/// An upload's file has the number of its node.
type File = usize;

const NODES: usize = 3;
const OLD_FILE: File = NODES;

/// Selects the real rules, or a mutant with one broken rule that the search must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Product,
    /// Links the source to the target, and then unlinks the source.
    LinksAndUnlinks,
    /// Renames to a target that was free at its last look.
    ChecksAndRenames,
    /// Renames directly, and takes a failure for a lost reply if the file is at the target.
    TrustsTheTarget,
    /// Lets SMB's client unlink a target that it cannot rename over.
    RenamesOverOpenFile,
    /// The fence deletes what was set aside, as it deletes staged files.
    FenceDeletes,
    /// The fence restores a file that has reached its target.
    FenceIgnoresTarget,
    /// The fence leaves the side name usable for the frozen node.
    FenceLeavesSideName,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Job {
    /// Publishes an upload in one step.
    Upload(Name),
    /// Publishes an upload at name 0, where a rename cannot replace an open file.
    UploadOnSmb,
    /// Renames name 0 to a name that must be free.
    Rename(Name),
    PosixRename(Name),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    Call(usize),
    /// The share refuses the call that gives a file its new name.
    Refuse(usize),
    Expire(usize),
    Fence,
}

/// The next call of a job or of the fence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Call {
    #[default]
    Look,
    Take,
    Place,
    PutBack,
    Unlink,
    Done,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Worker {
    next: Call,
    seen: Option<File>,
    aside: Option<File>,
    /// The file that the job has renamed with success.
    renamed: Option<File>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ModelState {
    names: [Option<File>; 3],
    /// The files that stay under a visible side name, because their own was taken.
    beside: Vec<File>,
    /// Whether each file was published, and nobody has asked to replace it since.
    is_owed: [bool; NODES + 1],
    workers: [Worker; NODES],
    expired: Option<usize>,
    fence: Worker,
}

pub struct RenamesModel {
    pub variant: Variant,
    pub jobs: [Job; NODES],
}

impl ModelState {
    fn names_of(&self, file: File) -> usize {
        self.names.iter().flatten().chain(&self.beside).filter(|named| **named == file).count()
    }

    fn workers_with(&self, file: File) -> usize {
        self.workers.iter().filter(|worker| worker.renamed == Some(file)).count()
    }
}

impl Model for RenamesModel {
    impl_transitions!();

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no file is lost", |model, s: &ModelState| {
                has_actions(model, s) || (0..=OLD_FILE).all(|file| !s.is_owed[file] || s.names_of(file) > 0)
            }),
            Property::always("no file has two names", |model, s: &ModelState| {
                has_actions(model, s) || (0..=OLD_FILE).all(|file| s.names_of(file) <= 1)
            }),
            Property::always("no two workers get one file", |_, s: &ModelState| {
                (0..=OLD_FILE).all(|file| s.workers_with(file) <= 1)
            }),
            Property::sometimes("a rename succeeds", |_, s: &ModelState| s.workers_with(OLD_FILE) == 1),
            Property::sometimes("the fence restores a file", |_, s: &ModelState| s.fence.next == Call::PutBack),
        ]
    }
}
