//! The transitions of the model of a delivery.

use super::Variant::*;
use super::{Call, DeliveryModel, Hidden, Job, ModelState, Outcome, RUNNERS, Step, Storage};

pub(super) fn begin(_: &DeliveryModel) -> ModelState {
    ModelState { has_source: true, holds_equal: true, ..ModelState::default() }
}

pub(super) fn possible(model: &DeliveryModel, s: &ModelState, steps: &mut Vec<Step>) {
    for (runner, state) in s.runners[..=s.current].iter().enumerate() {
        if state.next != Call::Done {
            steps.push(Step::Call(runner));
        }
    }

    if s.outcome.is_none() {
        steps.push(Step::Dismiss);
        if s.current + 1 < RUNNERS {
            steps.push(Step::TakeOver);
        }
        if !s.has_failed && s.runners[s.current].next == Call::Publish {
            steps.push(Step::Refuse);
        }

        // A storage is replaced while no runner works.
        let is_idle = s.runners[s.current].next == Call::Fence;
        if is_idle && !s.is_storage_replaced && model.job != Job::Rename {
            steps.push(Step::ReplaceStorage);
        }
    }

    for step in [Step::Consume, Step::Scan] {
        if take(model, s, step) != *s {
            steps.push(step);
        }
    }
}

pub(super) fn take(model: &DeliveryModel, s: &ModelState, step: Step) -> ModelState {
    let mut s = s.clone();
    match step {
        Step::Call(runner) => {
            let next = call(model, &mut s, runner);
            s.runners[runner].next = if runner == s.current { next } else { Call::Done };
        }
        Step::Refuse => {
            let is_inherited = s.runners[s.current].is_inherited;
            let withdraws = !is_inherited || model.job == Job::Rename || model.variant == DiscardsInheritedCopy;
            s.runners[s.current].next = if withdraws { Call::Unlog } else { Call::Look };
            s.has_failed = true;
        }
        Step::TakeOver => s.current += 1,
        Step::Consume => {
            s.holds_own = false;
            s.holds_equal = false;
            if model.variant == WaitsInTarget {
                s.hidden = Default::default();
            }
        }
        Step::Scan => scan(model, &mut s),
        Step::Dismiss => end(&mut s, Outcome::Dismissed),
        Step::ReplaceStorage => {
            s.hidden = Default::default();
            s.is_storage_replaced = true;
            s.is_folder_replaced = true;
            for runner in &mut s.runners[..s.current] {
                runner.next = Call::Done;
            }
        }
    }
    s
}

/// Removes each copy that is not logged, once its runner or its job has ended.
fn scan(model: &DeliveryModel, s: &mut ModelState) {
    if model.job == Job::Rename {
        return;
    }

    for copy in 0..s.hidden.len() {
        let is_logged = s.logged_copy == Some(copy) && model.variant != ScanRemovesLoggedCopy;
        let is_in_work = s.outcome.is_none() && copy >= s.current && s.runners[s.current].copy == copy;
        if !is_logged && !is_in_work && s.hidden[copy] != Hidden::Aside {
            s.hidden[copy] = Hidden::Missing;
        }
    }
}

fn end(s: &mut ModelState, outcome: Outcome) {
    s.outcome = Some(outcome);
    s.logged_copy = None;
}

/// Makes a runner's next call, and returns the one after it.
fn call(model: &DeliveryModel, s: &mut ModelState, runner: usize) -> Call {
    let copy = s.runners[runner].copy;
    let is_fenced = runner < s.fenced;
    let may_log = runner == s.current && s.outcome.is_none();

    match s.runners[runner].next {
        Call::Fence if runner == s.current => fence(model, s),
        Call::Look if may_log => look(model, s),
        Call::Hide if model.job == Job::Rename => {
            if std::mem::take(&mut s.has_source) {
                s.hidden[copy] = Hidden::Waiting;
            }
            Call::LogCopy
        }
        Call::Hide if !is_fenced => {
            if model.storage != Storage::Store {
                s.hidden[copy] = Hidden::Waiting;
            }
            if matches!(model.variant, ComparesBytes | RenamesBeforeLog) { Call::Publish } else { Call::LogCopy }
        }
        Call::LogCopy if may_log => {
            s.logged_copy = Some(copy);
            s.is_folder_replaced = false;
            Call::Publish
        }
        Call::Publish => publish(model, s, copy, is_fenced),
        Call::Link if !is_fenced => {
            deliver(s);
            Call::Unlink
        }
        Call::Unlink if !is_fenced => {
            s.hidden[copy] = Hidden::Missing;
            published(model)
        }
        Call::LogDone if may_log => {
            s.logged_copy = None;
            s.is_logged_as_done = true;
            Call::RemoveSource
        }
        Call::RemoveSource => {
            s.has_source = false;
            Call::Finish(Outcome::Delivered)
        }
        Call::Unlog if may_log => {
            s.logged_copy = None;
            Call::Discard
        }
        Call::Discard => {
            if matches!(s.hidden[copy], Hidden::Waiting | Hidden::Restored) {
                s.hidden[copy] = Hidden::Missing;
                s.has_source |= model.job == Job::Rename;
            }
            Call::Look
        }
        Call::Finish(outcome) if may_log => {
            end(s, outcome);
            Call::Done
        }
        _ => Call::Done,
    }
}

