//! The transitions of the model of file removals. They call the real state machine and quota engine.

use std::sync::Arc;

use flotilla_model::command::CreditItem;
use flotilla_model::{Amount, CreditedInode, State};
use flotilla_quota::{Event, ProposalKind};

use super::{CreditsModel, Disk, FIRST_SIZE, ModelState, Operation, OperationKind, Phase, Step, Storage, Variant};
use crate::quota::{Process, bytes, limits, row};

pub const NAME: u8 = 1;
const SECOND_NAME: u8 = 2;

pub fn begin(model: &CreditsModel) -> ModelState {
    let state = &model.logs.base().state;
    let mut disk = Disk::default();
    let first = disk.stage(0, FIRST_SIZE);
    disk.exchange(0, NAME, first);
    if model.second_name {
        disk.link_name(SECOND_NAME, first);
    }
    let operation = |(process, kind): &(usize, OperationKind)| Operation {
        process: *process,
        kind: *kind,
        phase: Phase::Waiting,
        seen: None,
    };
    let mut s = ModelState {
        log: Vec::new(),
        processes: [1, 2].map(|node| Process::begin(state, node)).to_vec(),
        operations: model.operations.iter().map(operation).collect(),
        disk,
        repeats: model.repeats,
        progress_reports: model.progress_reports,
    };
    if model.linked {
        // Staged, then linked.
        (0..2).for_each(|_| (0..model.operations.len()).for_each(|at| advance(model, &mut s, at)));
    }
    s
}

fn view(model: &CreditsModel, s: &ModelState, process: usize) -> Arc<State> {
    Arc::clone(&model.logs.at(&s.log[..s.processes[process].applied]).state)
}

/// Returns whether catching up would change the process's view of its account.
fn has_updates(model: &CreditsModel, s: &ModelState, process: &Process) -> bool {
    let (here, there) = (&model.logs.at(&s.log[..process.applied]).state, &model.logs.at(&s.log).state);
    row(here) != row(there)
}

pub fn possible(model: &CreditsModel, s: &ModelState, steps: &mut Vec<Step>) {
    for (at, operation) in s.operations.iter().enumerate() {
        // A client's operations are sequential, but the next one need not wait for a measurement.
        let earlier = s.operations[..at].iter().any(|one| {
            let open =
                matches!(one.phase, Phase::Waiting | Phase::Requesting | Phase::Staged { .. } | Phase::Linked { .. });
            one.process == operation.process && open
        });
        let asking = s.processes[operation.process].has(ProposalKind::Grant);
        let begins = operation.phase == Phase::Waiting;
        let goes = !matches!(operation.phase, Phase::Finished | Phase::Requesting);
        if goes && !(begins && (earlier || asking)) {
            steps.push(Step::Advance(at));
        }
    }
    for (at, process) in s.processes.iter().enumerate() {
        for (flight, one) in process.flights.iter().enumerate() {
            if one.arrived.is_none() {
                steps.push(Step::Arrive { process: at, flight, again: false });
            } else {
                steps.push(Step::ReceiveReply { process: at, flight });
                if s.repeats > 0 {
                    steps.push(Step::Arrive { process: at, flight, again: true });
                }
            }
        }
        if process.may_settle() {
            steps.push(Step::Settle(at));
        }
        if has_updates(model, s, process) {
            steps.push(Step::CatchUp(at));
        }
        if s.progress_reports > 0 && !process.engine.is_dirty() && !process.has(ProposalKind::Settlement) {
            steps.push(Step::ReportProgress(at));
        }
    }
}

