//! The types that the quota models share: their log entries, and a simulated node process with its quota engine and its
//! commands in flight.

use flotilla_model::command::{AccountCommand, CloseSession, CreditItem, Expire, OpenSession, Settle, SettleDead};
use flotilla_model::{
    Account, AccountId, Amount, Command, CommandId, Envelope, Epoch, Limits, LogIndex, NodeId, SessionId, State,
    Username,
};
use flotilla_quota::{Action, ChargeAmount, Event, ProposalKind, QuotaEngine, Spender};

use crate::logs::{LogCache, ToEnvelope, register, unnumbered};
use crate::world::{USER, USER_AT};
use flotilla_model::command::UpdateUser;
use flotilla_model::{Rule, UserPatch};

pub const ACCOUNT: AccountId = AccountId(USER_AT);

/// A log entry of the quota models.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ModelEntry {
    /// Opens a session, and asks to reserve `ahead` bytes of quota for its node.
    Open {
        node: u64,
        epoch: u64,
        ahead: i64,
    },
    Close {
        node: u64,
        epoch: u64,
        number: u64,
    },
    Numbered {
        node: u64,
        epoch: u64,
        number: u64,
        command: AccountCommand,
    },
    Plain(AccountCommand),
    /// Takes all mounts away from the first user.
    Unmount,
    Expire {
        node: u64,
        epoch: u64,
    },
    Register {
        node: u64,
        start: u64,
        replaces: u64,
    },
}

impl ToEnvelope for ModelEntry {
    fn envelope(&self) -> Envelope {
        let numbered = |node: u64, epoch: u64, number: u64, command| {
            let id = CommandId::Node { node: NodeId(node), epoch: Epoch(epoch), number, answered_below: 1 };
            Envelope { id, actor: "node".into(), command }
        };
        match self {
            ModelEntry::Open { node, epoch, ahead } => {
                let open = OpenSession {
                    username: user(),
                    incarnation: USER_AT,
                    credential_revision: USER_AT,
                    remote: "192.0.2.1:4711".into(),
                    protocol: "SFTP".into(),
                    method: "password".into(),
                    ahead: bytes(*ahead),
                    handshake: None,
                };
                numbered(*node, *epoch, 1, Command::OpenSession(open))
            }
            ModelEntry::Close { node, epoch, number } => {
                let session = SessionId { node: NodeId(*node), epoch: Epoch(*epoch), number: 1 };
                let reason = "over".into();
                let close = CloseSession { session, reason, bytes_uploaded: 0, bytes_downloaded: 0 };
                numbered(*node, *epoch, *number, Command::CloseSession(close))
            }
            ModelEntry::Numbered { node, epoch, number, command } => {
                numbered(*node, *epoch, *number, Command::Account(command.clone()))
            }
            ModelEntry::Plain(command) => unnumbered(Command::Account(command.clone())),
            ModelEntry::Unmount => {
                let patch = UserPatch { rules: vec![Rule::Mounts(Vec::new())], ..UserPatch::default() };
                unnumbered(Command::UpdateUser(UpdateUser { username: user(), expected_revision: None, patch }))
            }
            ModelEntry::Expire { node, epoch } => {
                unnumbered(Command::Expire(Expire { node: NodeId(*node), epoch: Epoch(*epoch), last_renewal: 0 }))
            }
            ModelEntry::Register { node, start, replaces } => unnumbered(register(*node, *start, *replaces)),
        }
    }
}

pub fn user() -> Username {
    Username::parse(USER).expect("a name")
}

pub fn row(state: &State) -> &Account {
    state.account(ACCOUNT).expect("the user's account")
}

pub fn limits(state: &State) -> Limits {
    state.limits_in(state.user(&user()).expect("the user"), ACCOUNT).expect("its home or its mount")
}

pub fn bytes(bytes: i64) -> Amount {
    Amount::new(bytes, i64::from(bytes > 0))
}

/// A numbered command that is sent but not yet answered. It may arrive any number of times.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InFlightCommand {
    pub entry: ModelEntry,
    pub kind: ProposalKind,
    /// The length of the Raft log just after this command was first appended, or `None` if it has not been appended
    /// yet.
    pub arrived: Option<usize>,
}

impl InFlightCommand {
    pub fn command(&mut self) -> Option<&mut AccountCommand> {
        if let ModelEntry::Numbered { command, .. } = &mut self.entry { Some(command) } else { None }
    }
}

/// A simulated node process with one lease and one session. It drives the real quota engine, as the ledger in
/// `node/session` does in production.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Process {
    pub node: u64,
    pub epoch: u64,
    pub lease_dead: bool,
    /// The number of Raft log entries that this process has applied.
    pub applied: usize,
    pub engine: QuotaEngine,
    pub flights: Vec<InFlightCommand>,
    /// The engine's decisions that the model has not consumed yet: the upload, and whether its request was granted.
    pub decided: Vec<(u64, bool)>,
    /// The log index of the usage scan that this process is delaying until its older writes finish.
    pub awaits_writes: Option<LogIndex>,
    spender: Spender,
    commands: u64,
    begun: u64,
}

impl Process {
    /// Creates the process of `node`, whose session must be open in `state`.
    pub fn begin(state: &State, node: u64) -> Self {
        let epoch = state.node(NodeId(node)).expect("a node").last_epoch;
        let mut engine = QuotaEngine::open(row(state), NodeId(node), epoch).expect("a session");
        engine.on(Event::Enter);
        let session = state.session(SessionId { node: NodeId(node), epoch, number: 1 }).expect("its session");
        if let Some(first) = session.first_grant {
            engine.on(Event::FirstGrant(first, session.opened_index));
        }
        let (lease_dead, applied, flights, decided, awaits_writes) = Default::default();
        Process {
            node,
            epoch: epoch.0,
            lease_dead,
            applied,
            engine,
            flights,
            decided,
            awaits_writes,
            spender: Spender { username: session.username.clone(), incarnation: session.incarnation },
            commands: state.visits().find(|visit| visit.session == session.id).map_or(1, |visit| visit.number),
            begun: 0,
        }
    }

