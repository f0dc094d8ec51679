//! The transitions of the model of a usage scan during client activity. They call the real state machine and quota
//! engine.

use std::sync::Arc;

use flotilla_model::command::{AccountCommand, AccountSettlement, FenceReport, ScanBegin, ScanWalked, Settle};
use flotilla_model::reply::{AccountOutput, AccountRefusal};
use flotilla_model::{Amount, CommandOutput, Epoch, LiveScan, NodeId, State, WalkTotals};
use flotilla_quota::{Action, Event, ProposalKind, QuotaEngine};

use super::{
    ChargedSize, File, INITIAL_SIZE, LiveScanModel, ModelState, Operation, OperationKind, Phase, Place, ProcessStatus,
    Scanner, Step, Variant, Walk,
};
use crate::quota::{ACCOUNT, ModelEntry, Process, row};
use crate::world::FIRST_EPOCH;

mod operation;

const FIRST: NodeId = NodeId(1);
const EPOCH: Epoch = Epoch(FIRST_EPOCH);
const SCANNER: NodeId = NodeId(2);
const SCANNER_EPOCH: Epoch = Epoch(FIRST_EPOCH + 1);
/// The number of steps in a scan's directory walk: the staging folders, two user folders, and the staging folders
/// again.
const PARTS: usize = 4;

pub fn begin(model: &LiveScanModel) -> ModelState {
    let state = &model.logs.base().state;
    let operation = |(node, kind): &(usize, _)| Operation { node: *node, kind: *kind, phase: Phase::Idle };
    ModelState {
        log: Vec::new(),
        processes: (1..=2).take(model.nodes()).map(|node| Process::begin(state, node)).collect(),
        status: ProcessStatus::Runs,
        operations: model.operations.iter().map(operation).collect(),
        files: [File { place: Place::Folder(1), size: INITIAL_SIZE }, File { place: Place::Nowhere, size: 0 }],
        known: [ChargedSize { charged: INITIAL_SIZE, at: 0 }; 2],
        scanner: Scanner::Idle,
        plain: Vec::new(),
        fenced: false,
        scans: model.scans,
        repeats: model.repeats,
        deaths: model.deaths,
    }
}

fn end(model: &LiveScanModel, s: &ModelState) -> Arc<State> {
    Arc::clone(&model.logs.at(&s.log).state)
}

fn view(model: &LiveScanModel, s: &ModelState, process: usize) -> Arc<State> {
    Arc::clone(&model.logs.at(&s.log[..s.processes[process].applied]).state)
}

/// Returns the state of the usage scan that began at log index `begun`, if that scan is still running.
fn scan_of(state: &State, begun: u64) -> Option<&LiveScan> {
    row(state).scan.as_ref().filter(|scan| scan.begun == begun).and_then(|scan| scan.live.as_ref())
}

pub fn possible(model: &LiveScanModel, s: &ModelState, steps: &mut Vec<Step>) {
    let runs = |process: usize| process == 1 || s.status == ProcessStatus::Runs;
    for (at, one) in s.operations.iter().enumerate() {
        let goes = match one.phase {
            Phase::Idle => runs(one.node),
            Phase::Finished => false,
            // The credit is released only when the last handle closes.
            Phase::Held { .. } if s.operations.iter().any(is_written) => false,
            _ => runs(one.node) || s.status == ProcessStatus::LeaseDead,
        };
        if goes {
            steps.push(Step::Advance(at));
        }
    }
    let state = end(model, s);
    for (at, process) in s.processes.iter().enumerate() {
        for (flight, one) in process.flights.iter().enumerate() {
            if one.arrived.is_none() {
                steps.push(Step::Arrive { process: at, flight, again: false });
                continue;
            }
            if runs(at) {
                steps.push(Step::ReceiveReply { process: at, flight });
            }
            if s.repeats > 0 {
                steps.push(Step::Arrive { process: at, flight, again: true });
            }
        }
        if !runs(at) {
            continue;
        }
        if process.may_settle() {
            steps.push(Step::Settle(at));
        }
        if process.awaits_writes.is_some() {
            steps.push(Step::StopAwaitingWrites(at));
        }
        if row(&view(model, s, at)) != row(&state) || process.is_changed_by(Event::Reconcile(&state)) {
            steps.push(Step::CatchUp(at));
        }
    }
    steps.extend((0..s.plain.len()).map(Step::Plain));
    scanner(model, s, &state, steps);
    death(s, &state, steps);
}

/// Returns whether the operation is a running write or truncation, which keeps the file open.
fn is_written(one: &Operation) -> bool {
    matches!(
        (one.kind, one.phase),
        (OperationKind::Grow(_) | OperationKind::Shrink(_), Phase::Begun(_) | Phase::Done(_))
    )
}

