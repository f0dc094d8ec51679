//! The transitions of the model of the session limit. They call the real state machine.

use std::sync::Arc;

use flotilla_cluster::{Clock, Clocks, Lease};
use flotilla_model::{CommandId, Epoch, NodeId, SessionId, State};

use super::{Connection, Id, ModelEntry, ModelState, NODES, Node, Phase, SlotsModel, Step, Variant};

/// The offset that protocol mutants add to a command's number, so that the state machine takes it for a new command.
const VARIANT_NUMBER_OFFSET: u64 = 500;

struct ZeroClock;

impl Clock for ZeroClock {
    fn now(&self) -> Clocks {
        Clocks::default()
    }
}

pub fn begin(model: &SlotsModel) -> ModelState {
    let state = &model.logs.base().state;
    let node = |node: usize| Node {
        epoch: state.node(node_id(node)).map_or(0, |row| row.last_epoch.0),
        lease_dead: false,
        issued: 0,
        answered: Vec::new(),
        applied: 0,
    };
    let connection = |node: &usize| Connection { node: *node, epoch: 0, phase: Phase::Idle };
    ModelState {
        log: Vec::new(),
        nodes: std::array::from_fn(node),
        connections: model.connections.iter().map(connection).collect(),
        in_flight: Vec::new(),
        left: model.budget,
    }
}

fn node_id(node: usize) -> NodeId {
    NodeId(node as u64 + 1)
}

fn view(model: &SlotsModel, s: &ModelState, node: usize) -> Arc<State> {
    Arc::clone(&model.logs.at(&s.log[..s.nodes[node].applied]).state)
}

/// Returns whether the session's own node sees it as closed or ended by force.
pub fn is_cut(model: &SlotsModel, s: &ModelState, connection: &Connection, number: u64) -> bool {
    let state = view(model, s, connection.node);
    let id = SessionId { node: node_id(connection.node), epoch: Epoch(connection.epoch), number };
    state.session(id).is_none_or(|row| state.session_cut(row).is_some())
}

/// Returns whether the connection's node has applied the end of the lease under which the connection began.
fn epoch_is_over(model: &SlotsModel, s: &ModelState, connection: &Connection) -> bool {
    !view(model, s, connection.node).epoch_alive(node_id(connection.node), Epoch(connection.epoch))
}

/// Returns the number of the command whose answer a connection in this phase is waiting for, if any.
fn awaited(phase: Phase) -> Option<u64> {
    match phase {
        Phase::Opening { number, .. } => Some(number),
        Phase::Open { adding, .. } | Phase::Ending { adding, .. } => Some(adding).filter(|adding| *adding > 0),
        Phase::Closing { close, .. } => Some(close),
        Phase::Idle | Phase::Over => None,
    }
}

fn id_of(e: &ModelEntry) -> Option<Id> {
    match e {
        ModelEntry::Open(id) | ModelEntry::Add(id, _) | ModelEntry::Close(id, _) => Some(*id),
        _ => None,
    }
}

/// Returns the node whose sessions an entry affects. Other nodes can ignore the entry.
fn node_of(e: &ModelEntry) -> u64 {
    match e {
        ModelEntry::Open(id) | ModelEntry::Add(id, _) | ModelEntry::Close(id, _) => id.node,
        ModelEntry::Kill { node, .. } | ModelEntry::Expire { node, .. } | ModelEntry::Register { node, .. } => *node,
    }
}

/// Returns the position of the latest applied entry that answers the connection's pending command.
fn answer_at(s: &ModelState, connection: &Connection) -> Option<usize> {
    let number = awaited(connection.phase)?;
    let node = connection.node as u64 + 1;
    let is_it = |id: Id| (id.node, id.epoch, id.number) == (node, connection.epoch, number);
    s.log[..s.nodes[connection.node].applied].iter().rposition(|e| id_of(e).is_some_and(is_it))
}