pub fn take(model: &CreditsModel, before: &ModelState, step: Step) -> ModelState {
    let mut s = before.clone();
    match step {
        Step::Advance(at) => advance(model, &mut s, at),
        Step::Settle(at) => {
            let state = view(model, &s, at);
            s.processes[at].settle(&state);
        }
        Step::CatchUp(at) => s.processes[at].catch_up(&model.logs, &before.log),
        Step::ReportProgress(at) => {
            s.progress_reports -= 1;
            // Storing nothing makes an empty settlement due.
            s.processes[at].store(0);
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
        Step::ReceiveReply { process, flight } => receive_reply(model, &mut s, process, flight),
    }
    s
}

fn receive_reply(model: &CreditsModel, s: &mut ModelState, at: usize, flight: usize) {
    s.processes[at].receive_reply(&model.logs, &s.log, flight);
    if let Some((number, is_given)) = s.processes[at].decided.pop() {
        assert!(is_given, "there is room for all");
        let asker = s.operations.iter().position(|one| one.process == at && one.phase == Phase::Requesting);
        stage(s, asker.expect("its asker"), number);
    }
}

fn stage(s: &mut ModelState, at: usize, number: u64) {
    let operation = &mut s.operations[at];
    if let OperationKind::Replace(_, size) = operation.kind {
        let file = s.disk.stage(operation.process, size);
        operation.phase = Phase::Staged { number, file };
    }
}

fn advance(model: &CreditsModel, s: &mut ModelState, at: usize) {
    let Operation { process, kind, phase, .. } = s.operations[at];
    let state = view(model, s, process);
    let name = match kind {
        OperationKind::Remove(name) | OperationKind::Replace(name, _) => name,
    };
    match phase {
        Phase::Waiting => {
            if model.variant == Variant::StatsBeforeTheCapture && s.operations[at].seen.is_none() {
                let file = s.disk.at(name);
                s.operations[at].seen = file.and_then(|file| Some((file, s.disk.files.get(&file)?.size)));
                if s.operations[at].seen.is_some() {
                    return;
                }
            }
            start(model, s, at, &state, name);
        }
        Phase::Staged { number, file } => {
            let token = begin_measuring(model, s, process);
            publish(model, s, at, name, (number, file, token));
        }
        Phase::Linked { number, file, caught: captured, token } => {
            s.disk.rename_over(process, name, file);
            s.processes[process].store(number);
            s.operations[at].phase = Phase::Captured { caught: captured, token };
        }
        Phase::Captured { caught: captured, token } => {
            let index = state.applied_index();
            let token = token.unwrap_or_else(|| s.processes[process].measuring(index));
            s.operations[at].phase = Phase::Measuring { caught: captured, token, index };
        }
        Phase::Measuring { caught: captured, token, index } => measure(model, s, at, (captured, token, index)),
        Phase::Requesting | Phase::Finished => {}
    }
}

/// Registers a file removal with the quota engine, before the file is touched. Returns the removal's token, or `None`
/// in the mutant that registers late.
fn begin_measuring(model: &CreditsModel, s: &mut ModelState, process: usize) -> Option<u64> {
    let index = view(model, s, process).applied_index();
    let process = &mut s.processes[process];
    let token = (model.variant != Variant::ReportsAfterCapture).then(|| process.measuring(index))?;
    if model.variant == Variant::OmitsMeasurement {
        process.measured(token, None);
    }
    Some(token)
}

/// Returns an operation's next phase after it tried to move the old file into the staging folder. If there was no such
/// file, the operation is finished.
fn after_capture(s: &mut ModelState, process: usize, captured: Option<u64>, token: Option<u64>) -> Phase {
    match (captured, token) {
        (Some(captured), token) => Phase::Captured { caught: captured, token },
        (None, Some(token)) => {
            s.processes[process].measured(token, None);
            Phase::Finished
        }
        (None, None) => Phase::Finished,
    }
}

fn start(model: &CreditsModel, s: &mut ModelState, at: usize, state: &State, name: u8) {
    let Operation { process, kind, .. } = s.operations[at];
    match kind {
        OperationKind::Remove(_) => {
            let token = begin_measuring(model, s, process);
            let found = s.disk.capture(process, name);
            s.operations[at].phase = after_capture(s, process, found, token);
        }
        OperationKind::Replace(_, size) => {
            let one = &mut s.processes[process];
            let number = one.begin_upload();
            if one.raise_to(number, limits(state), bytes(size)) {
                stage(s, at, number);
            } else {
                one.request_quota(state, number, bytes(size));
                s.operations[at].phase = Phase::Requesting;
            }
        }
    }
}

fn publish(
    model: &CreditsModel,
    s: &mut ModelState,
    at: usize,
    name: u8,
    (number, file, token): (u64, u64, Option<u64>),
) {
    let process = s.operations[at].process;
    if model.storage == Storage::Exchanges || s.disk.at(name).is_none() {
        let found = s.disk.exchange(process, name, file);
        s.processes[process].store(number);
        s.operations[at].phase = after_capture(s, process, found, token);
    } else if let Some(captured) = s.disk.link_into_staging(process, name) {
        s.operations[at].phase = Phase::Linked { number, file, caught: captured, token };
    }
}

/// Stats and unlinks a removed file in the staging folder, and frees its quota if that was its last link. Mirrors
/// `LocalCapture::measure`.
fn measure(model: &CreditsModel, s: &mut ModelState, at: usize, (captured, token, index): (u64, u64, u64)) {
    let Operation { process, seen, .. } = s.operations[at];
    let links = s.disk.links(model.storage, process, captured);
    let Some(file) = s.disk.files.get(&captured).cloned() else { return };
    if model.variant != Variant::KeepsCapturedFile {
        s.disk.unlink_staged(process, captured);
    }
    let is_last = links == 1 || model.variant == Variant::IgnoresLinks;
    // The broken variant uses the size from its early `stat`, even if another file was captured.
    let size = seen.map_or(file.size, |(_, size)| size);
    let (inode, birth) = (file.inode, file.birth);
    let birth_ns = if model.variant == Variant::NamesWithoutBirth { 1 } else { birth };
    let item = CreditItem { amount: Amount::new(size, 1), inode: CreditedInode { inode, birth_ns }, measured: index };
    s.processes[process].measured(token, is_last.then_some(item));
    if !is_last {
        s.processes[process].on(Event::Mark);
    }
    s.operations[at].phase = Phase::Finished;
}
