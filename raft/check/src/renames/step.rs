//! The transitions of the model of renames.

use super::{Call, File, Job, ModelState, Name, OLD_FILE, RenamesModel, Step, Variant};

const SOURCE: Name = 0;

pub(super) fn begin(_: &RenamesModel) -> ModelState {
    let mut s = ModelState::default();
    s.fence.next = Call::Take;
    publish(&mut s, OLD_FILE, SOURCE);
    s
}

pub(super) fn possible(_: &RenamesModel, s: &ModelState, steps: &mut Vec<Step>) {
    for (node, worker) in s.workers.iter().enumerate() {
        if worker.next == Call::Done {
            continue;
        }

        steps.push(Step::Call(node));
        if worker.next == Call::Place {
            steps.push(Step::Refuse(node));
        }
        if s.expired.is_none() {
            steps.push(Step::Expire(node));
        }
    }

    if s.expired.is_some() && s.fence.next != Call::Done {
        steps.push(Step::Fence);
    }
}

pub(super) fn take(model: &RenamesModel, s: &ModelState, step: Step) -> ModelState {
    let mut s = s.clone();
    match step {
        Step::Expire(node) => s.expired = Some(node),
        Step::Fence => s.fence.next = fence(model, &mut s),
        Step::Call(node) if s.expired == Some(node) => {
            // The late call fails once the fence has removed the epoch's folders.
            if s.fence.next != Call::Done {
                call(model, &mut s, node);
            }
            s.workers[node].next = Call::Done;
        }
        Step::Call(node) => s.workers[node].next = call(model, &mut s, node),
        Step::Refuse(node) => {
            if model.variant == Variant::RenamesOverOpenFile && model.jobs[node] == Job::UploadOnSmb {
                s.names[SOURCE] = None;
            }
            s.workers[node].next = if s.expired == Some(node) { Call::Done } else { Call::PutBack };
        }
    }
    s
}

/// Makes a job's next call, and returns the one after it.
fn call(model: &RenamesModel, s: &mut ModelState, node: usize) -> Call {
    let job = model.jobs[node];
    match (s.workers[node].next, job) {
        (_, Job::Upload(name)) => {
            publish(s, node, name);
            Call::Done
        }
        (Call::Look, Job::Rename(target)) if s.names[target].is_some() => Call::Done,
        (Call::Look, _) => {
            s.workers[node].seen = s.names[SOURCE];
            Call::Take
        }
        (Call::Take, Job::Rename(_)) if model.variant == Variant::LinksAndUnlinks => {
            s.workers[node].aside = s.names[SOURCE];
            Call::Place
        }
        (Call::Take, Job::UploadOnSmb) if model.variant == Variant::RenamesOverOpenFile => Call::Place,
        (Call::Take, _) => {
            s.workers[node].aside = s.names[SOURCE].take();
            Call::Place
        }
        (Call::Place, _) => place(model, s, node),
        (Call::PutBack, _) => {
            let file = s.workers[node].aside.take();
            put_back(s, file);
            Call::Done
        }
        (Call::Unlink | Call::Done, _) => {
            if model.variant == Variant::LinksAndUnlinks && s.workers[node].renamed.is_some() {
                s.names[SOURCE] = None;
            }
            s.workers[node].aside = None;
            Call::Done
        }
    }
}

fn place(model: &RenamesModel, s: &mut ModelState, node: usize) -> Call {
    let worker = s.workers[node];
    match (model.jobs[node], worker.aside) {
        (Job::UploadOnSmb, old) => {
            publish(s, node, SOURCE);
            // The upload replaces the file that it has set aside, even if the fence holds that file by now.
            let seized = if s.expired == Some(node) { s.fence.aside } else { None };
            if let Some(old) = old.or(seized) {
                s.is_owed[old] = false;
            }
        }
        (Job::Rename(target), Some(file)) => {
            if s.names[target].is_some() && model.variant != Variant::ChecksAndRenames {
                return Call::PutBack;
            }
            s.names[target] = Some(file);
            s.workers[node].renamed = Some(file);
        }
        (Job::PosixRename(target), Some(file)) => {
            publish(s, file, target);
            s.workers[node].renamed = s.workers[node].aside.take();
        }
        (Job::PosixRename(target), None)
            if model.variant == Variant::TrustsTheTarget && s.names[target] == worker.seen =>
        {
            s.workers[node].renamed = worker.seen;
        }
        _ => {}
    }
    Call::Unlink
}

/// Makes the fence's next call, and returns the one after it.
fn fence(model: &RenamesModel, s: &mut ModelState) -> Call {
    let node = s.expired.expect("only an expired node is fenced");
    match s.fence.next {
        Call::Take => {
            s.fence.aside = s.workers[node].aside;
            if model.variant != Variant::FenceLeavesSideName {
                s.workers[node].aside = None;
            }
            if s.fence.aside.is_some() { Call::Look } else { Call::Done }
        }
        Call::Look => {
            let is_done = match model.jobs[node] {
                Job::Rename(target) | Job::PosixRename(target) => s.names[target] == s.fence.aside,
                Job::Upload(_) | Job::UploadOnSmb => s.names[SOURCE] == Some(node),
            };
            match model.variant {
                Variant::FenceDeletes => Call::Unlink,
                Variant::FenceIgnoresTarget => Call::PutBack,
                _ if is_done => Call::Unlink,
                _ => Call::PutBack,
            }
        }
        Call::PutBack => {
            let file = s.fence.aside;
            put_back(s, file);
            Call::Unlink
        }
        Call::Place | Call::Unlink | Call::Done => Call::Done,
    }
}

fn publish(s: &mut ModelState, file: File, name: Name) {
    if let Some(replaced) = s.names[name].replace(file) {
        s.is_owed[replaced] = false;
    }
    s.is_owed[file] = true;
}

fn put_back(s: &mut ModelState, file: Option<File>) {
    let Some(file) = file else { return };
    if s.names[SOURCE].is_none() {
        s.names[SOURCE] = Some(file);
    } else if s.names[SOURCE] != Some(file) {
        s.beside.push(file);
    }
}
