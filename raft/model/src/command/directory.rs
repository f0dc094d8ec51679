//! Commands for users who come from a directory outside the cluster.

use serde::{Deserialize, Serialize};

use crate::{DirectoryLink, HookCredentials, LogIndex, MappedGroups, MemberOf, UserSpec, Username};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryCommand {
    Answer(Box<DirectoryAnswer>),
    /// Lets the directory's next answer replace the fields that admins have edited.
    Reset(Username),
    Identified(Box<IdentifiedAnswer>),
    /// Gives a name to another entry. An empty `entry` removes the link.
    Link(DirectoryLink),
    /// The answer of an LDAP server or of Tahoe's account server. Only the groups in it are its own.
    Mapped(Box<IdentifiedAnswer>, MappedGroups),
    /// Records which groups a server gave to a user who was loaded from a dump.
    NoteGroups(Username, Vec<MemberOf>),
    /// Links a user whose credential the directory has only checked. Unlike `Link`, it replaces no link.
    Checked(DirectoryLink),
    /// From feature level `FIELD_WRITERS` on, it replaces `Answer`, `Identified` and `Mapped`.
    Write(Box<AnswerWrite>),
    /// Suspends a user, because its directory has changed a held field or revoked what such a field may keep.
    Dispute {
        username: Username,
        expected_revision: LogIndex,
        reason: String,
        /// The directory's values, which a [`DirectoryCommand::Release`] gives to the held fields.
        answer: Option<Box<UserSpec>>,
    },
    /// Hands these fields back to the user's directory. `None` stands for all fields. It replaces `Reset`.
    Release {
        username: Username,
        fields: Option<Vec<String>>,
    },
}

/// An answer that the proposer has compared with the user. Its `spec` has the values that the user gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnswerWrite {
    pub identified: IdentifiedAnswer,
    /// What counts as the directory's values from now on.
    pub given: UserSpec,
    pub mapped: Option<MappedGroups>,
}

/// Ends a directory's say over the groups and keys that it gave to a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleLeftovers {
    pub username: Username,
    /// Whether the user keeps them as an admin's. Otherwise it loses them.
    pub adopts: bool,
}

/// Creates a user, or updates the fields that no admin has edited.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryAnswer {
    pub directory: String,
    pub username: Username,
    /// The user's revision, or `None` if the user must not exist.
    pub expected_revision: Option<LogIndex>,
    pub spec: UserSpec,
    /// The sealed settings of the user's own store, if they have changed.
    pub sealed: Option<Vec<u8>>,
}

/// An answer with the facts by which apply tells whether another record is the same user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdentifiedAnswer {
    pub answer: DirectoryAnswer,
    /// The stable id of the user's entry, or empty if the server shows none. A hook has no entries.
    pub entry: Option<String>,
    /// Both cases of each letter of the name. The proposer gives them, because apply has no Unicode tables.
    pub cases: Vec<[char; 2]>,
    pub credentials: HookCredentials,
}