    /// Feeds an event to the engine and performs its actions. Requests to reconcile or settle are ignored, because the
    /// model may take those steps at any time.
    pub fn on(&mut self, event: Event<'_>) {
        for action in self.engine.on(event) {
            match action {
                Action::Propose(kind, command) => self.send(kind, command),
                Action::Settle(one) => {
                    self.send(ProposalKind::Settlement, AccountCommand::Settle(Settle { accounts: vec![one] }))
                }
                Action::Decided { upload, outcome } => self.decided.push((upload, outcome.is_ok())),
                Action::AwaitWrites(scan) => self.awaits_writes = Some(scan),
                Action::Charged | Action::RunsLow(_) | Action::SettlementDue { .. } | Action::Reconcile => {}
            }
        }
    }

    pub fn is_changed_by(&self, event: Event<'_>) -> bool {
        let mut engine = self.engine.clone();
        engine.on(event);
        engine != self.engine
    }

    pub fn send(&mut self, kind: ProposalKind, command: AccountCommand) {
        self.commands += 1;
        if kind == ProposalKind::Grant {
            self.engine.on(Event::Numbered(self.commands));
        }
        let entry = ModelEntry::Numbered { node: self.node, epoch: self.epoch, number: self.commands, command };
        self.flights.push(InFlightCommand { entry, kind, arrived: None });
    }

    pub fn send_close(&mut self) {
        self.commands += 1;
        let entry = ModelEntry::Close { node: self.node, epoch: self.epoch, number: self.commands };
        self.flights.push(InFlightCommand { entry, kind: ProposalKind::Notice, arrived: None });
    }

    pub fn has(&self, kind: ProposalKind) -> bool {
        self.flights.iter().any(|flight| flight.kind == kind)
    }

    pub fn unspent(&self) -> Amount {
        self.engine.spendable(Limits::NONE)
    }

    pub fn begin_upload(&mut self) -> u64 {
        self.begun += 1;
        self.on(Event::Begin(self.begun));
        self.begun
    }

    /// Raises an upload's charge to `total`. Returns `false` if the node's reserved quota does not cover it.
    pub fn raise_to(&mut self, upload: u64, limits: Limits, total: Amount) -> bool {
        self.engine
            .on(Event::TryCharge { upload, want: ChargeAmount::Total(total), limits: Some(limits) })
            .contains(&Action::Charged)
    }

    pub fn request_quota(&mut self, state: &State, upload: u64, total: Amount) {
        let spender = &self.spender.clone();
        self.on(Event::Request { upload, want: ChargeAmount::Total(total), spender, state });
    }

    pub fn store(&mut self, upload: u64) {
        self.on(Event::Publish(upload));
        self.on(Event::End(upload));
    }

    pub fn measuring(&mut self, applied: LogIndex) -> u64 {
        self.begun += 1;
        self.on(Event::Capture { token: self.begun, applied });
        self.begun
    }

    /// Ends a file removal, and frees the quota in `item`. `item` is `None` if the file had another link or was gone.
    pub fn measured(&mut self, token: u64, item: Option<CreditItem>) {
        item.into_iter().for_each(|item| self.on(Event::Credit(item)));
        self.on(Event::EndCapture(token));
    }

    pub fn may_settle(&self) -> bool {
        self.engine.is_dirty() && self.is_changed_by(Event::Settle(0))
    }

    pub fn settle(&mut self, state: &State) {
        self.on(Event::Settle(state.applied_index()));
    }

    /// Applies the whole log and reconciles the engine with the account.
    pub fn catch_up(&mut self, logs: &LogCache<ModelEntry>, log: &[ModelEntry]) {
        self.applied = log.len();
        self.on(Event::Reconcile(&logs.at(log).state));
    }

    /// Delivers a command's reply, and applies the log up to that command.
    pub fn receive_reply(&mut self, logs: &LogCache<ModelEntry>, log: &[ModelEntry], flight: usize) {
        let InFlightCommand { kind, arrived, .. } = self.flights.remove(flight);
        let arrived = arrived.expect("only what has arrived is answered");
        self.on(Event::Replied(kind, Some(logs.at(&log[..arrived]).reply())));
        self.catch_up(logs, &log[..self.applied.max(arrived)]);
    }

    /// Ends the uploads and the session of a process that has lost its lease. Returns its commands that may still reach
    /// the log, and its final usage update.
    pub fn thaw(&mut self, state: &State) -> (Vec<ModelEntry>, Option<SettleDead>) {
        let flights = std::mem::take(&mut self.flights);
        let unheard = flights.iter().map(|flight| Event::Replied(flight.kind, None));
        for event in unheard.chain((1..=self.begun).map(Event::End)).chain([Event::Leave]) {
            self.engine.on(event);
        }
        let last = self.engine.on(Event::Reconcile(state)).into_iter().find_map(|action| match action {
            Action::Propose(_, AccountCommand::SettleDead(last)) => Some(last),
            _ => None,
        });
        assert!(last.is_some() || self.engine.is_finished(state), "something of the dead epoch still runs");
        (flights.into_iter().filter(|flight| flight.arrived.is_none()).map(|flight| flight.entry).collect(), last)
    }
}
