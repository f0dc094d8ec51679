//! The transitions of the model of competing uploads. They call the real state machine and quota engine.

use std::sync::Arc;

use flotilla_model::command::{AccountCommand, SettleDead};
use flotilla_model::reply::AccountOutput;
use flotilla_model::{Amount, CommandOutput, Epoch, FirstGrant, Limits, NodeId, State};
use flotilla_quota::{Event, ProposalKind};

use super::{EscrowModel, ModelState, Phase, Step, Upload, Variant};
use crate::quota::{ACCOUNT, ModelEntry, Process, bytes, limits, row};

/// The offset that a protocol mutant adds to a duplicate command's number, so that the state machine takes it for a new
/// command.
const VARIANT_NUMBER_OFFSET: u64 = 500;

pub fn begin(model: &EscrowModel) -> ModelState {
    let state = &model.logs.base().state;
    let mut processes: Vec<Process> = [1, 2].map(|node| Process::begin(state, node)).to_vec();
    let uploads = model.uploads.iter().map(|(node, size, step)| {
        let process = *node as usize - 1;
        let number = processes[process].begin_upload();
        Upload { process, number, size: *size, step: *step, written: 0, phase: Phase::Running }
    });
    let uploads = uploads.collect();
    ModelState { log: Vec::new(), processes, uploads, published: 0, left: model.budget }
}

fn view(model: &EscrowModel, s: &ModelState, process: usize) -> Arc<State> {
    Arc::clone(&model.logs.at(&s.log[..s.processes[process].applied]).state)
}

pub fn possible(model: &EscrowModel, s: &ModelState, steps: &mut Vec<Step>) {
    for (at, upload) in s.uploads.iter().enumerate() {
        let process = &s.processes[upload.process];
        if process.lease_dead {
            continue;
        }
        match upload.phase {
            Phase::Running if upload.written == upload.size => steps.push(Step::Publish(at)),
            Phase::Requesting if s.left.timeouts > 0 && process.engine.is_waiting(upload.number) => {
                steps.push(Step::EndWait(at))
            }
            Phase::Refused => steps.push(Step::Discard(at)),
            _ => {}
        }
        // An upload has one quota request at a time.
        let may_ask = upload.phase == Phase::Running;
        let writes = matches!(upload.phase, Phase::Running | Phase::Requesting);
        let ends = ends(upload).filter(|end| writes && (may_ask || fits(model, s, at, *end)));
        steps.extend(ends.map(|end| Step::Write { upload: at, end }));
    }
    for (at, process) in s.processes.iter().enumerate() {
        for (flight, one) in process.flights.iter().enumerate() {
            if one.arrived.is_none() {
                steps.push(Step::Arrive { process: at, flight, again: false });
            } else if s.left.repeats > 0 {
                steps.push(Step::Arrive { process: at, flight, again: true });
            }
            if one.arrived.is_some() && !process.lease_dead {
                steps.push(Step::ReceiveReply { process: at, flight });
            }
        }
        if process.lease_dead {
            let (node, epoch) = (NodeId(process.node), Epoch(process.epoch));
            if model.logs.at(&s.log).state.epoch_alive(node, epoch) {
                steps.push(Step::Expire(at));
            }
            continue;
        }
        if process.may_settle() {
            steps.push(Step::Settle(at));
        }
        if process.is_changed_by(Event::Reconcile(&view(model, s, at))) {
            steps.push(Step::Reconcile(at));
        }
        if has_updates(model, s, process) {
            steps.push(Step::CatchUp(at));
        }
        if s.left.deaths > 0 {
            steps.push(Step::LeaseDies(at));
        }
    }
}

/// Returns whether catching up would change the process's view of its account.
fn has_updates(model: &EscrowModel, s: &ModelState, process: &Process) -> bool {
    let (here, there) = (&model.logs.at(&s.log[..process.applied]).state, &model.logs.at(&s.log).state);
    let deaths = |state: &State| state.dead_holders(row(state)).count();
    row(here) != row(there) || deaths(here) != deaths(there)
}

fn fits(model: &EscrowModel, s: &ModelState, at: usize, end: i64) -> bool {
    let upload = &s.uploads[at];
    let limits = limits(&view(model, s, upload.process));
    charges(model, &mut s.processes[upload.process].clone(), upload.number, limits, bytes(end))
}

fn charges(model: &EscrowModel, process: &mut Process, number: u64, limits: Limits, total: Amount) -> bool {
    let found = model.variant == Variant::UsesReservedQuota && total.fits(process.engine.held(number));
    found || process.raise_to(number, limits, total)
}

/// Returns the end offset of each write that the upload can still make beyond its current length.
fn ends(upload: &Upload) -> impl Iterator<Item = i64> {
    let (step, size, written) = (upload.step, upload.size, upload.written);
    (1..=size).filter(move |end| *end > written && (end % step == 0 || *end == size))
}