fn scanner(model: &LiveScanModel, s: &ModelState, state: &State, steps: &mut Vec<Step>) {
    let mut once_or_twice = |step: fn(bool) -> Step| {
        steps.push(step(false));
        if s.repeats > 0 {
            steps.push(step(true));
        }
    };
    match s.scanner {
        Scanner::Idle if s.scans > 0 && may_begin(state) => once_or_twice(|again| Step::Begin { again }),
        Scanner::Walks { begun, walk } => {
            let barrier = scan_of(state, begun).is_some_and(|live| live.barrier.is_some());
            if walk.part < PARTS && (barrier || model.variant == Variant::EarlyWalk) {
                steps.push(Step::Walk);
            } else if barrier && walk.part == PARTS {
                once_or_twice(|again| Step::Walked { again });
            }
        }
        Scanner::Idle | Scanner::Waits { .. } => {}
    }
}

fn may_begin(state: &State) -> bool {
    let row = row(state);
    let fenced = state.dead_holders(row).all(|(_, _, holder)| holder.fenced);
    fenced && state.scan_obstacle(row, false).is_none_or(|obstacle| obstacle == AccountRefusal::InUse)
}

fn death(s: &ModelState, state: &State, steps: &mut Vec<Step>) {
    let over = !state.epoch_alive(FIRST, EPOCH);
    match s.status {
        ProcessStatus::Runs if s.deaths > 0 => steps.push(Step::LeaseDies),
        ProcessStatus::LeaseDead if !over => steps.push(Step::Expire),
        ProcessStatus::LeaseDead => {
            // An operation that has not made its system call may still fail its lease check.
            let returned = |one: &&Operation| matches!(one.phase, Phase::Idle | Phase::Begun(_) | Phase::Finished);
            if s.operations.iter().filter(|one| one.node == 0).all(|one| returned(&one)) {
                steps.push(Step::SettleDead);
            }
        }
        ProcessStatus::Runs | ProcessStatus::Settled => {}
    }
    if over && !s.fenced {
        steps.push(Step::Fence);
    }
}

pub fn take(model: &LiveScanModel, before: &ModelState, step: Step) -> ModelState {
    let mut s = before.clone();
    match step {
        Step::Advance(at) => operation::advance(model, &mut s, at),
        Step::Settle(at) => {
            let state = view(model, &s, at);
            s.processes[at].settle(&state);
        }
        Step::CatchUp(at) => s.processes[at].catch_up(&model.logs, &before.log),
        Step::StopAwaitingWrites(at) => {
            let scan = s.processes[at].awaits_writes.take().expect("it waits");
            s.processes[at].on(Event::WritesAwaited(scan));
        }
        Step::Arrive { process, flight, again } => {
            let one = &mut s.processes[process].flights[flight];
            s.log.push(one.entry.clone());
            if again {
                s.repeats -= 1;
            } else {
                one.arrived = Some(s.log.len());
            }
        }
        Step::ReceiveReply { process, flight } => s.processes[process].receive_reply(&model.logs, &before.log, flight),
        Step::Begin { again } => {
            s.scans -= 1;
            let begin = ScanBegin { account: ACCOUNT, node: SCANNER, epoch: SCANNER_EPOCH, force: false, live: true };
            plain(&mut s, AccountCommand::ScanBegin(begin), again);
            if let Ok(CommandOutput::Account(AccountOutput::ScanBegun { begun })) = *model.logs.at(&s.log).reply() {
                s.scanner = Scanner::Walks { begun, walk: Walk::default() };
            }
        }
        Step::Walk => walk(model, &mut s),
        Step::Walked { again } => walked(model, &mut s, again),
        Step::Plain(at) => {
            let entry = s.plain.remove(at);
            s.log.push(entry);
        }
        Step::LeaseDies => (s.status, s.deaths) = (ProcessStatus::LeaseDead, s.deaths - 1),
        Step::Expire => s.log.push(ModelEntry::Expire { node: FIRST.0, epoch: EPOCH.0 }),
        Step::Fence => {
            for file in s.files.iter_mut().filter(|file| file.place == Place::Staging(0)) {
                *file = File { place: Place::Nowhere, size: 0 };
            }
            s.fenced = true;
            let fenced = FenceReport { account: ACCOUNT, node: FIRST, epoch: EPOCH };
            s.log.push(ModelEntry::Plain(AccountCommand::Fenced(fenced)));
        }
        Step::SettleDead => settle_dead(model, &mut s),
    }
    for (process, before) in s.processes.iter_mut().zip(&before.processes) {
        tamper(model.variant, process, before);
    }
    poll_scan(model, &mut s);
    s
}

