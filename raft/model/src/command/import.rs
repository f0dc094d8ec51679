//! The steps of an import. Each is idempotent, so an importer that was killed sends them all again.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Cidr, GroupSpec, ImportedRecord, LogIndex, Name, NewSecret, PasswordDigest, UserSpec, Username};

/// The maximum number of users in one [`RunStep::Stage`]. Each touches 24 rows.
pub const MAX_STAGED_USERS: usize = 80;
/// The maximum number of users in one [`RunStep::NoteRows`].
pub const MAX_NOTED_ROWS: usize = 250;

/// Begins an import run, or returns the existing run of the same plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginRun {
    pub source: Name,
    pub plan: [u8; 32],
    /// The source's latest import that was in effect when the plan was made. The command is refused if that has
    /// changed.
    pub follows: LogIndex,
    pub to_create: u64,
    /// The encrypted key with which the digests of the imported passwords were computed.
    pub sealed_key: Vec<u8>,
}

/// Applies one step of an import run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvanceRun {
    pub source: Name,
    pub run: LogIndex,
    pub step: RunStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunStep {
    /// Creates hidden users.
    Stage(Vec<ImportedUser>),
    /// Makes all hidden users that [`RunStep::Stage`] created visible at once.
    Show,
    /// Changes an existing user, if the user is still at the `revision` that it had when the import was planned.
    Change {
        user: Box<ImportedUser>,
        revision: LogIndex,
    },
    /// Disables a user that the import source no longer has, if the user is still at `revision`.
    Disable {
        username: Username,
        revision: LogIndex,
    },
    Finish,
    /// Undoes this import for the next batch of users. With `all`, earlier imports from the same source are undone too.
    Undo {
        all: bool,
    },
    /// Like [`RunStep::Stage`], with secrets.
    StageWith(Vec<(ImportedUser, UserSecrets)>),
    /// Like [`RunStep::Change`], with new secrets.
    ChangeWith {
        user: Box<ImportedUser>,
        revision: LogIndex,
        secrets: UserSecrets,
    },
    /// Stores a record if it is still at `revision`, which is 0 for a new one. Records precede the users.
    Record {
        record: ImportedRecord,
        revision: LogIndex,
    },
    /// Like [`RunStep::ChangeWith`], for a user whom an admin has edited. The edited fields keep their values.
    Merge {
        user: Box<ImportedUser>,
        revision: LogIndex,
        secrets: UserSecrets,
    },
    /// Takes credentials from a user whose row cannot be imported, if the user is still at `revision`.
    Revoke {
        username: Username,
        revision: LogIndex,
        revoked: LostCredentials,
    },
    /// Records why the source's last round has failed, or that it has succeeded. It belongs to no run.
    Report {
        failure: Option<String>,
    },
    /// Like [`RunStep::Revoke`]. It also takes the rights that the source has given, and that `row` lacks.
    Narrow {
        username: Username,
        revision: LogIndex,
        revoked: LostCredentials,
        row: Box<UserSpec>,
    },
    /// Like [`RunStep::Record`], for a group that is not replaced as a whole.
    ChangeGroup {
        change: Box<GroupChange>,
        revision: LogIndex,
    },
    /// Stores a [`crate::Suspension`]. It precedes the records.
    Suspend {
        username: Username,
        reason: String,
        locks_out: bool,
    },
    /// Ends a suspension. It follows the changes of users.
    Resume {
        username: Username,
    },
    /// Records that another round is due within this time, or that none is. It belongs to no run.
    Follow {
        due_in_ms: Option<u64>,
    },
    /// Records when the source has created the row of each user. It may follow the end of the run in effect.
    NoteRows(Vec<(Username, u64)>),
    /// Records the source's [`crate::SourceColumns`]. It may follow the end of the run in effect.
    NoteColumns(BTreeMap<String, String>),
    /// Like [`RunStep::Record`], but removes a list entry that the source has brought and no longer has.
    RemoveListEntry {
        range: Cidr,
        revision: LogIndex,
    },
    /// Records the source's [`crate::SourceDirectory`]. It belongs to no run.
    NoteDirectory {
        directory: String,
        has_waiting_rows: bool,
    },
    /// Records the source's [`crate::DeletedRows`]. It belongs to no run.
    NoteDeletedRows {
        directory: String,
        names: BTreeSet<u64>,
    },
    /// Says whether the source owns its users. It may come without a run.
    OwnUsers(bool),
    /// Lets the user's server remove these imported groups, as far as that is safe. It belongs to no run.
    HandOverGroups {
        username: Username,
        groups: Vec<Name>,
    },
    /// Writes a row to an existing user. From feature level `FIELD_WRITERS` on, it replaces `Change`, `ChangeWith` and
    /// `Merge`.
    Write(Box<RowWrite>),
    /// Like [`RunStep::Disable`], and records that the user's row has vanished.
    Vanish {
        username: Username,
        revision: LogIndex,
    },
    /// Like [`RunStep::Record`], for an edited folder or list entry. The held fields keep their values.
    FollowRecord {
        record: ImportedRecord,
        revision: LogIndex,
    },
    /// Records the source's [`crate::SourceMapping`]. It may follow the end of the run in effect.
    NoteMapping {
        fields: BTreeSet<String>,
        directories: BTreeSet<String>,
    },
    /// Records that no further round is expected. It belongs to no run.
    Retire,
}

