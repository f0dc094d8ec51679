//! The transitions of the model of a visit. They call the real state machine.

use flotilla_model::command::{
    AccountCommand, AccountSettlement, FenceReport, Grant, ScanBegin, ScanCommit, Settle, VisitStep,
};
use flotilla_model::{Amount, Epoch, NodeId};

use super::{ModelState, Step, Variant, VisitsModel};
use crate::quota::{ACCOUNT, ModelEntry, bytes, limits, row, user};
use crate::world::FIRST_EPOCH;

const VISITOR: (NodeId, Epoch) = (NodeId(1), Epoch(FIRST_EPOCH));
const SIZE: i64 = 6;

pub fn begin(_: &VisitsModel) -> ModelState {
    let (log, taken, has_draft, stored, has_entered_late) = Default::default();
    ModelState { log, taken, next: Some(Step::Enter), has_draft, stored, has_entered_late }
}

pub fn possible(model: &VisitsModel, s: &ModelState, steps: &mut Vec<Step>) {
    let state = &model.logs.at(&s.log).state;
    let dead = state.dead_holders(row(state)).next();
    steps.extend(s.next);
    steps.extend(dead.map(|(_, _, holder)| if holder.fenced { Step::Scan } else { Step::Fence }));
    steps.extend(s.taken.contains(&Step::Enter).then_some(Step::RepeatEnter));
    if !s.taken.contains(&Step::Expire) {
        steps.extend([Step::Unmount, Step::Close, Step::Expire]);
    }
    steps.retain(|step| !s.taken.contains(step));
}

pub fn take(model: &VisitsModel, before: &ModelState, step: Step) -> ModelState {
    let mut s = before.clone();
    s.taken.push(step);
    match step {
        Step::Enter => enter(model, &mut s),
        Step::Write => write(model, &mut s),
        Step::Publish => (s.stored, s.next) = (if s.has_draft { SIZE } else { 0 }, Some(Step::Settle)),
        Step::Settle => settle(model, &mut s),
        Step::Leave => leave(model, &mut s),
        Step::RepeatEnter => {
            let numbered_as = if model.variant == Variant::RenumbersEnter { step } else { Step::Enter };
            send(model, &mut s, numbered_as, visit(VisitStep::Enter));
        }
        Step::Unmount => s.log.push(ModelEntry::Unmount),
        Step::Close => s.log.push(ModelEntry::Close { node: 1, epoch: FIRST_EPOCH, number: number(step) }),
        Step::Expire => s.log.push(ModelEntry::Expire { node: 1, epoch: FIRST_EPOCH }),
        Step::Fence => fence(model, &mut s),
        Step::Scan => scan(model, &mut s),
    }
    s
}

/// Returns the number of a step's command. `OpenSession` had the number 1.
fn number(step: Step) -> u64 {
    2 + step as u64
}

fn visit(step: VisitStep) -> AccountCommand {
    AccountCommand::Visit { session: 1, account: ACCOUNT, step }
}

/// Appends a command of the visiting node, and returns whether it is accepted.
fn send(model: &VisitsModel, s: &mut ModelState, step: Step, command: AccountCommand) -> bool {
    s.log.push(ModelEntry::Numbered { node: 1, epoch: FIRST_EPOCH, number: number(step), command });
    model.logs.at(&s.log).reply().is_ok()
}

fn enter(model: &VisitsModel, s: &mut ModelState) {
    let has_ended = [Step::Unmount, Step::Close, Step::Expire].iter().any(|end| s.taken.contains(end));
    s.next = send(model, s, Step::Enter, visit(VisitStep::Enter)).then_some(Step::Write);
    s.has_entered_late = has_ended && s.next.is_some();
}

fn write(model: &VisitsModel, s: &mut ModelState) {
    let incarnation = model.logs.base().state.user(&user()).expect("the user").incarnation;
    let (need, ahead, holds) = (bytes(SIZE), Amount::ZERO, Amount::ZERO);
    let grant = Grant { account: ACCOUNT, username: user(), incarnation, need, ahead, holds, order: None };
    s.has_draft = send(model, s, Step::Write, AccountCommand::Grant(grant));
    s.next = Some(if s.has_draft { Step::Publish } else { Step::Leave });
}

fn settle(model: &VisitsModel, s: &mut ModelState) {
    let since = row(&model.logs.at(&s.log).state).holders.get(&VISITOR).map_or(0, |holder| holder.since);
    let spent = vec![(limits(&model.logs.base().state), bytes(s.stored))];
    let accounts = vec![AccountSettlement { account: ACCOUNT, since, spent, ..AccountSettlement::default() }];
    send(model, s, Step::Settle, AccountCommand::Settle(Settle { accounts }));
    s.next = Some(Step::Leave);
}

fn leave(model: &VisitsModel, s: &mut ModelState) {
    if model.variant != Variant::ReliesOnClose || !s.taken.contains(&Step::Close) {
        send(model, s, Step::Leave, visit(VisitStep::Leave(number(Step::Enter))));
    }
    s.next = None;
}

fn fence(model: &VisitsModel, s: &mut ModelState) {
    s.has_draft &= model.variant == Variant::DraftsUnderSubpath;
    let report = FenceReport { account: ACCOUNT, node: VISITOR.0, epoch: VISITOR.1 };
    s.log.push(ModelEntry::Plain(AccountCommand::Fenced(report)));
}

/// Runs a forced scan, which does not wait for the frozen process.
fn scan(model: &VisitsModel, s: &mut ModelState) {
    let begin =
        ScanBegin { account: ACCOUNT, node: NodeId(2), epoch: Epoch(FIRST_EPOCH + 1), force: true, live: false };
    s.log.push(ModelEntry::Plain(AccountCommand::ScanBegin(begin)));
    let commit = ScanCommit { account: ACCOUNT, begun: model.logs.at(&s.log).index, found: bytes(s.stored) };
    s.log.push(ModelEntry::Plain(AccountCommand::ScanCommit(commit)));
}