/// Makes the scanner idle if its scan has ended, or is waiting for a node that has lost its lease.
fn poll_scan(model: &LiveScanModel, s: &mut ModelState) {
    let (Scanner::Walks { begun, .. } | Scanner::Waits { begun }) = s.scanner else { return };
    let state = end(model, s);
    let goes_on = |live: &LiveScan| live.awaited.iter().all(|(node, epoch)| state.epoch_alive(*node, *epoch));
    if !scan_of(&state, begun).is_some_and(goes_on) {
        s.scanner = Scanner::Idle;
    }
}

fn plain(s: &mut ModelState, command: AccountCommand, again: bool) {
    s.log.push(ModelEntry::Plain(command.clone()));
    if again {
        s.repeats -= 1;
        s.plain.push(ModelEntry::Plain(command));
    }
}

/// Injects the fault of `variant`, if it concerns the usage update that the quota engine has just sent.
fn tamper(variant: Variant, process: &mut Process, before: &Process) {
    let is_new =
        |entry: &ModelEntry| variant != Variant::Product && before.flights.iter().all(|old| old.entry != *entry);
    let Some(flight) = process.flights.last_mut().filter(|flight| is_new(&flight.entry)) else { return };
    match (variant, flight.command()) {
        (Variant::NoMarkForLateSettlement, Some(AccountCommand::Settle(settle))) => settle.accounts[0].mark = false,
        (Variant::EmptyReport, Some(AccountCommand::ScanReport(report))) => {
            let empty = AccountSettlement { account: ACCOUNT, since: report.settlement.since, ..Default::default() };
            let accounts = vec![std::mem::replace(&mut report.settlement, empty)];
            flight.kind = ProposalKind::Notice;
            process.send(ProposalKind::Settlement, AccountCommand::Settle(Settle { accounts }));
        }
        (
            Variant::SilentMoving | Variant::SilentOldWriting | Variant::SilentHeld,
            Some(AccountCommand::ScanReport(report)),
        ) => report.settlement.disturbed = was_disturbed(before.engine.clone()),
        _ => {}
    }
}

/// Returns whether the engine has recorded a finished operation that could make a scan miscount. Operations in progress
/// are not considered.
fn was_disturbed(mut engine: QuotaEngine) -> bool {
    engine.on(Event::Replied(ProposalKind::Settlement, Some(&Ok(CommandOutput::Nothing))));
    engine.on(Event::Mark);
    engine
        .on(Event::Settle(0))
        .iter()
        .any(|action| matches!(action, Action::Settle(settlement) if settlement.disturbed))
}

fn walk(model: &LiveScanModel, s: &mut ModelState) {
    let Scanner::Walks { walk, .. } = &mut s.scanner else { return };
    let part = walk.part;
    walk.part += 1;
    if part + 1 == PARTS && model.variant == Variant::NoLastStaging {
        return;
    }
    let staging = part == 0 || part + 1 == PARTS;
    for (at, file) in s.files.iter().enumerate() {
        let here = match file.place {
            Place::Staging(_) => staging,
            Place::Folder(folder) => folder + 1 == part && !staging,
            Place::Nowhere | Place::Nameless => false,
        };
        if here {
            walk.seen[at] = walk.seen[at].max(file.size);
        }
        if here && staging {
            walk.staged[at] = walk.staged[at].max(file.size);
        }
    }
}

fn walked(model: &LiveScanModel, s: &mut ModelState, again: bool) {
    let Scanner::Walks { begun, walk } = s.scanner else { return };
    let sum = |sizes: [i64; 2]| Amount::new(sizes.iter().sum(), sizes.iter().filter(|size| **size > 0).count() as i64);
    let walked = WalkTotals { found: sum(walk.seen), staged: sum(walk.staged) };
    plain(s, AccountCommand::ScanWalked(ScanWalked { account: ACCOUNT, begun, walked }), again);
    let taken = model.logs.at(&s.log).reply().is_ok();
    s.scanner = if taken { Scanner::Waits { begun } } else { Scanner::Idle };
}

/// Resumes the paused first node after its lease has expired. The node aborts its operations, unlinks its unfinished
/// uploads and sends its final usage update.
fn settle_dead(model: &LiveScanModel, s: &mut ModelState) {
    let state = end(model, s);
    for at in 0..s.operations.len() {
        if let Operation { node: 0, phase: Phase::Begun(mark), .. } = s.operations[at] {
            operation::never_called(s, &state, at, mark);
        }
    }
    s.status = ProcessStatus::Settled;
    let (stale, last) = s.processes[0].thaw(&state);
    for entry in stale.into_iter().take(s.repeats.into()) {
        s.repeats -= 1;
        s.plain.push(entry);
    }
    s.log.extend(last.map(AccountCommand::SettleDead).map(ModelEntry::Plain));
}