pub fn possible(model: &SlotsModel, s: &ModelState, steps: &mut Vec<Step>) {
    for (number, connection) in s.connections.iter().enumerate() {
        let node = &s.nodes[connection.node];
        match connection.phase {
            Phase::Idle if !node.lease_dead => steps.push(Step::Login(number)),
            Phase::Opening { client_gone: false, .. } => steps.push(Step::ClientLeaves(number)),
            Phase::Open { adding, .. } => {
                if adding == 0 && s.left.adds > 0 && !node.lease_dead {
                    steps.push(Step::AddChannel(number));
                }
                steps.push(Step::End(number));
                if s.left.kills > 0 {
                    steps.push(Step::Kill(number));
                }
            }
            Phase::Ending { adding: 0, .. } => steps.push(Step::ProposeClose(number)),
            _ => {}
        }
        let began = !matches!(connection.phase, Phase::Idle | Phase::Over);
        if began && (answer_at(s, connection).is_some() || epoch_is_over(model, s, connection)) {
            steps.push(Step::ReceiveReply(number));
        }
    }
    for wire in &s.in_flight {
        steps.push(Step::Arrive { wire: *wire, again: false });
        if s.left.repeats > 0 {
            steps.push(Step::Arrive { wire: *wire, again: true });
        }
    }
    let state = &model.logs.at(&s.log).state;
    for node in 0..NODES {
        let one = &s.nodes[node];
        if s.log[one.applied..].iter().any(|e| node_of(e) == node as u64 + 1) {
            steps.push(Step::CatchUp(node));
        }
        if !one.lease_dead && s.left.deaths > 0 {
            steps.push(Step::LeaseDies(node));
        }
        let may_expire = one.lease_dead || (model.variant == Variant::ExpiresALivingLease && s.left.deaths > 0);
        if may_expire && state.epoch_alive(node_id(node), Epoch(one.epoch)) {
            steps.push(Step::Expire(node));
        }
        let asked = s.log[one.applied..]
            .iter()
            .any(|e| matches!(e, ModelEntry::Register { node: n, .. } if *n == node as u64 + 1));
        if one.lease_dead && !asked {
            steps.push(Step::Register(node));
        }
    }
}

pub fn take(model: &SlotsModel, before: &ModelState, step: Step) -> ModelState {
    let mut s = before.clone();
    match step {
        Step::Login(at) => {
            let node = s.connections[at].node;
            let id = next_id(model, &mut s, node);
            s.connections[at].epoch = id.epoch;
            s.connections[at].phase = Phase::Opening { number: id.number, client_gone: false };
            put(&mut s.in_flight, ModelEntry::Open(id));
        }
        Step::ClientLeaves(at) => client_leaves(model, &mut s, at),
        Step::AddChannel(at) => {
            s.left.adds -= 1;
            let id = next_id(model, &mut s, before.connections[at].node);
            if let Phase::Open { number, adding, .. } = &mut s.connections[at].phase {
                *adding = id.number;
                let add = ModelEntry::Add(id, *number);
                put(&mut s.in_flight, add);
            }
        }
        Step::End(at) => {
            if let Phase::Open { number, adding, .. } = s.connections[at].phase {
                s.connections[at].phase = Phase::Ending { number, adding };
            }
        }
        Step::ProposeClose(at) => {
            if let Phase::Ending { number, .. } = s.connections[at].phase {
                let id = next_id(model, &mut s, before.connections[at].node);
                s.connections[at].phase = Phase::Closing { number, close: id.number };
                put(&mut s.in_flight, ModelEntry::Close(id, number));
            }
        }
        Step::ReceiveReply(at) => receive_reply(model, &mut s, at),
        Step::Arrive { wire, again } => arrive(model, &mut s, wire, again),
        Step::CatchUp(node) => catch_up(model, &mut s, node),
        Step::LeaseDies(node) => {
            s.left.deaths -= 1;
            s.nodes[node].lease_dead = true;
        }
        Step::Expire(node) => {
            s.left.deaths = s.left.deaths.saturating_sub(u8::from(!s.nodes[node].lease_dead));
            let epoch = s.nodes[node].epoch;
            s.log.push(ModelEntry::Expire { node: node as u64 + 1, epoch });
        }
        Step::Register(node) => {
            let replaces = view(model, &s, node).node(node_id(node)).map_or(0, |row| row.last_epoch.0);
            s.log.push(ModelEntry::Register { node: node as u64 + 1, replaces });
        }
        Step::Kill(at) => kill(model, &mut s, at),
    }
    s
}

/// Returns the next command id, as the product's `Lease` computes it.
fn next_id(model: &SlotsModel, s: &mut ModelState, node: usize) -> Id {
    let one = &mut s.nodes[node];
    let lease = Lease::new(node_id(node), Epoch(one.epoch), Arc::new(ZeroClock), Clocks::default());
    (0..one.issued).for_each(|_| _ = lease.number());
    one.answered.iter().for_each(|number| lease.answered(*number));
    let CommandId::Node { number, answered_below, .. } = lease.number() else {
        unreachable!("a lease numbers its commands")
    };
    one.issued = number;
    let answered_below = if model.variant == Variant::ClaimsAllAnswers { number } else { answered_below };
    Id { node: node as u64 + 1, epoch: one.epoch, number, answered_below }
}

