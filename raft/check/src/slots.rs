//! A model of the cluster-wide `max_sessions` limit (protocol section 2 and rule 3.1). A slot is one unit of that
//! limit. One user connects to two nodes. The model covers logins, further channels, closes, kills, and nodes that lose
//! and regain their lease.
//!
//! Commands may be repeated, reordered, unanswered, or in flight forever. A command that is lost and resent under its
//! number is modelled as a late one.
//!
//! Properties: no more channels can answer requests than the limit allows. An open session holds a slot for each
//! channel. No slot stays taken once all connections have ended. The state's invariants hold.
//!
//! Real code under test: `State::apply`, and `Lease` for command numbers and their answers. The model assumes that a
//! node stops using its lease before the log expires it, which the lease model checks.
//!
//! Bounds: the given connections and [`Budget`]. Consensus is not modelled, so the log holds commands in order of
//! arrival.

mod step;
mod variant;

use flotilla_model::command::{AddSlot, CloseSession, Expire, KillSession, OpenSession};
use flotilla_model::{Amount, Command, CommandId, Envelope, Epoch, NodeId, SessionId, Username, invariant};
use stateright::{Model, Property};
pub use variant::Variant;

use crate::explore::impl_transitions;
use crate::logs::{LogCache, ToEnvelope, register, unnumbered};
use crate::world;

pub const NODES: usize = 2;

/// The id that a node gives a command, so that the state machine can detect duplicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    pub node: u64,
    pub epoch: u64,
    pub number: u64,
    pub answered_below: u64,
}

/// A log entry of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ModelEntry {
    Open(Id),
    /// Requests one more unit of `max_sessions` for a further channel of the session with this number.
    Add(Id, u64),
    Close(Id, u64),
    Kill {
        node: u64,
        epoch: u64,
        number: u64,
    },
    Expire {
        node: u64,
        epoch: u64,
    },
    Register {
        node: u64,
        replaces: u64,
    },
}

impl Id {
    fn command(self) -> CommandId {
        let Id { node, epoch, number, answered_below } = self;
        CommandId::Node { node: NodeId(node), epoch: Epoch(epoch), number, answered_below }
    }
    pub fn session(self, number: u64) -> SessionId {
        SessionId { node: NodeId(self.node), epoch: Epoch(self.epoch), number }
    }
}

impl ToEnvelope for ModelEntry {
    fn envelope(&self) -> Envelope {
        let numbered = |id: Id, command| Envelope { id: id.command(), actor: "node".into(), command };
        match *self {
            ModelEntry::Open(id) => numbered(
                id,
                Command::OpenSession(OpenSession {
                    username: user(),
                    incarnation: world::USER_AT,
                    credential_revision: world::USER_AT,
                    remote: "192.0.2.1:4711".into(),
                    protocol: "SFTP".into(),
                    method: "password".into(),
                    ahead: Amount::ZERO,
                    handshake: None,
                }),
            ),
            ModelEntry::Add(id, number) => numbered(id, Command::AddSlot(AddSlot { session: id.session(number) })),
            ModelEntry::Close(id, number) => numbered(
                id,
                Command::CloseSession(CloseSession {
                    session: id.session(number),
                    reason: "over".into(),
                    bytes_uploaded: 0,
                    bytes_downloaded: 0,
                }),
            ),
            ModelEntry::Kill { node, epoch, number } => {
                let session = SessionId { node: NodeId(node), epoch: Epoch(epoch), number };
                unnumbered(Command::KillSession(KillSession { session }))
            }
            ModelEntry::Expire { node, epoch } => {
                unnumbered(Command::Expire(Expire { node: NodeId(node), epoch: Epoch(epoch), last_renewal: 0 }))
            }
            ModelEntry::Register { node, replaces } => unnumbered(register(node, 1, replaces)),
        }
    }
}

pub fn user() -> Username {
    Username::parse(world::USER).expect("a name")
}

/// The state of a connection, as its node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    Idle,
    /// The node has proposed `OpenSession` as command `number`, and has no answer yet.
    Opening {
        number: u64,
        client_gone: bool,
    },
    /// The session may answer requests on `channels` channels. `adding` is the command number of a pending request for
    /// another channel, or 0.
    Open {
        number: u64,
        adding: u64,
        channels: u8,
    },
    /// The session no longer answers its client. The node must propose `CloseSession` once the session's other commands
    /// are answered.
    Ending {
        number: u64,
        adding: u64,
    },
    Closing {
        number: u64,
        close: u64,
    },
    Over,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Connection {
    pub node: usize,
    pub epoch: u64,
    pub phase: Phase,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    pub epoch: u64,
    pub lease_dead: bool,
    pub issued: u64,
    pub answered: Vec<u64>,
    /// The number of Raft log entries that this node has applied.
    pub applied: usize,
}

