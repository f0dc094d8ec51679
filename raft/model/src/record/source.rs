//! Where imported users came from: a row for each source with its last run, and one for each user.

use serde::{Deserialize, Serialize};

use crate::{LogIndex, Name, UserSpec, Username};

/// A table or a file that users are imported from, again and again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub name: Name,
    /// Log index at which the last run began. All below is of that run.
    pub run: LogIndex,
    /// The run whose result it began from; 0: none.
    pub follows: LogIndex,
    /// SHA-256 of its plan.
    pub plan: [u8; 32],
    /// Milliseconds since the epoch.
    pub begun_at: u64,
    pub phase: Phase,
    pub to_create: u64,
    pub counts: RunCounts,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// New users are written, hidden.
    Staging,
    /// The new users are shown; existing ones are changed.
    Changing,
    Done,
    /// `all`: what earlier runs did too. Users up to `after` are done.
    Undoing {
        all: bool,
        after: Option<Username>,
    },
    Undone,
}

/// Users, by what a run did with them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunCounts {
    pub created: u64,
    /// Of those created, how many are there and not shown.
    pub hidden: u64,
    pub changed: u64,
    /// Deleted or put back by an undo.
    pub undone: u64,
    /// Left by an undo: edited by hand, or what was there before does not fit any more.
    pub left: u64,
}

impl Source {
    pub fn is_open(&self) -> bool {
        !matches!(self.phase, Phase::Done | Phase::Undone)
    }

    /// The run whose result stands. A plan holds for one such run only.
    pub fn standing_run(&self) -> LogIndex {
        if self.phase == Phase::Undone { self.follows } else { self.run }
    }

    /// The sealed secret under which a source's passwords are marked.
    pub fn key_name(source: &Name) -> String {
        format!("import:{source}")
    }
}

/// A keyed digest of the password's text at the source. It tells whether that text has changed, after the stored hash was upgraded.
/// A digest without a key could be guessed at as fast as the weak hash that it stands for.
pub type PasswordMark = [u8; 16];

/// What an import wrote last of a user. It outlives a deletion by hand, so that no run brings the user back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub username: Username,
    pub source: Name,
    /// The run that wrote it; 0 behind an undo.
    pub run: LogIndex,
    /// The incarnation that the source created; 0: it took over a user that was made by hand.
    pub created: LogIndex,
    /// The user's revision then. Any other means an edit by hand.
    pub revision: LogIndex,
    pub password: Option<PasswordMark>,
    /// `None`: the run created the user.
    pub before: Option<Box<Before>>,
}

/// What an undo puts back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Before {
    /// Without a hash where the run kept the password.
    pub spec: UserSpec,
    pub kept_password: bool,
    pub password: Option<PasswordMark>,
    pub standing: Standing,
}

impl Before {
    /// What somebody had made by hand before the source took the user over.
    pub(crate) fn made_by_hand(&self) -> Option<&Before> {
        match &self.standing {
            Standing::MadeByHand => Some(self),
            Standing::TakenOver(first) => Some(first),
            _ => None,
        }
    }
}

/// What a name is to a source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    Free,
    /// As the source's last word on it left it.
    InStep,
    EditedByHand,
    DeletedByHand,
    MadeByHand,
    OfSource(Name),
    /// Only in a `Before`: it was `InStep`, and this is what somebody had made by hand before an earlier run took it over.
    TakenOver(Box<Before>),
}

impl Standing {
    /// Why an import leaves the user alone.
    pub fn conflict(&self) -> Option<String> {
        match self {
            Standing::Free | Standing::InStep | Standing::TakenOver(_) => None,
            Standing::EditedByHand => Some("edited here since the last import".into()),
            Standing::DeletedByHand => Some("deleted here since the last import".into()),
            Standing::MadeByHand => Some("a user of this name was made here".into()),
            Standing::OfSource(other) => Some(format!("a user of this name comes from the source {other}")),
        }
    }
}