/// A row for an existing user, who must still be at `revision`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowWrite {
    pub user: ImportedUser,
    pub revision: LogIndex,
    pub secrets: UserSecrets,
    pub mode: RowMode,
}

/// What a row does to the values that others have written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RowMode {
    KeepsHeld,
    /// It replaces the held fields. The fields that the source does not map stay.
    Overwrites,
    /// It is the row of a new user, who inherits nothing from the stored one.
    Renews,
}

/// A group as its source has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupChange {
    pub name: Name,
    pub group: GroupSpec,
    /// Whether the record is refused. Otherwise the stored group also takes the changes to the fields that are not held.
    pub only_revokes: bool,
}

impl RunStep {
    /// Returns whether the step needs feature level `IMPORT_REVOCATIONS`.
    pub fn needs_revocations(&self) -> bool {
        use RunStep::{ChangeGroup, Follow, Narrow, Resume, Suspend};
        matches!(self, Narrow { .. } | ChangeGroup { .. } | Suspend { .. } | Resume { .. } | Follow { .. })
            || self.is_note()
    }

    /// Returns whether the step holds a directory back, which needs feature level `SEPARATE_SOURCES`.
    pub(crate) fn is_for_directory(&self) -> bool {
        matches!(self, RunStep::NoteDirectory { .. } | RunStep::NoteDeletedRows { .. })
    }

    /// Returns whether the step changes who decides about a user, which needs feature level `SINGLE_OWNERS`.
    pub(crate) fn changes_owner(&self) -> bool {
        matches!(self, RunStep::OwnUsers(_) | RunStep::HandOverGroups { .. } | RunStep::Retire)
    }

    pub(crate) fn needs_field_writers(&self) -> bool {
        use RunStep::{FollowRecord, NoteMapping, Retire, Vanish, Write};
        matches!(self, Write(_) | Vanish { .. } | FollowRecord { .. } | NoteMapping { .. } | Retire)
    }

    pub(crate) fn is_note(&self) -> bool {
        matches!(self, RunStep::NoteRows(_) | RunStep::NoteColumns(_) | RunStep::NoteMapping { .. })
    }

    pub(crate) fn needs_merges(&self) -> bool {
        matches!(self, RunStep::Merge { .. } | RunStep::Revoke { .. } | RunStep::Report { .. })
    }
}

/// The credentials that a user has here, and no longer at its source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostCredentials {
    /// Lines of `authorized_keys`.
    pub keys: Vec<String>,
    pub password: bool,
}

/// A user as read from an import source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedUser {
    pub username: Username,
    /// The user's fields. The hash may be omitted if `password` matches the stored password's digest.
    pub spec: UserSpec,
    /// The password's digest, or `None` if the user has no password.
    pub password: Option<PasswordDigest>,
}
/// The secrets of an imported user that the cluster does not have yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserSecrets {
    pub filesystem: NewSecret,
    /// An enrolment for one-time codes. It replaces no existing one.
    pub totp: Option<super::NewTotp>,
}

impl UserSecrets {
    pub const NONE: &UserSecrets = &UserSecrets { filesystem: None, totp: None };
}
