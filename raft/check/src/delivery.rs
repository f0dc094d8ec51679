//! A model of one file's delivery by an automation (protocol rules 23.5 and 23.14). Up to three runners work on the job
//! in turn. A step is one system call, request or log entry.
//!
//! A runner may lose its lease at any step. It then logs nothing, but may make one more call at any later time. A
//! consumer takes files from the target, which at first holds an earlier file with the same bytes. A scan removes unlogged
//! copies, an operator may dismiss the job, and the storage may be replaced by a copy that lacks the hidden files.
//!
//! Properties: the file is delivered at most once, a success means that it was delivered, and it is never lost. On a
//! disk that stays in place there is no doubt.
//!
//! Bounds: one attempt fails, and nobody resends the job. Names and the order of several files are left out.

mod step;

use stateright::{Model, Property};

use crate::explore::{has_actions, impl_transitions};

const RUNNERS: usize = 3;
/// Each attempt has a name of its own for its copy.
const ATTEMPTS: usize = RUNNERS + 1;

/// Selects the real rules, or a mutant with one broken rule that the search must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Product,
    /// Publishes without a log entry. A retry takes equal bytes in the target for its own copy, as below level 15.
    ComparesBytes,
    /// Renames the copy before it is logged.
    RenamesBeforeLog,
    /// The copy waits in the staging folder, which the fence empties.
    WaitsInStaging,
    /// The copy waits in the target's folder, where the consumer removes it.
    WaitsInTarget,
    /// A scan removes the logged copy of a dead runner.
    ScanRemovesLoggedCopy,
    /// A missing copy counts as published, even on another copy of the storage.
    TrustsAnyFolder,
    /// A copy that the fence has put back counts as unpublished.
    TrustsRestoredCopy,
    /// A retry sends the file to a store again if it is not there.
    RepeatsOnStore,
    /// A failed attempt discards a copy that an earlier runner has logged.
    DiscardsInheritedCopy,
}

/// How the target's storage gives a file its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storage {
    /// It renames in one step.
    Disk,
    /// It sets the file aside, links it and unlinks it (protocol rule 8.9).
    Share,
    /// It has no rename, so the upload itself publishes the file.
    Store,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Job {
    /// Copies the file, and removes its source. A job that only copies takes the same steps without the last.
    Move,
    /// Moves within one mount. The source under its side name stands for the copy.
    Rename,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    Call(usize),
    /// The target refuses the runner's attempt before it has had an effect.
    Refuse,
    TakeOver,
    Consume,
    Scan,
    Dismiss,
    ReplaceStorage,
}

/// The next call of a runner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Call {
    #[default]
    Fence,
    Look,
    Hide,
    LogCopy,
    Publish,
    Link,
    Unlink,
    LogDone,
    RemoveSource,
    Unlog,
    Discard,
    Finish(Outcome),
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Outcome {
    Delivered,
    Unknown,
    Gone,
    Dismissed,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Hidden {
    #[default]
    Missing,
    Waiting,
    /// A rename on a share has taken it.
    Aside,
    /// The fence has put it back, which changes its `ctime`.
    Restored,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Runner {
    next: Call,
    /// The index of the copy that it works with.
    copy: usize,
    is_inherited: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ModelState {
    has_source: bool,
    hidden: [Hidden; ATTEMPTS],
    /// Whether the target holds the job's file, and whether it holds the earlier one with the same bytes.
    holds_own: bool,
    holds_equal: bool,
    deliveries: u8,

    logged_copy: Option<usize>,
    is_logged_as_done: bool,
    outcome: Option<Outcome>,

    runners: [Runner; RUNNERS],
    /// The runner with the lease.
    current: usize,
    /// The runners before this one are fenced.
    fenced: usize,
    has_failed: bool,
    is_storage_replaced: bool,
    /// Whether the logged copy's folder is no longer the one that was logged.
    is_folder_replaced: bool,
}

pub struct DeliveryModel {
    pub variant: Variant,
    pub storage: Storage,
    pub job: Job,
}

impl ModelState {
    fn has_hidden_file(&self) -> bool {
        self.hidden.iter().any(|hidden| *hidden != Hidden::Missing)
    }
}

impl Model for DeliveryModel {
    impl_transitions!();

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("the file is delivered at most once", |_, s: &ModelState| s.deliveries <= 1),
            Property::always("a success means a delivery", |_, s: &ModelState| {
                s.outcome != Some(Outcome::Delivered) || s.deliveries == 1
            }),
            Property::always("the file is not lost", |model: &Self, s: &ModelState| {
                s.has_source || s.deliveries > 0 || model.job == Job::Rename && s.has_hidden_file()
            }),
            Property::always("a disk leaves no doubt", |model: &Self, s: &ModelState| {
                s.outcome != Some(Outcome::Unknown) || model.storage != Storage::Disk || s.is_storage_replaced
            }),
            Property::always("the job ends, and no copy stays", |model: &Self, s: &ModelState| {
                let has_copy = model.job != Job::Rename && s.hidden.contains(&Hidden::Waiting);
                has_actions(model, s) || s.outcome.is_some() && !has_copy
            }),
            Property::sometimes("a later runner succeeds after the consumer", |_, s: &ModelState| {
                s.current > 0 && !s.holds_own && s.outcome == Some(Outcome::Delivered)
            }),
        ]
    }
}
