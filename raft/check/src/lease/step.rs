//! The transitions of the lease model. They call the real state machine and lease tracker.

use std::sync::Arc;

use flotilla_cluster::Clocks;
use flotilla_cluster::lease::{EXPIRY_NS, HOLDER_NS};
use flotilla_model::{Epoch, State};
use flotilla_raft::testing::{FrozenTracker, LeaseTracker, due_expiry};
use tokio::sync::watch;

use super::{FIRST_EPOCH, HOLDER, LeaseMessage, LeaseModel, ModelEntry, ModelState, Rates, Replica, Step, Variant};
use crate::logs::AppliedLog;

pub fn begin(model: &LeaseModel, rates: Rates) -> ModelState {
    let empty = || Replica { applied: 0, tracker: FrozenTracker { next_number: 1, ..FrozenTracker::default() } };
    let mut s = ModelState {
        now: 0,
        rates,
        term: 1,
        leader: 1,
        base: 0,
        since: 0,
        log: Vec::new(),
        committed: 0,
        replicas: [empty(), empty(), empty()],
        in_flight: Vec::new(),
        decided: None,
        left: model.budget,
        renewed: false,
        snapshot_renewed: false,
        broken: None,
    };
    for replica in 0..3 {
        let mut tracker = s.tracker(replica);
        if replica == 0 {
            tracker.registration_sent(Epoch(0));
        }
        observe(&mut tracker, model.logs.base());
        s.replicas[replica].tracker = tracker.freeze();
    }
    s
}

fn observe(tracker: &mut LeaseTracker, point: &AppliedLog) {
    tracker.observe(&point.entry, &point.applied.replies, &point.state);
    settle(tracker);
}

fn settle(tracker: &mut LeaseTracker) {
    let (lease, renewed) = (watch::Sender::new(None), watch::Sender::new(0));
    tracker.settle(&lease, &renewed);
}

/// Returns the expiry that the leader would propose now, if any.
pub fn due(model: &LeaseModel, s: &ModelState) -> Option<ModelEntry> {
    let state = &model.logs.at(&s.log[..s.replicas[s.leader].applied]).state;
    let row = state.node(HOLDER).filter(|row| row.alive)?;
    let note = s.tracker(s.leader).last_renewal(HOLDER);
    let mut now = s.clocks(s.leader);
    // The variant acts as if it were that much later.
    let early = EXPIRY_NS - model.expiry_ns();
    if early > 0 {
        now = Clocks { boot: now.boot + early, raw: now.raw + early };
    }
    let expire = due_expiry(row, note, None, now)?;
    let unconditional = model.variant == Variant::ExpiresUnconditionally;
    let seen = if unconditional { u64::MAX } else { expire.last_renewal };
    let expire = ModelEntry::Expire { epoch: expire.epoch.0, seen };
    // The leader does not repeat an expiry that is still in flight.
    (!s.log[s.replicas[s.leader].applied..].contains(&expire)).then_some(expire)
}

pub fn take(model: &LeaseModel, before: &ModelState, step: Step) -> Option<ModelState> {
    let mut s = before.clone();
    match step {
        Step::Time { us } => s.now = us,
        Step::Send => send(&mut s)?,
        Step::Arrive { wire, again } => arrive(model, &mut s, &wire, again),
        Step::Commit => s.committed += 1,
        Step::Apply { replica } => apply(model, &mut s, replica),
        Step::Snapshot { replica } => snapshot(model, &mut s, replica),
        Step::Restart { replica } => restart(model, &mut s, replica),
        Step::Elect { replica, keeps } => elect(&mut s, replica, keeps),
        Step::Decide => s.decided = due(model, &s),
        Step::Append => s.log.extend(s.decided.take()),
        Step::Register => register(model, &mut s)?,
    }
    Some(s)
}

fn send(s: &mut ModelState) -> Option<()> {
    s.left.renewals -= 1;
    let mut tracker = s.tracker(0);
    let epoch = s.replicas[0].tracker.lease?.epoch;
    let number = tracker.next_renewal(epoch)?;
    s.replicas[0].tracker = tracker.freeze();
    put(&mut s.in_flight, LeaseMessage::Renewal { epoch: epoch.0, number });
    Some(())
}

fn put(wires: &mut Vec<LeaseMessage>, wire: LeaseMessage) {
    wires.push(wire);
    wires.sort();
    wires.dedup();
}

fn register(model: &LeaseModel, s: &mut ModelState) -> Option<()> {
    s.left.registrations -= 1;
    let state = &model.logs.at(&s.log[..s.replicas[0].applied]).state;
    let replaces = state.node(HOLDER)?.last_epoch;
    let mut tracker = s.tracker(0);
    tracker.registration_sent(replaces);
    s.replicas[0].tracker = tracker.freeze();
    put(&mut s.in_flight, LeaseMessage::Registration { replaces: replaces.0 });
    Some(())
}

fn arrive(model: &LeaseModel, s: &mut ModelState, wire: &LeaseMessage, again: bool) {
    if again {
        s.left.repeats -= 1;
    } else {
        s.in_flight.retain(|other| other != wire);
    }
    let rate = s.rates.boot[s.leader].min(s.rates.raw[s.leader]);
    let leader_ms = if s.left.counted { (s.now - s.since) * rate / 1_000_000 } else { 0 };
    s.log.push(match *wire {
        LeaseMessage::Renewal { epoch, number } => ModelEntry::Renew { term: s.term, leader_ms, epoch, number },
        LeaseMessage::Registration { replaces } => ModelEntry::Register { replaces },
    });
    if let LeaseMessage::Renewal { epoch, number } = *wire
        && model.variant == Variant::CountsInMemory
    {
        let tracker = &mut s.replicas[0].tracker;
        let sent = tracker.sends.iter().find(|(sent, _)| *sent == number).map(|(_, sent)| *sent);
        if let (Some(sent), Some(lease)) = (sent, tracker.lease.as_mut().filter(|lease| lease.epoch.0 == epoch)) {
            lease.deadline = later(lease.deadline, ends(sent));
        }
    }
}