/// The number of times that each event may still occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Budget {
    pub repeats: u8,
    pub deaths: u8,
    pub kills: u8,
    pub adds: u8,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelState {
    pub log: Vec<ModelEntry>,
    pub nodes: [Node; NODES],
    pub connections: Vec<Connection>,
    pub in_flight: Vec<ModelEntry>,
    pub left: Budget,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Login(usize),
    ClientLeaves(usize),
    AddChannel(usize),
    End(usize),
    ProposeClose(usize),
    ReceiveReply(usize),
    Arrive { wire: ModelEntry, again: bool },
    CatchUp(usize),
    LeaseDies(usize),
    Expire(usize),
    Register(usize),
    Kill(usize),
}

/// The model of the cluster-wide session limit, with the parameters of one search.
pub struct SlotsModel {
    pub variant: Variant,
    pub budget: Budget,
    pub limit: u32,
    /// The node of each connection.
    pub connections: Vec<usize>,
    pub logs: LogCache<ModelEntry>,
}

impl SlotsModel {
    pub fn new(variant: Variant, budget: Budget, limit: u32, connections: &[usize]) -> Self {
        let logs = LogCache::after(world::with_user(NODES as u64, limit, 0, Amount::ZERO));
        SlotsModel { variant, budget, limit, connections: connections.to_vec(), logs }
    }

    /// Counts the channels, on all nodes, that may answer client requests at this moment.
    fn acknowledging(&self, s: &ModelState) -> u32 {
        let able = |connection: &&Connection| {
            let node = &s.nodes[connection.node];
            node.epoch != connection.epoch || !node.lease_dead
        };
        s.connections
            .iter()
            .filter(able)
            .map(|connection| match connection.phase {
                // Sessions of a former epoch end with its lease, before the node registers again.
                _ if s.nodes[connection.node].epoch != connection.epoch => 0,
                Phase::Open { number, channels, .. } => {
                    let cut = step::is_cut(self, s, connection, number);
                    if cut { 0 } else { u32::from(channels) }
                }
                Phase::Opening { client_gone: false, .. } if self.variant == Variant::ServesBeforeTheAnswer => 1,
                Phase::Closing { .. } if self.variant == Variant::ClosesBeforeItsEnd => 1,
                _ => 0,
            })
            .sum()
    }

    fn has_its_slots(&self, s: &ModelState) -> bool {
        let state = &self.logs.at(&s.log).state;
        s.connections.iter().all(|connection| {
            let Phase::Open { number, channels, .. } = connection.phase else { return true };
            let node = NodeId(connection.node as u64 + 1);
            let id = SessionId { node, epoch: Epoch(connection.epoch), number };
            let ended = !state.epoch_alive(node, Epoch(connection.epoch));
            ended || state.session(id).is_some_and(|row| row.slots >= u32::from(channels))
        })
    }

    fn all_over(s: &ModelState) -> bool {
        s.connections.iter().all(|connection| connection.phase == Phase::Over)
    }
}

impl Model for SlotsModel {
    impl_transitions!();

    fn properties(&self) -> Vec<Property<Self>> {
        let within = |model: &SlotsModel, s: &ModelState| model.acknowledging(s) <= model.limit;
        let invariants =
            |model: &SlotsModel, s: &ModelState| invariant::check_all(&model.logs.at(&s.log).state).is_ok();
        let no_leak = |model: &SlotsModel, s: &ModelState| {
            !SlotsModel::all_over(s) || model.logs.at(&s.log).state.slots_in_use(&user()) == 0
        };
        vec![
            Property::always("no more channels acknowledge than the limit", within),
            Property::always("an open session has its slots", SlotsModel::has_its_slots),
            Property::always("no slot is left when all is over", no_leak),
            Property::always("the state's invariants", invariants),
            Property::sometimes("the limit is reached", |model: &SlotsModel, s: &ModelState| {
                model.acknowledging(s) == model.limit
            }),
            Property::sometimes("all is over", |_, s: &ModelState| SlotsModel::all_over(s)),
        ]
    }
}