pub fn take(model: &EscrowModel, before: &ModelState, step: Step) -> ModelState {
    let mut s = before.clone();
    match step {
        Step::Write { upload, end } => write(model, &mut s, upload, end),
        Step::Publish(at) => publish(model, &mut s, at),
        Step::Discard(at) => discard(model, &mut s, at),
        Step::EndWait(at) => end_wait(&mut s, at),
        Step::Settle(at) => {
            let state = view(model, &s, at);
            s.processes[at].settle(&state);
        }
        Step::Reconcile(at) => s.processes[at].on(Event::Reconcile(&view(model, before, at))),
        Step::CatchUp(at) => s.processes[at].catch_up(&model.logs, &s.log),
        Step::Arrive { process, flight, again } => arrive(model, &mut s, process, flight, again),
        Step::ReceiveReply { process, flight } => s.processes[process].receive_reply(&model.logs, &s.log, flight),
        Step::LeaseDies(at) => {
            s.left.deaths -= 1;
            s.processes[at].lease_dead = true;
        }
        Step::Expire(at) => expire(model, &mut s, at),
    }
    for (at, process) in s.processes.iter_mut().enumerate() {
        let is_new = |entry: &ModelEntry| before.processes[at].flights.iter().all(|flight| flight.entry != *entry);
        for flight in (0..process.flights.len()).rev() {
            if model.variant != Variant::Product && is_new(&process.flights[flight].entry) {
                tamper(model, process, flight);
            }
        }
        for (number, is_given) in process.decided.drain(..) {
            let upload = s.uploads.iter_mut().find(|upload| (upload.process, upload.number) == (at, number));
            upload.expect("its asker").phase = if is_given { Phase::Running } else { Phase::Refused };
        }
    }
    s
}

/// Injects the fault of the selected [`Variant`], if it concerns the command that the quota engine has just sent.
fn tamper(model: &EscrowModel, process: &mut Process, flight: usize) {
    match (model.variant, process.flights[flight].command().cloned()) {
        (Variant::NeverAnswers, Some(AccountCommand::Answer(_))) => _ = process.flights.remove(flight),
        (Variant::SpendsReturnedQuota, Some(AccountCommand::Answer(answer))) => {
            for (limits, amount) in answer.settlement.returned {
                process.on(Event::FirstGrant(FirstGrant { limits, amount }, answer.begun));
            }
        }
        (Variant::SpendsBeforeGrant, Some(AccountCommand::Grant(grant))) => {
            process.flights[flight].kind = ProposalKind::Notice;
            let given =
                AccountOutput::Granted { index: 0, limits: limits(&model.logs.base().state), amount: grant.need };
            process.on(Event::Replied(ProposalKind::Grant, Some(&Ok(CommandOutput::Account(given)))));
        }
        _ => {}
    }
}

fn write(model: &EscrowModel, s: &mut ModelState, at: usize, end: i64) {
    let state = view(model, s, s.uploads[at].process);
    let upload = &mut s.uploads[at];
    let process = &mut s.processes[upload.process];
    let charged = charges(model, process, upload.number, limits(&state), bytes(end));
    if charged || model.variant == Variant::WritesFirst {
        upload.written = end;
    }
    if charged {
        return;
    }
    process.request_quota(&state, upload.number, bytes(end));
    upload.phase = Phase::Requesting;
}

fn publish(model: &EscrowModel, s: &mut ModelState, at: usize) {
    let upload = &mut s.uploads[at];
    let process = &mut s.processes[upload.process];
    s.published += std::mem::take(&mut upload.written);
    if model.variant == Variant::PublishesForFree {
        process.on(Event::ReduceCharge { upload: upload.number, total: Amount::ZERO });
    }
    process.store(upload.number);
    upload.phase = Phase::Published;
}

/// Unlinks a refused upload's file, then returns its quota.
fn discard(model: &EscrowModel, s: &mut ModelState, at: usize) {
    let upload = &mut s.uploads[at];
    let process = &mut s.processes[upload.process];
    if model.variant == Variant::GivesBackBeforeUnlink && process.engine.held(upload.number).is_positive() {
        return process.on(Event::ReduceCharge { upload: upload.number, total: Amount::ZERO });
    }
    upload.written = 0;
    upload.phase = Phase::Discarded;
    if model.variant != Variant::KeepsFailedRoom {
        process.on(Event::End(upload.number));
    }
}

fn end_wait(s: &mut ModelState, at: usize) {
    s.left.timeouts -= 1;
    let Upload { process, number, .. } = s.uploads[at];
    s.processes[process].on(Event::WaitExpired { upload: number, time_over: true, buffer_full: false });
}

fn arrive(model: &EscrowModel, s: &mut ModelState, process: usize, flight: usize, again: bool) {
    let one = &mut s.processes[process].flights[flight];
    let mut entry = one.entry.clone();
    if again {
        s.left.repeats -= 1;
        if let ModelEntry::Numbered { number, .. } = &mut entry
            && model.variant == Variant::AppliesTwice
        {
            *number += VARIANT_NUMBER_OFFSET;
        }
    }
    s.log.push(entry);
    if !again {
        one.arrived = Some(s.log.len());
    }
}

fn expire(model: &EscrowModel, s: &mut ModelState, at: usize) {
    let (node, epoch) = (s.processes[at].node, s.processes[at].epoch);
    s.log.push(ModelEntry::Expire { node, epoch });
    if model.variant == Variant::DeadGrantsAreFree {
        let state = Arc::clone(&model.logs.at(&s.log).state);
        let Some(holder) = row(&state).holders.get(&(NodeId(node), Epoch(epoch))) else { return };
        let free = SettleDead {
            account: ACCOUNT,
            node: NodeId(node),
            epoch: Epoch(epoch),
            since: holder.since,
            total: holder.settled_total,
            credits: Vec::new(),
            mark: false,
        };
        s.log.push(ModelEntry::Plain(AccountCommand::SettleDead(free)));
    }
}
