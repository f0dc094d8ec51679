//! The transitions of the model of a usage scan after a node failure. They call the real state machine and quota
//! engine.

use std::sync::Arc;

use flotilla_model::command::{AccountCommand, CreditItem, FenceReport, ScanBegin, ScanCommit, SettleDead};
use flotilla_model::reply::AccountOutput;
use flotilla_model::{Amount, CommandOutput, CreditedInode, Epoch, NodeId, State};
use flotilla_quota::{Event, ProposalKind};

use super::{
    FIRST_GRANT, Guest, INITIAL_SIZE, IdleScanModel, Job, ModelState, ProcessStatus, REMOVED, Removal, Scanner, Step,
    Variant,
};
use crate::quota::{ACCOUNT, ModelEntry, Process, bytes, limits, row};
use crate::world::FIRST_EPOCH;

const FIRST: NodeId = NodeId(1);
const EPOCH: Epoch = Epoch(FIRST_EPOCH);
const SECOND: NodeId = NodeId(2);
const SECOND_EPOCH: Epoch = Epoch(FIRST_EPOCH + 1);
const UPLOADED: i64 = 2;
const GROWN: i64 = 1;

pub fn begin(model: &IdleScanModel) -> ModelState {
    ModelState {
        log: Vec::new(),
        first: Process::begin(&model.logs.base().state, FIRST.0),
        status: ProcessStatus::Runs,
        upload: if model.jobs.upload { Job::Idle } else { Job::Over },
        in_place: if model.jobs.in_place { Job::Idle } else { Job::Over },
        removal: if model.jobs.remove { Removal::Idle } else { Removal::Over },
        plain: Vec::new(),
        applied: 0,
        scanner: Scanner::Idle,
        guest: if model.jobs.guest { Guest::Away } else { Guest::Gone },
        second: None,
        named: INITIAL_SIZE,
        staged: 0,
        caught: 0,
        fenced: false,
        fence_proposed: false,
        removed_late: false,
        scans: model.jobs.scans,
        repeats: model.jobs.repeats,
    }
}

fn end(model: &IdleScanModel, s: &ModelState) -> Arc<State> {
    Arc::clone(&model.logs.at(&s.log).state)
}

fn view(model: &IdleScanModel, s: &ModelState) -> Arc<State> {
    Arc::clone(&model.logs.at(&s.log[..s.applied]).state)
}

fn unfenced(state: &State) -> bool {
    state.dead_holders(row(state)).any(|(_, _, holder)| !holder.fenced)
}

pub fn possible(model: &IdleScanModel, s: &ModelState, steps: &mut Vec<Step>) {
    let runs = s.status == ProcessStatus::Runs;
    let goes = |job: Job| match job {
        Job::Idle => runs && !s.first.has(ProposalKind::Grant),
        Job::Charged(_) => runs,
        Job::Checked(_) => matches!(s.status, ProcessStatus::Runs | ProcessStatus::LeaseDead),
        Job::Requesting | Job::Over => false,
    };
    if goes(s.upload) {
        steps.push(Step::Upload);
    }
    if goes(s.in_place) {
        steps.push(Step::InPlace);
    }
    // A captured file is always measured, even after a cut.
    let measures = s.status == ProcessStatus::LeaseDead && !matches!(s.removal, Removal::Idle | Removal::Over);
    if (runs && s.removal != Removal::Over) || measures {
        steps.push(Step::Remove);
    }
    if runs && s.first.may_settle() {
        steps.push(Step::Settle);
    }
    for (flight, one) in s.first.flights.iter().enumerate() {
        match one.arrived {
            None => steps.push(Step::Arrive { flight }),
            Some(_) if runs => steps.push(Step::ReceiveReply { flight }),
            Some(_) => {}
        }
    }
    let over = !end(model, s).epoch_alive(FIRST, EPOCH);
    match s.status {
        ProcessStatus::Runs => steps.push(Step::LeaseDies),
        ProcessStatus::LeaseDead => {
            if !over {
                steps.push(Step::Expire);
            }
            steps.push(Step::Kill);
            let checked = |job| matches!(job, Job::Checked(_));
            let measured = matches!(s.removal, Removal::Idle | Removal::Over);
            if over && measured && !checked(s.upload) && !checked(s.in_place) {
                steps.push(Step::SettleDead);
            }
        }
        ProcessStatus::Killed if end(model, s).node(FIRST).is_some_and(|node| node.start == 1) => {
            steps.push(Step::RegisterLater)
        }
        ProcessStatus::Killed | ProcessStatus::Settled => {}
    }
    for at in 0..s.plain.len() {
        steps.push(Step::Plain { at, again: false });
        if s.repeats > 0 {
            steps.push(Step::Plain { at, again: true });
        }
    }
    second(model, s, steps);
}

