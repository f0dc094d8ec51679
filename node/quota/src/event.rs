//! The inputs and outputs of the quota engine.

use flotilla_model::command::{AccountCommand, AccountSettlement, CreditItem};
use flotilla_model::{AccountId, Amount, FirstGrant, Limits, LogIndex, Reply, State, Username};

/// An input to the quota engine. The driver assigns the numbers that identify uploads and captures.
#[derive(Clone, Copy)]
pub enum Event<'a> {
    /// A session begins to use the account.
    Enter,
    /// A session stops using the account.
    Leave,
    /// The grant that came with a session's `OpenSession`, and its log index (protocol rule 2.1).
    FirstGrant(FirstGrant, LogIndex),

    /// An upload, or another operation that needs room, begins.
    Begin(u64),
    /// Charges the upload if the node has enough room, and then yields [`Action::Charged`]. `limits` is the current
    /// result of [`Spender::limits`].
    TryCharge { upload: u64, want: ChargeAmount, limits: Option<Limits> },
    /// Charges the upload, and requests room from the log if necessary. Yields [`Action::Decided`], now or later. An
    /// upload has at most one request at a time.
    Request { upload: u64, want: ChargeAmount, spender: &'a Spender, state: &'a State },
    /// Makes the upload's request fail instead of waiting for room. The upload may try again after that refusal.
    NoWait(u64),
    /// The log has lent this room to the upload at this index (protocol rule 10.3).
    Lent { upload: u64, limits: Limits, amount: Amount, index: LogIndex },
    /// Requests a grant before it is needed, in response to [`Action::RunsLow`].
    Prefetch { spender: &'a Spender, limits: Limits },
    /// The upload's wait has timed out (protocol rule 5.3), or its session's buffer is full (protocol rule 5.2).
    WaitExpired { upload: u64, time_over: bool, buffer_full: bool },
    /// Cancels the upload's request, because its caller has stopped waiting.
    Withdraw(u64),
    /// Frees the room that the upload holds beyond `total`.
    ReduceCharge { upload: u64, total: Amount },
    /// The upload will be discarded, so waiting uploads can expect its room.
    Fail(u64),
    /// The room that the upload holds now counts as stored. The upload can be charged again afterwards.
    Publish(u64),
    /// The upload has ended and its staged file is gone. Any room that it still holds is freed.
    End(u64),

    /// A file is about to be captured. `applied` is the node's applied index before the capture (protocol rule 6.1).
    Capture { token: u64, applied: LogIndex },
    /// The captured file is about to be measured and unlinked.
    Unlink(u64),
    /// Credits a removed file.
    Credit(CreditItem),
    /// Defers the credit of a captured file that is still open on this node.
    HoldCredit { token: u64, item: CreditItem },
    /// Releases a deferred credit, because the file's last handle is closed. `charged` is the size for which the file
    /// was charged. It counts only if `known_at` is still the last confirmed scan.
    ReleaseCredit { token: u64, charged: u64, known_at: LogIndex },
    /// The capture has ended, with or without a credit.
    EndCapture(u64),
    /// Marks the account for a scan, because some usage is over-counted and cannot be credited.
    Mark,

    /// A rename or an in-place change of size begins (protocol rule 7.3).
    BeginMove,
    /// The rename or change of size has ended.
    EndMove { shrinks: bool, state: &'a State },
    /// An in-place write begins.
    BeginWrite,
    /// An in-place write has ended. The index is the value that `QuotaEngine::last_scan` had when it began.
    EndWrite(LogIndex),
    /// The wait that [`Action::AwaitWrites`] started is over.
    WritesAwaited(LogIndex),

    /// Reconciles the engine with the account's row, and sends the commands that are due. The driver must already have
    /// delivered every [`Event::FirstGrant`] that this state contains.
    Reconcile(&'a State),
    /// Sends a settlement if one is needed. The index is the node's applied index.
    Settle(LogIndex),
    /// The [`ProposalKind::Grant`] command is about to be proposed under this number.
    Numbered(u64),
    /// A proposal has completed. `None` means that the log will never accept it in this epoch.
    Replied(ProposalKind, Option<&'a Reply>),
}

/// An output of the quota engine, which the driver must act on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// The [`Event::TryCharge`] has succeeded.
    Charged,
    /// Less than half of the last grant is left. The driver should deliver [`Event::Prefetch`].
    RunsLow(Limits),
    /// The outcome of an [`Event::Request`].
    Decided { upload: u64, outcome: Result<(), QuotaError> },
    /// The driver must propose the command, and then deliver [`Event::Replied`].
    Propose(ProposalKind, AccountCommand),
    /// The driver must propose this settlement as an [`ProposalKind::Settlement`]. It may batch it with those of other
    /// engines.
    Settle(AccountSettlement),
    /// The driver must deliver [`Event::Settle`], either at once or with its next batch.
    SettlementDue { at_once: bool },
    /// The driver must deliver [`Event::Reconcile`].
    Reconcile,
    /// The driver must give the writes that began before this scan a moment to end, and then deliver
    /// [`Event::WritesAwaited`].
    AwaitWrites(LogIndex),
}

/// The kind of a proposed command. An engine has at most one grant request and one settlement in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProposalKind {
    /// A request for room.
    Grant,
    /// Any command of a live epoch that carries a settlement.
    Settlement,
    /// A notice about a waiting request. Nothing depends on its reply.
    Notice,
    /// The settlement of a dead epoch. It has no command number, because numbers end with their epoch.
    FinalSettlement,
}

/// The amount to charge to an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ChargeAmount {
    /// This amount in addition to the room that the upload holds.
    More(Amount),
    /// As much as is missing for the upload to hold this total. An upload's writes run concurrently, so two that each
    /// computed the difference themselves would charge it twice.
    Total(Amount),
}

impl ChargeAmount {
    pub(crate) fn beyond(self, held: Amount) -> Amount {
        match self {
            ChargeAmount::More(more) => more,
            ChargeAmount::Total(total) => (total - held).at_least_zero(),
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
    /// Returns the limits that apply to the user, or `None` if the account has no limit.
    pub fn limits(&self, state: &State, account: AccountId) -> Option<Limits> {
        state.account(account).filter(|row| row.is_limited())?;
        let user = state.user(&self.username).filter(|user| user.incarnation == self.incarnation);
        // A deleted user cannot spend anything.
        Some(user.map_or(Limits { bytes: 0, files: 0 }, |user| user.limits()))
    }
}

/// The reason why a charge was refused. The front end maps it to a status code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuotaError {
    /// There is not enough room. The text gives the amounts, and says whether the room is taken, in use or held by an
    /// unreachable node (protocol rule 5.4).
    #[error("{0}")]
    Exceeded(String),
    /// The log could not decide the request, for example because there was no quorum in time.
    #[error("quota cannot be requested: {0}")]
    Unavailable(String),
    /// The session was cut, or its lease has ended.
    #[error("session ended")]
    Stopped,
}
