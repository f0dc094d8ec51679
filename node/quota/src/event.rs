//! The inputs and outputs of the quota engine.

use flotilla_model::command::{AccountCommand, AccountSettlement, CreditItem};
use flotilla_model::{AccountId, Amount, FirstGrant, Limits, LogIndex, Reply, State, Username};

/// An input to the quota engine. The caller assigns the numbers that identify uploads (`upload`) and file removals
/// (`token`).
#[derive(Clone, Copy)]
pub enum Event<'a> {
    /// A session begins to use the account.
    Enter,
    /// A session stops using the account.
    Leave,
    /// Delivers the quota that a session's `OpenSession` command reserved for this node, with that command's log index
    /// (protocol rule 2.1).
    FirstGrant(FirstGrant, LogIndex),

    /// An upload, or another operation that needs quota, begins.
    Begin(u64),
    /// Charges the upload if the node has enough reserved quota, and then yields [`Action::Charged`]. `limits` is the
    /// current result of [`Spender::limits`].
    TryCharge { upload: u64, want: ChargeAmount, limits: Option<Limits> },
    /// Charges the upload, and requests more quota through the Raft log if necessary. Yields [`Action::Decided`], now
    /// or later. An upload has at most one request at a time.
    Request { upload: u64, want: ChargeAmount, spender: &'a Spender, state: &'a State },
    /// Makes the upload's request fail instead of waiting for quota to become free. The upload may try again after that
    /// refusal.
    NoWait(u64),
    /// The log entry at `index` lets the upload use `amount` of the quota of the stored file that it will replace
    /// (protocol rule 10.3).
    Lent { upload: u64, limits: Limits, amount: Amount, index: LogIndex },
    /// Requests more quota before it is needed, in response to [`Action::RunsLow`].
    Prefetch { spender: &'a Spender, limits: Limits },
    /// The upload has waited too long for quota (protocol rule 5.3), or its session's buffer has filled up during the
    /// wait (protocol rule 5.2).
    WaitExpired { upload: u64, time_over: bool, buffer_full: bool },
    /// Cancels the upload's request, because its caller has stopped waiting.
    Withdraw(u64),
    /// Reduces the quota charged to the upload to `total`, and frees the excess.
    ReduceCharge { upload: u64, total: Amount },
    /// The upload has failed and will be discarded, so waiting uploads can expect its quota to become free.
    Fail(u64),
    /// The quota charged to the upload so far now counts as stored data. The upload can be charged again afterwards.
    Publish(u64),
    /// The upload has ended and its temporary file is gone. Any quota that is still charged to it is freed.
    End(u64),

    /// A file removal begins: the file is about to be moved or linked into the staging folder, to be measured there.
    /// `applied` is the node's applied index before that step (protocol rule 6.1).
    Capture { token: u64, applied: LogIndex },
    /// The file that is being removed is now in the staging folder, and is about to be measured and unlinked.
    Unlink(u64),
    /// Subtracts a removed file from the account's usage.
    Credit(CreditItem),
    /// Defers freeing the quota of a removed file that is still open on this node.
    HoldCredit { token: u64, item: CreditItem },
    /// Frees the quota of a removed file whose last handle is now closed.
    ///
    /// `charged` is the size for which the file was charged, as of the usage scan at index `known_at`. It is ignored if
    /// a newer scan has started.
    ReleaseCredit { token: u64, charged: u64, known_at: LogIndex },
    /// The file removal that began with [`Event::Capture`] has ended, whether or not it freed quota.
    EndCapture(u64),
    /// Flags the account as needing a usage scan, because its recorded usage may be too high and this node cannot
    /// correct it.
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

    /// Updates the engine from the account's replicated state, and sends the commands that are due. The caller must
    /// already have delivered every [`Event::FirstGrant`] that this state contains.
    Reconcile(&'a State),
    /// Sends the unreported usage changes to the Raft log, if there are any. The index is the node's applied index.
    Settle(LogIndex),
    /// Gives the engine the command number under which its pending quota request is about to be proposed.
    Numbered(u64),
    /// A Raft proposal has completed with this reply. `None` means that it will never be accepted under the node's
    /// current lease.
    Replied(ProposalKind, Option<&'a Reply>),
}

/// An output of the quota engine. The engine's caller, the driver, must act on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// The [`Event::TryCharge`] has succeeded.
    Charged,
    /// The node's reserved quota is below half of the amount last granted. The caller should deliver
    /// [`Event::Prefetch`].
    RunsLow(Limits),
    /// The outcome of an [`Event::Request`].
    Decided { upload: u64, outcome: Result<(), QuotaError> },
    /// The engine's caller must propose the command to the Raft log, and then deliver [`Event::Replied`].
    Propose(ProposalKind, AccountCommand),
    /// The caller must propose this usage update as a [`ProposalKind::Settlement`]. It may batch the update with those
    /// of other engines.
    Settle(AccountSettlement),
    /// A usage update is due. The engine's caller must deliver [`Event::Settle`], immediately if `at_once` is set, and
    /// otherwise with its next batch of updates.
    SettlementDue { at_once: bool },
    /// The engine's caller must pass it the current replicated state in an [`Event::Reconcile`].
    Reconcile,
    /// A usage scan began at this log index. The engine's caller must give older writes a moment to end, and then
    /// deliver [`Event::WritesAwaited`].
    AwaitWrites(LogIndex),
}

/// The kind of a command that the engine proposes to the Raft log. At most one `Grant` and one `Settlement` are in
/// flight per engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProposalKind {
    /// A request to reserve more quota for this node.
    Grant,
    /// Any command that reports spent, freed or returned quota while the node's lease is valid.
    Settlement,
    /// An update about a request that is waiting for quota, such as its timeout or cancellation. The reply is ignored.
    Notice,
    /// The last usage update, sent after the node's lease has ended. It has no command number, because those numbers
    /// are valid only during a lease.
    FinalSettlement,
}

/// The amount to charge to an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ChargeAmount {
    /// This amount in addition to the quota already charged to the upload.
    More(Amount),
    /// The amount needed to raise the upload's charge to this total.
    ///
    /// The engine computes the difference, because two concurrent writes that each computed it would charge it twice.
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

/// The user on whose behalf an upload spends quota.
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
        // A user who was deleted, or has lost the home or the mount, cannot spend anything.
        Some(user.and_then(|user| state.limits_in(user, account)).unwrap_or(Limits::ZERO))
    }
}

/// The reason why a charge was refused. The front end maps it to a status code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuotaError {
    /// There is not enough quota. The text gives the amounts, and says whether the quota is used up, in use by uploads,
    /// or held by an unreachable node (protocol rule 5.4).
    #[error("{0}")]
    Exceeded(String),
    /// The cluster could not decide the quota request, for example because there was no quorum in time.
    #[error("quota cannot be requested: {0}")]
    Unavailable(String),
    /// The session was ended by force, or the node has lost its lease.
    #[error("session ended")]
    Stopped,
}
