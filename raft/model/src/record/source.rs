//! The provenance of imported users: a [`Source`] for each table or file, and an [`Origin`] for each user.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{GroupSpec, LogIndex, Name, User, UserSpec, Username};

/// A table or file that users are imported from, possibly many times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub name: Name,
    /// Log index at which the last run began. The following fields describe that run.
    pub run: LogIndex,
    /// The id of the earlier import run that was in effect when the last run began, or 0 if there was none.
    pub follows: LogIndex,
    /// SHA-256 of the run's plan.
    pub plan: [u8; 32],
    /// Unix milliseconds.
    pub begun_at: u64,
    pub phase: Phase,
    pub to_create: u64,
    pub counts: RunCounts,
}

/// The phase of an import run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// New users are being created, and are still hidden.
    Staging,
    /// The new users are visible, and existing users are being changed.
    Changing,
    Done,
    /// The import is being undone, in order of user name, and the undo has reached the user `after`. With `all`,
    /// earlier imports from the same source are undone too.
    Undoing {
        all: bool,
        after: Option<Username>,
    },
    Undone,
    /// The users are undone. The other records follow in descending order, and the undo has reached `reached`.
    UndoingRecords {
        all: bool,
        reached: Option<crate::RecordKey>,
    },
}

impl Phase {
    /// Returns whether an undo of the run has begun.
    pub(crate) fn is_withdrawn(&self) -> bool {
        !matches!(self, Phase::Staging | Phase::Changing | Phase::Done)
    }
}

/// The numbers of users that an import run has affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunCounts {
    pub created: u64,
    /// Created users that exist but are not visible yet.
    pub hidden: u64,
    pub changed: u64,
    /// Users and other records that an undo deleted or restored.
    pub undone: u64,
    /// Those that an undo skipped, because they were edited manually or their former record is no longer valid.
    pub left: u64,
}

impl Source {
    pub fn is_open(&self) -> bool {
        !matches!(self.phase, Phase::Done | Phase::Undone)
    }

    /// Returns the import run whose result is in effect: the last run, or its predecessor if the last was undone. An
    /// import plan becomes invalid when this value changes.
    pub fn effective_run(&self) -> LogIndex {
        if self.phase == Phase::Undone { self.follows } else { self.run }
    }

    /// Returns the name of the secret that keys a source's password digests.
    pub fn key_name(source: &Name) -> String {
        format!("import:{source}")
    }
}

/// A keyed digest of a password's text at the source.
///
/// It detects a change of that text even after the stored hash was upgraded. An unkeyed digest could be brute-forced as
/// fast as the weak hash that it stands for.
pub type PasswordDigest = [u8; 16];

/// The record of a user's last import. The record remains if the user is deleted manually, so that no later import
/// recreates the user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub username: Username,
    pub source: Name,
    /// The id of the import run that wrote this record, or 0 after that import was undone.
    pub run: LogIndex,
    /// The log index at which the import created the user, or 0 if it overwrote a manually created user.
    pub created: LogIndex,
    /// The user's revision after the import. Any other revision means a manual edit.
    pub revision: LogIndex,
    pub password: Option<PasswordDigest>,
    /// The undo record, or `None` if the run created the user.
    pub before: Option<Box<UndoRecord>>,
}

/// What its source last said about an imported user whom an admin has edited. A field that differs keeps its value.
///
/// A user who was edited before feature level `MERGES_IMPORTS` has no such row until the next run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedValues {
    pub username: Username,
    /// It has no password hash, because [`Origin::password`] stands for the password.
    pub given: UserSpec,
}

/// What [`ImportedValues`] cannot show about an imported user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marks {
    /// Whether an admin or the user has set the password.
    pub has_own_password: bool,
    /// Whether an admin has set the keys of the user's store.
    pub has_own_store: bool,
    /// Whether the row has taken a credential away while another one was held.
    pub has_lost_credential: bool,
    /// Whether the row has vanished, so that the next row of this name may be another person's.
    pub is_gone: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UserMarks {
    pub username: Username,
    pub marks: Marks,
}

/// The fields that a source writes. A source without this record writes all fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceMapping {
    pub source: Name,
    /// The names that [`crate::ByField`] gives to a user's fields.
    pub fields: BTreeSet<String>,
    /// The directories that the rows name in `checked_by`.
    pub directories: BTreeSet<String>,
    /// The log index of the source's first record of this kind. Older users come from an earlier feature level.
    pub since: LogIndex,
    pub is_retired: bool,
}

/// What its source last said about an imported folder or list entry that an admin has edited.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GivenRecord {
    pub given: crate::ImportedRecord,
}

/// What its source last said about an imported group. It counts only after an admin has edited the group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedGroup {
    pub name: Name,
    pub given: GroupSpec,
}

/// A user whom its import or its directory keeps out, because the user may have a right that this source has taken away.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspension {
    pub username: Username,
    pub source: Name,
    pub reason: String,
    /// The values in force that the source gave before its revocations. Later rounds compare the user with them.
    pub given: Vec<UserSpec>,
    /// It is false if the round would have suspended too many users, or an operator has enabled this one since.
    /// It is also false if the row only retains the rights of a user whom the source has disabled.
    pub locks_out: bool,
}

impl Suspension {
    const MAX_REASON_BYTES: usize = 500;
    const LOCKOUT_START: &str = "suspended by";
    /// How the reason begins if `source` is a directory.
    pub(crate) const BY_DIRECTORY: &str = "the directory ";