fn put(wires: &mut Vec<ModelEntry>, wire: ModelEntry) {
    wires.push(wire);
    wires.sort();
}

fn answered(s: &mut ModelState, connection: Connection, number: u64) {
    let node = &mut s.nodes[connection.node];
    if node.epoch == connection.epoch {
        node.answered.push(number);
        node.answered.sort_unstable();
    }
}

fn client_leaves(model: &SlotsModel, s: &mut ModelState, at: usize) {
    let connection = s.connections[at];
    let Phase::Opening { number, .. } = connection.phase else { return };
    if model.variant == Variant::GivesUpUnknownOpens {
        answered(s, connection, number);
        s.connections[at].phase = Phase::Over;
    } else {
        s.connections[at].phase = Phase::Opening { number, client_gone: true };
    }
}

fn receive_reply(model: &SlotsModel, s: &mut ModelState, at: usize) {
    let connection = s.connections[at];
    if epoch_is_over(model, s, &connection) {
        s.connections[at].phase = Phase::Over;
        return;
    }
    let Some(place) = answer_at(s, &connection) else { return };
    let taken = model.logs.at(&s.log[..=place]).reply().is_ok();
    if let Some(number) = awaited(connection.phase) {
        answered(s, connection, number);
    }
    s.connections[at].phase = match connection.phase {
        Phase::Opening { number, client_gone: false } if taken => Phase::Open { number, adding: 0, channels: 1 },
        Phase::Opening { number, client_gone: true } if taken && model.variant != Variant::LeaksAbandonedSession => {
            Phase::Ending { number, adding: 0 }
        }
        Phase::Open { number, channels, .. } => Phase::Open { number, adding: 0, channels: channels + u8::from(taken) },
        Phase::Ending { number, .. } => Phase::Ending { number, adding: 0 },
        _ => Phase::Over,
    };
}

fn arrive(model: &SlotsModel, s: &mut ModelState, wire: ModelEntry, again: bool) {
    if again {
        s.left.repeats -= 1;
    } else if let Some(at) = s.in_flight.iter().position(|other| *other == wire) {
        s.in_flight.remove(at);
    }
    let state = Arc::clone(&model.logs.at(&s.log).state);
    let astray = |id: Id| match model.variant {
        Variant::AppliesTwice if s.log.contains(&wire) => Id { number: id.number + VARIANT_NUMBER_OFFSET, ..id },
        Variant::TakesOldEpochs if !state.epoch_alive(NodeId(id.node), Epoch(id.epoch)) => {
            let epoch = state.node(NodeId(id.node)).map_or(0, |row| row.last_epoch.0);
            Id { number: id.number + VARIANT_NUMBER_OFFSET, epoch, ..id }
        }
        _ => id,
    };
    s.log.push(match wire {
        ModelEntry::Open(id) => ModelEntry::Open(astray(id)),
        ModelEntry::Add(id, number) => ModelEntry::Add(astray(id), number),
        ModelEntry::Close(id, number) => ModelEntry::Close(astray(id), number),
        other => other,
    });
}

/// Applies the whole log on `node`. Killed sessions then stop serving, and the node gets a new lease if it has
/// registered again.
fn catch_up(model: &SlotsModel, s: &mut ModelState, node: usize) {
    s.nodes[node].applied = s.log.len();
    let state = view(model, s, node);
    let Some(row) = state.node(node_id(node)) else { return };
    if row.alive && row.last_epoch.0 != s.nodes[node].epoch {
        let applied = s.log.len();
        s.nodes[node] = Node { epoch: row.last_epoch.0, lease_dead: false, issued: 0, answered: Vec::new(), applied };
    }
}

fn kill(model: &SlotsModel, s: &mut ModelState, at: usize) {
    s.left.kills -= 1;
    let connection = s.connections[at];
    let Phase::Open { number, .. } = connection.phase else { return };
    let (node, epoch) = (connection.node as u64 + 1, connection.epoch);
    s.log.push(ModelEntry::Kill { node, epoch, number });
    if model.variant == Variant::KillFreesTheSlot {
        let id = Id { node, epoch, number: number + VARIANT_NUMBER_OFFSET, answered_below: 1 };
        s.log.push(ModelEntry::Close(id, number));
    }
}