fn fence(model: &DeliveryModel, s: &mut ModelState) -> Call {
    s.fenced = s.current;
    for hidden in &mut s.hidden {
        if model.variant == WaitsInStaging {
            *hidden = Hidden::Missing;
        } else if *hidden == Hidden::Aside {
            *hidden = if s.holds_own { Hidden::Missing } else { Hidden::Restored };
        }
    }
    Call::Look
}

/// Decides how an attempt goes on.
fn look(model: &DeliveryModel, s: &mut ModelState) -> Call {
    let is_retry = s.current > 0 || s.has_failed;
    if s.is_logged_as_done {
        return Call::RemoveSource;
    }
    if model.variant == ComparesBytes && is_retry && (s.holds_own || s.holds_equal) {
        return published(model);
    }
    let Some(copy) = s.logged_copy else { return begin_anew(model, s) };

    let is_back = model.job == Job::Rename && s.has_source;
    let is_waiting = match s.hidden[copy] {
        Hidden::Waiting => true,
        Hidden::Restored => model.variant == TrustsRestoredCopy,
        // A frozen runner's late call has put the source back, and so changed its `ctime`.
        Hidden::Missing | Hidden::Aside => is_back && model.storage == Storage::Disk,
    };
    if is_waiting {
        s.runners[s.current].copy = copy;
        s.runners[s.current].is_inherited = true;
        return if model.job == Job::Rename { Call::Hide } else { Call::LogCopy };
    }

    let is_same_folder = !s.is_folder_replaced || model.variant == TrustsAnyFolder;
    let has_left = model.storage != Storage::Store && s.hidden[copy] == Hidden::Missing && !is_back && is_same_folder;
    if has_left || s.holds_own {
        published(model)
    } else if model.variant == RepeatsOnStore {
        begin_anew(model, s)
    } else {
        Call::Finish(Outcome::Unknown)
    }
}

fn begin_anew(model: &DeliveryModel, s: &mut ModelState) -> Call {
    let runner = &mut s.runners[s.current];
    runner.is_inherited = false;
    if model.job != Job::Rename {
        runner.copy = s.current + usize::from(s.has_failed);
        return Call::Hide;
    }

    if s.has_source || s.has_hidden_file() { Call::Hide } else { Call::Finish(Outcome::Gone) }
}

fn publish(model: &DeliveryModel, s: &mut ModelState, copy: usize, is_fenced: bool) -> Call {
    let is_there = matches!(s.hidden[copy], Hidden::Waiting | Hidden::Restored);
    match model.storage {
        // No fence stops a single PUT (protocol rule 13.2).
        Storage::Store => {
            deliver(s);
            published(model)
        }
        Storage::Disk if is_there => {
            s.hidden[copy] = Hidden::Missing;
            deliver(s);
            published(model)
        }
        Storage::Share if is_there && !is_fenced => {
            s.hidden[copy] = Hidden::Aside;
            Call::Link
        }
        _ if s.runners[s.current].is_inherited => Call::Look,
        _ => Call::Unlog,
    }
}

fn deliver(s: &mut ModelState) {
    s.deliveries += 1;
    s.holds_own = true;
}

fn published(model: &DeliveryModel) -> Call {
    if model.job == Job::Rename { Call::Finish(Outcome::Delivered) } else { Call::LogDone }
}