fn second(model: &IdleScanModel, s: &ModelState, steps: &mut Vec<Step>) {
    if s.applied < s.log.len() {
        steps.push(Step::CatchUp);
    }
    let state = view(model, s);
    let dead = unfenced(&state);
    if dead && !s.fence_proposed {
        steps.push(Step::Fence);
    }
    let early = model.variant == Variant::WalksBeforeTheBegin;
    let force = row(&state).forced || model.variant == Variant::ForcesAlways;
    let may_begin = state.wants_scan(row(&state)) && state.scan_obstacle(row(&state), force).is_none() && !dead;
    match s.scanner {
        Scanner::Idle if early && s.scans > 0 => steps.push(Step::Walk),
        Scanner::Idle | Scanner::Walked { begun: 0, .. } if s.scans > 0 && may_begin => steps.push(Step::Begin),
        Scanner::Begun { .. } | Scanner::Tree { .. } => steps.push(Step::Walk),
        Scanner::Walked { begun, .. } if begun > 0 => steps.push(Step::Commit),
        _ => {}
    }
    let asking = s.second.as_ref().is_some_and(|process| process.has(ProposalKind::Grant));
    match s.guest {
        Guest::Away => steps.push(Step::Guest),
        // An ended epoch is fenced before the next change.
        Guest::Here(Job::Idle | Job::Charged(_)) if !dead || s.fence_proposed => steps.push(Step::Guest),
        Guest::Here(Job::Over) if !asking => {
            let process = s.second.as_ref();
            if process.is_some_and(|process| process.may_settle() || process.flights.is_empty()) {
                steps.push(Step::Guest);
            }
        }
        _ => {}
    }
    for (flight, one) in s.second.iter().flat_map(|process| process.flights.iter().enumerate()) {
        steps.push(if one.arrived.is_none() {
            Step::GuestArrives { flight }
        } else {
            Step::GuestReceivesReply { flight }
        });
    }
}

pub fn take(model: &IdleScanModel, before: &ModelState, step: Step) -> ModelState {
    let mut s = before.clone();
    match step {
        Step::Upload => s.upload = advance(model, &mut s, before.upload, UPLOADED, 0),
        Step::InPlace => s.in_place = advance(model, &mut s, before.in_place, GROWN, 1),
        Step::Remove => remove(model, &mut s),
        Step::Settle => {
            let state = Arc::clone(&model.logs.at(&s.log[..s.first.applied]).state);
            s.first.settle(&state);
        }
        Step::Arrive { flight } => {
            s.log.push(s.first.flights[flight].entry.clone());
            s.first.flights[flight].arrived = Some(s.log.len());
        }
        Step::ReceiveReply { flight } => receive_reply(model, &mut s, flight),
        Step::LeaseDies => s.status = ProcessStatus::LeaseDead,
        Step::Expire => expire(model, &mut s),
        Step::Kill => s.status = ProcessStatus::Killed,
        Step::SettleDead => settle_dead(model, &mut s),
        Step::RegisterLater => s.log.push(ModelEntry::Register { node: 1, start: 2, replaces: EPOCH.0 }),
        Step::Plain { at, again } => plain(&mut s, at, again),
        Step::CatchUp => {
            s.applied = s.log.len();
            if let Some(process) = &mut s.second {
                process.catch_up(&model.logs, &before.log);
            }
        }
        Step::Fence => {
            if model.variant != Variant::SkipsFence {
                (s.staged, s.caught) = (0, 0);
                s.fenced = model.variant != Variant::FenceLeavesTheFolder;
            }
            s.fence_proposed = true;
            let fenced = FenceReport { account: ACCOUNT, node: FIRST, epoch: EPOCH };
            s.plain.push(ModelEntry::Plain(AccountCommand::Fenced(fenced)));
        }
        Step::Begin => begin_scan(model, &mut s),
        Step::Walk => walk(&mut s),
        Step::Commit => {
            let Scanner::Walked { begun, found } = s.scanner else { unreachable!("it was walked") };
            let commit = ScanCommit { account: ACCOUNT, begun, found: Amount::new(found, 2) };
            s.log.push(ModelEntry::Plain(AccountCommand::ScanCommit(commit)));
            s.applied = s.log.len();
            s.scanner = Scanner::Idle;
        }
        Step::Guest => guest(model, &mut s),
        Step::GuestArrives { flight } => {
            let process = s.second.as_mut().expect("a guest");
            s.log.push(process.flights[flight].entry.clone());
            process.flights[flight].arrived = Some(s.log.len());
        }
        Step::GuestReceivesReply { flight } => guest_receives_reply(model, &mut s, flight),
    }
    take_decision(&mut s);
    s
}

