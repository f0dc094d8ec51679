//! What a book is told, and what it asks of its driver. The driver numbers uploads and captures.

use flotilla_model::command::{AccountCommand, AccountSettlement, CreditItem};
use flotilla_model::{AccountId, Amount, FirstGrant, Limits, LogIndex, Reply, State, Username};

#[derive(Clone, Copy)]
pub enum Event<'a> {
    /// A session begins to use the account.
    Enter,
    Leave,
    /// The room that came with a session's open at this index (2.1).
    FirstGrant(FirstGrant, LogIndex),

    /// An upload begins, or something else that needs room.
    Begin(u64),
    /// Charges the upload if the room is here: `Action::Charged`. `limits` is what `Spender::limits` says now.
    Raise {
        upload: u64,
        want: Want,
        limits: Option<Limits>,
    },
    /// Charges the upload, with room from the log if need be: `Action::Decided`, now or later. An upload has one ask at a time.
    Ask {
        upload: u64,
        want: Want,
        spender: &'a Spender,
        state: &'a State,
    },
    /// The upload's ask gives up where it would have to wait. That refusal is not final.
    Hurry(u64),
    /// The log has lent the upload this room at this index (10.3).
    Lent {
        upload: u64,
        limits: Limits,
        amount: Amount,
        index: LogIndex,
    },
    AskAhead {
        spender: &'a Spender,
        limits: Limits,
    },
    /// The upload's wait has lasted long enough (5.3), or its session can do nothing else (5.2).
    Impatient {
        upload: u64,
        time_over: bool,
        buffer_full: bool,
    },
    /// Nobody waits for the upload's ask any more.
    Withdraw(u64),
    /// Frees what the upload holds beyond a total.
    Lower {
        upload: u64,
        total: Amount,
    },
    /// The upload will be discarded, so waiters may count on its room.
    Fail(u64),
    /// What the upload holds is stored. It can be charged again.
    Publish(u64),
    /// The upload's staged file is gone, and what it holds is free.
    End(u64),

    /// A file is about to be captured, behind this index (6.1).
    Capture {
        token: u64,
        applied: LogIndex,
    },
    /// The captured file is about to be measured and unlinked.
    Unlink(u64),
    Credit(CreditItem),
    /// The captured file is still open here, so its credit waits.
    Hold {
        token: u64,
        item: CreditItem,
    },
    /// Its last handle is closed. It was `charged` for this size, as known since the scan `known_at`.
    Release {
        token: u64,
        charged: u64,
        known_at: LogIndex,
    },
    EndCapture(u64),
    /// Something is over-counted that cannot be credited.
    Mark,

    /// A rename begins, or a change of size in place (7.3).
    BeginMove,
    EndMove {
        shrinks: bool,
        state: &'a State,
    },
    /// A write in place begins under `Book::last_scan`, which its end names.
    BeginWrite,
    EndWrite(LogIndex),
    /// The time of `Action::AwaitWrites` is over.
    WritesAwaited(LogIndex),

    /// Takes up the account's row and sends what is owed. The book has been told every first grant of this state.
    Look(&'a State),
    /// It is time to settle. The node has applied this index.
    Settle(LogIndex),
    /// The `Errand::Grant` is about to be proposed under this number.
    Numbered(u64),
    /// An errand is over. Without a reply, the log will never take it under this epoch.
    Heard(Errand, Option<&'a Reply>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Charged,
    /// Less than half of the last grant is left: `Event::AskAhead` is due.
    RunsLow(Limits),
    Decided {
        upload: u64,
        outcome: Result<(), QuotaRefused>,
    },
    /// Brings a command to the log, and says `Event::Heard` afterwards.
    Send(Errand, AccountCommand),
    /// An `Errand::Parcel` that may share a command with those of other books.
    Settle(AccountSettlement),
    /// `Event::Settle` is due.
    Due {
        at_once: bool,
    },
    /// `Event::Look` is due.
    Look,
    /// Gives writes that began before this scan a moment to end.
    AwaitWrites(LogIndex),
}

/// The kinds of commands. A book has at most one grant and one parcel on the way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Errand {
    Grant,
    /// Anything that carries a settlement.
    Parcel,
    /// Nothing depends on its reply.
    Word,
    /// The settlement of a dead epoch, which has no numbers any more.
    Last,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Want {
    More(Amount),
    /// Writes of one upload run side by side. Two that each looked first and charged then would charge twice.
    Total(Amount),
}

impl Want {
    pub(crate) fn beyond(self, held: Amount) -> Amount {
        match self {
            Want::More(more) => more,
            Want::Total(total) => (total - held).at_least_zero(),
        }
    }
}

/// The user who is charged.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Spender {
    pub username: Username,
    pub incarnation: LogIndex,
}

impl Spender {
    /// What the user is held to. `None`: the account has no limit.
    pub fn limits(&self, state: &State, account: AccountId) -> Option<Limits> {
        state.account(account).filter(|row| row.is_limited())?;
        let user = state.user(&self.username).filter(|user| user.incarnation == self.incarnation);
        // A user who is gone spends nothing more.
        Some(user.map_or(Limits { bytes: 0, files: 0 }, |user| user.limits()))
    }
}

/// Why room was not given. Facts for the front end's table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuotaRefused {
    /// The text says whether room is taken, in use or out of reach, with numbers (5.4).
    #[error("{0}")]
    Exceeded(String),
    /// No quorum in time: nothing can be decided.
    #[error("quota cannot be asked for: {0}")]
    Unavailable(String),
    /// The session was cut or its lease is over.
    #[error("session ended")]
    Stopped,
}