fn ends(sent: Clocks) -> Clocks {
    Clocks { boot: sent.boot + HOLDER_NS, raw: sent.raw + HOLDER_NS }
}

fn later(one: Clocks, other: Clocks) -> Clocks {
    Clocks { boot: one.boot.max(other.boot), raw: one.raw.max(other.raw) }
}

fn apply(model: &LeaseModel, s: &mut ModelState, replica: usize) {
    let applied = s.replicas[replica].applied + 1;
    s.replicas[replica].applied = applied;
    let point = model.logs.at(&s.log[..applied]);
    let before = s.replicas[replica].tracker.clone();
    let mut tracker = s.tracker(replica);
    let held = tracker.lease();
    observe(&mut tracker, &point);
    s.replicas[replica].tracker = tracker.freeze();
    if replica == 0 {
        if held.is_some_and(|held| tracker.lease().is_some_and(|now| now.epoch() != held.epoch()) && !held.is_dead()) {
            s.broken = Some("a lease that was replaced is alive");
        }
        apply_variant(model, s, &before, &s.log[applied - 1].clone(), &point.state);
        check_lease_loss(s, &before, &point.state);
    }
}

/// Records a violation if the node has given up its lease too early: the deadline has not passed, and the Raft log has
/// not ended the lease.
fn check_lease_loss(s: &mut ModelState, before: &FrozenTracker, state: &State) {
    let (Some(was), Some(is)) = (before.lease, s.replicas[0].tracker.lease) else { return };
    let ended = was.epoch == is.epoch && is.dead && !was.is_dead(s.clocks(0));
    if ended && state.epoch_alive(HOLDER, is.epoch) {
        s.broken = Some("its clocks were taken for stopped");
    }
    s.renewed |= was.epoch == is.epoch && is.deadline != was.deadline;
}

/// Injects the fault of the selected [`Variant`], if it concerns how the lease holder applies a log entry.
fn apply_variant(model: &LeaseModel, s: &mut ModelState, before: &FrozenTracker, entry: &ModelEntry, state: &State) {
    let now = s.clocks(0);
    let Some(lease) = &mut s.replicas[0].tracker.lease else { return };
    let renewed = matches!(*entry, ModelEntry::Renew { epoch, number, .. } if lease.epoch.0 == epoch
        && state.epoch_alive(HOLDER, lease.epoch)
        && state.node(HOLDER).is_some_and(|row| row.renewal == number));
    match model.variant {
        Variant::FromLastSend if renewed && !lease.dead => {
            if let Some((_, sent)) = before.sends.last() {
                lease.deadline = later(lease.deadline, ends(*sent));
            }
        }
        Variant::FromApply if renewed && !lease.dead => lease.deadline = later(lease.deadline, ends(now)),
        Variant::LateRenewalRevives => {
            let sent = before
                .sends
                .iter()
                .find(|(sent, _)| matches!(entry, ModelEntry::Renew { number, .. } if number == sent));
            if let Some((_, sent)) = sent
                && matches!(*entry, ModelEntry::Renew { epoch, .. } if lease.epoch.0 == epoch)
            {
                lease.deadline = later(lease.deadline, ends(*sent));
                lease.dead = false;
            }
        }
        Variant::RegistrationFromApply
            if matches!(entry, ModelEntry::Register { .. }) && lease.epoch.0 > FIRST_EPOCH =>
        {
            lease.deadline = later(lease.deadline, ends(now));
        }
        _ => {}
    }
}

fn snapshot(model: &LeaseModel, s: &mut ModelState, replica: usize) {
    s.left.snapshots -= 1;
    s.replicas[replica].applied = s.committed;
    let point = model.logs.at(&s.log[..s.committed]);
    let before = s.replicas[replica].tracker.clone();
    let mut tracker = s.tracker(replica);
    tracker.observe_snapshot(&point.state);
    settle(&mut tracker);
    s.replicas[replica].tracker = tracker.freeze();
    if replica == 0 {
        if model.variant == Variant::SnapshotFromLastSend
            && let (Some((_, sent)), Some(lease)) = (before.sends.last(), s.replicas[0].tracker.lease.as_mut())
            && !lease.dead
        {
            lease.deadline = later(lease.deadline, ends(*sent));
        }
        let renewed = s.renewed;
        check_lease_loss(s, &before, &point.state);
        s.snapshot_renewed |= s.renewed && !renewed;
    }
}

fn restart(model: &LeaseModel, s: &mut ModelState, replica: usize) {
    s.left.restarts -= 1;
    let clock = Arc::new(super::FixedClock(s.clocks(replica)));
    let mut tracker = LeaseTracker::new(flotilla_model::NodeId(replica as u64 + 1), 2, clock);
    tracker.observe_snapshot(&model.logs.at(&s.log[..s.replicas[replica].applied]).state);
    settle(&mut tracker);
    s.replicas[replica].tracker = tracker.freeze();
    if model.variant == Variant::RestartKnowsNothing {
        for (_, note) in &mut s.replicas[replica].tracker.renewals {
            note.at = Clocks { boot: super::BOOT, raw: super::RAW };
        }
    }
}

fn elect(s: &mut ModelState, replica: usize, keeps: usize) {
    s.left.elections -= 1;
    s.term += 1;
    s.leader = replica;
    s.log.truncate(keeps);
    s.base = keeps;
    s.since = if s.left.counted { s.now } else { 0 };
    s.decided = None;
}