/// Advances an upload (`which` is 0) or an in-place write (1) by one step: charge the quota, check the lease, or make
/// the system call.
fn advance(model: &IdleScanModel, s: &mut ModelState, job: Job, size: i64, which: usize) -> Job {
    match job {
        Job::Idle => {
            let state = Arc::clone(&model.logs.at(&s.log[..s.first.applied]).state);
            let number = s.first.begin_upload();
            if s.first.raise_to(number, limits(&state), bytes(size)) {
                return charged(s, number, which);
            }
            s.first.request_quota(&state, number, bytes(size));
            Job::Requesting
        }
        Job::Charged(number) => Job::Checked(number),
        Job::Checked(number) => {
            if which == 0 {
                // Nothing can be published from a fenced folder.
                s.named += std::mem::take(&mut s.staged);
            } else {
                s.named += size;
            }
            if which == 1 || !s.fenced {
                s.first.on(Event::Publish(number));
            }
            s.first.on(Event::End(number));
            Job::Over
        }
        Job::Requesting | Job::Over => job,
    }
}

fn charged(s: &mut ModelState, number: u64, which: usize) -> Job {
    if which == 0 {
        s.staged += UPLOADED;
    }
    Job::Charged(number)
}

fn remove(model: &IdleScanModel, s: &mut ModelState) {
    s.removal = match s.removal {
        Removal::Idle => {
            let index = model.logs.at(&s.log[..s.first.applied]).state.applied_index();
            Removal::Checked { token: s.first.measuring(index) }
        }
        Removal::Checked { token } if s.fenced => {
            // There is no folder to move it into.
            s.removed_late = true;
            s.first.measured(token, None);
            Removal::Over
        }
        Removal::Checked { token } => {
            (s.named, s.caught) = (s.named - REMOVED, s.caught + REMOVED);
            Removal::Captured { token }
        }
        Removal::Captured { token } => {
            let index = model.logs.at(&s.log[..s.first.applied]).state.applied_index();
            Removal::Measured { token, index }
        }
        Removal::Measured { token, .. } if s.caught == 0 => {
            // A fence removed the file before it could be measured.
            s.first.measured(token, None);
            if model.variant != Variant::NoMarkForTheUnmeasured {
                s.first.on(Event::Mark);
            }
            Removal::Over
        }
        Removal::Measured { token, index } => {
            s.caught -= REMOVED;
            let inode = CreditedInode { inode: 7, birth_ns: 1 };
            let item = CreditItem { amount: Amount::new(REMOVED, 1), inode, measured: index };
            s.first.measured(token, Some(item));
            Removal::Over
        }
        Removal::Over => Removal::Over,
    };
}

fn receive_reply(model: &IdleScanModel, s: &mut ModelState, flight: usize) {
    s.first.receive_reply(&model.logs, &s.log, flight);
    match s.first.decided.pop() {
        Some((number, true)) if s.upload == Job::Requesting => s.upload = charged(s, number, 0),
        Some((number, true)) => s.in_place = charged(s, number, 1),
        _ => {}
    }
}

fn expire(model: &IdleScanModel, s: &mut ModelState) {
    s.log.push(ModelEntry::Expire { node: FIRST.0, epoch: EPOCH.0 });
    let state = end(model, s);
    if model.variant == Variant::DeadGrantsAreFree
        && let Some(holder) = row(&state).holders.get(&(FIRST, EPOCH))
    {
        let (since, total) = (holder.since, holder.settled_total);
        let free =
            SettleDead { account: ACCOUNT, node: FIRST, epoch: EPOCH, since, total, credits: Vec::new(), mark: false };
        s.log.push(ModelEntry::Plain(AccountCommand::SettleDead(free)));
    }
}