    /// How the reason ends if an admin must choose between a held field and the source.
    pub(crate) const CHOICE: &str = "or keep the user as it is with `user take-over NAME`";

    /// Returns whether only held fields keep the user out.
    pub(crate) fn is_dispute(&self) -> bool {
        self.reason.ends_with(Self::CHOICE)
    }

    /// Returns whether a held field of the user, or of its group or folder, keeps it out.
    pub(crate) fn waits_for_choice(&self) -> bool {
        self.is_dispute() || self.reason.contains(": held here")
    }

    pub fn is_by_directory(&self) -> bool {
        self.reason.starts_with(Self::BY_DIRECTORY)
    }

    pub(crate) fn shortened(reason: &str) -> String {
        reason[..reason.floor_char_boundary(Self::MAX_REASON_BYTES)].to_owned()
    }

    /// Returns the text of the user's lockout.
    pub(crate) fn lockout(&self) -> Option<String> {
        let import = if self.is_by_directory() { String::new() } else { format!("the import from {}: ", self.source) };
        self.locks_out.then(|| format!("{} {import}{}", Self::LOCKOUT_START, self.reason))
    }
}

impl User {
    /// Returns whether the user's lockout is a [`Suspension`].
    pub fn is_suspended(&self) -> bool {
        self.lockout().is_some_and(|why| why.starts_with(Suspension::LOCKOUT_START))
    }
}

/// A source that an import follows with `--every`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowedSource {
    pub source: Name,
    /// The import counts as stopped after this time, in Unix milliseconds. Its rounds move the time on.
    pub due_at: u64,
}

/// A source whose mapped fields nobody else may change (protocol rule 19.12).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwningSource {
    pub source: Name,
    /// The run that has made the source the owner, or 0 if none was open. An undo of that run ends the ownership.
    pub run: LogIndex,
}

/// What a source's last round means for the directory that checks its users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceDirectory {
    pub source: Name,
    /// The round's `--checked-by`. It may be empty.
    pub directory: String,
    /// Whether the source has a row for which the cluster has no user.
    pub has_waiting_rows: bool,
}

/// The rows that a source has marked as deleted. Its directory creates no user under their names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedRows {
    pub source: Name,
    /// As in [`SourceDirectory`].
    pub directory: String,
    /// The [`DeletedRows::digest`] of each name.
    pub names: BTreeSet<u64>,
}

impl DeletedRows {
    /// The maximum number of names. They must fit into one request.
    pub const MAX_NAMES: usize = 50_000;

    /// Returns what stands for a name in lowercase. Two names with one digest would both be refused.
    pub fn digest(folded: &str) -> u64 {
        let hash = Sha256::digest(folded);
        u64::from_le_bytes(std::array::from_fn(|at| hash[at]))
    }
}

/// What tells the row of an imported user from a later row of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowIdentity {
    pub username: Username,
    /// When the source has created the row, in Unix milliseconds. 0 means that this is not known.
    pub created_at: u64,
}

/// The columns that a source's last round has read. A round that lacks one of them might open accounts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceColumns {
    pub source: Name,
    /// The column of each field.
    pub columns: BTreeMap<String, String>,
}

/// A source whose last round has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportFailure {
    pub source: Name,
    /// The time of the first of the failed rounds, in Unix milliseconds.
    pub since: u64,
    pub reason: String,
}

impl ImportFailure {
    pub const MAX_REASON_BYTES: usize = 1_000;
}

/// A user's state before an import run, which an undo restores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndoRecord {
    /// The user's fields before the import. The password hash is omitted if the import did not change the password.
    pub spec: UserSpec,
    pub kept_password: bool,
    pub password: Option<PasswordDigest>,
    pub standing: ImportState,
}

impl UndoRecord {
    /// Returns the user as created manually, before any import overwrote it. Returns `None` if there is no such record.
    pub(crate) fn made_by_hand(&self) -> Option<&UndoRecord> {
        match &self.standing {
            ImportState::MadeByHand => Some(self),
            ImportState::TakenOver(first) => Some(first),
            _ => None,
        }
    }
}

/// The state of a user name in relation to an import source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImportState {
    Free,
    /// The user is unchanged since it was last imported from this source.
    InStep,
    EditedByHand,
    DeletedByHand,
    MadeByHand,
    OfSource(Name),
    /// The user is unchanged since the last import, but was originally created manually. The value is that original
    /// record. This variant occurs only in an [`UndoRecord`].
    TakenOver(Box<UndoRecord>),
    /// The user was edited, and the value is what its source had last said. This too occurs only in an [`UndoRecord`].
    EditedFrom(Box<UserSpec>),
    /// Like `EditedFrom`, from feature level `FIELD_WRITERS` on.
    MarkedFrom(Box<UserSpec>, Marks),
}

impl ImportState {
    /// Returns the reason why an import must skip a user or another record, which `noun` names.
    pub fn conflict(&self, noun: &str) -> Option<String> {
        match self {
            ImportState::Free | ImportState::InStep | ImportState::TakenOver(_) => None,
            ImportState::EditedByHand | ImportState::EditedFrom(_) | ImportState::MarkedFrom(..) => {
                Some("edited here since the last import".into())
            }
            ImportState::DeletedByHand => Some("deleted here since the last import".into()),
            ImportState::MadeByHand => Some(format!("a {noun} of this name was made here")),
            ImportState::OfSource(other) => Some(format!("a {noun} of this name comes from the source {other}")),
        }
    }
}