/// Resumes the frozen first node after its lease has expired. The node aborts its jobs, unlinks its unfinished uploads
/// and sends its final usage update.
fn settle_dead(model: &IdleScanModel, s: &mut ModelState) {
    let (stale, last) = s.first.thaw(&end(model, s));
    s.plain.extend(stale);
    (s.upload, s.in_place, s.removal) = (Job::Over, Job::Over, Removal::Over);
    (s.staged, s.status) = (0, ProcessStatus::Settled);
    let Some(mut command) = last else { return };
    if model.variant == Variant::SettlesDeadTwice
        && let Some(holder) = row(&end(model, s)).holders.get(&(FIRST, EPOCH))
    {
        command.total += holder.settled_total;
    }
    s.plain.push(ModelEntry::Plain(AccountCommand::SettleDead(command)));
}

fn plain(s: &mut ModelState, at: usize, again: bool) {
    let entry = s.plain[at].clone();
    if again {
        s.repeats -= 1;
    } else {
        s.plain.remove(at);
    }
    s.log.push(entry);
}

fn begin_scan(model: &IdleScanModel, s: &mut ModelState) {
    s.scans -= 1;
    let state = view(model, s);
    let force = row(&state).forced || model.variant == Variant::ForcesAlways;
    let begin = ScanBegin { account: ACCOUNT, node: SECOND, epoch: SECOND_EPOCH, force, live: false };
    s.log.push(ModelEntry::Plain(AccountCommand::ScanBegin(begin)));
    s.applied = s.log.len();
    let reply = model.logs.at(&s.log).reply().clone();
    let Ok(CommandOutput::Account(AccountOutput::ScanBegun { begun })) = reply else {
        s.scanner = Scanner::Idle;
        return;
    };
    s.scanner = match s.scanner {
        Scanner::Walked { found, .. } => Scanner::Walked { begun, found },
        _ => Scanner::Begun { begun },
    };
}

fn walk(s: &mut ModelState) {
    s.scanner = match s.scanner {
        Scanner::Idle => Scanner::Tree { begun: 0, found: s.named },
        Scanner::Begun { begun } => Scanner::Tree { begun, found: s.named },
        Scanner::Tree { begun, found } => Scanner::Walked { begun, found: found + s.staged + s.caught },
        walked => walked,
    };
}

fn guest(model: &IdleScanModel, s: &mut ModelState) {
    match s.guest {
        Guest::Away => {
            s.log.push(ModelEntry::Open { node: SECOND.0, epoch: SECOND_EPOCH.0, ahead: FIRST_GRANT });
            s.applied = s.log.len();
            let mut process = Process::begin(&end(model, s), SECOND.0);
            process.applied = s.log.len();
            s.second = Some(process);
            s.guest = Guest::Here(Job::Idle);
        }
        Guest::Here(Job::Idle) => {
            let state = view(model, s);
            let process = s.second.as_mut().expect("a guest");
            let number = process.begin_upload();
            let raised = process.raise_to(number, limits(&state), bytes(GROWN));
            if !raised {
                process.request_quota(&state, number, bytes(GROWN));
            }
            s.guest = Guest::Here(if raised { Job::Charged(number) } else { Job::Requesting });
        }
        Guest::Here(Job::Charged(number)) => {
            let process = s.second.as_mut().expect("a guest");
            s.named += GROWN;
            process.store(number);
            process.on(Event::Leave);
            s.guest = Guest::Here(Job::Over);
        }
        Guest::Here(Job::Over) => {
            let state = view(model, s);
            let process = s.second.as_mut().expect("a guest");
            if process.may_settle() {
                process.settle(&state);
            } else {
                process.send_close();
                s.guest = Guest::Closing;
            }
        }
        _ => {}
    }
}

fn guest_receives_reply(model: &IdleScanModel, s: &mut ModelState, flight: usize) {
    let process = s.second.as_mut().expect("a guest");
    let is_close = matches!(process.flights[flight].entry, ModelEntry::Close { .. });
    process.receive_reply(&model.logs, &s.log, flight);
    if is_close {
        (s.guest, s.second) = (Guest::Gone, None);
    }
    s.applied = s.log.len();
}

fn take_decision(s: &mut ModelState) {
    let Some(process) = &mut s.second else { return };
    let Some((number, is_given)) = process.decided.pop() else { return };
    s.guest = Guest::Here(if is_given { Job::Charged(number) } else { Job::Over });
    if !is_given {
        process.on(Event::End(number));
        process.on(Event::Leave);
    }
}
