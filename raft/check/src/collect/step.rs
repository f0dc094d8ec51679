//! The requests of each job, and what a node does with them.

use flotilla_drafts::{Action, Flags, NameState, Start, Told, decide};

use super::{CollectModel, File, JOBS, Job, ModelState, Request, Step, Variant, YESTERDAY};

pub(super) fn begin(model: &CollectModel) -> ModelState {
    let old_file = File { inode: YESTERDAY, pieces: vec![(YESTERDAY, 0), (YESTERDAY, 1)] };
    ModelState { named: model.has_old_file.then_some(old_file), ..ModelState::default() }
}

pub(super) fn possible(model: &CollectModel, s: &ModelState, steps: &mut Vec<Step>) {
    for job in 0..JOBS {
        match s.workers[job].next {
            Request::Succeeded | Request::Failed => {}
            Request::Write(_) => steps.extend([Step::Next(job), Step::Kill(job)]),
            Request::Close | Request::Check if waits_for_lock(model, s, job) => {}
            _ => steps.push(Step::Next(job)),
        }
    }
}

fn waits_for_lock(model: &CollectModel, s: &ModelState, job: usize) -> bool {
    let is_held_by_append = model.variant != Variant::CopiesWithoutLock && s.is_copying();
    let is_held_by_collector = model.variant != Variant::TakesWithoutLock && s.is_taking();
    model.jobs[job] != Job::Replace && (is_held_by_append || is_held_by_collector)
}

pub(super) fn take(model: &CollectModel, before: &ModelState, step: Step) -> ModelState {
    let mut s = before.clone();
    let (Step::Next(job) | Step::Kill(job)) = step;

    s.workers[job].next = match s.workers[job].next {
        _ if step == Step::Kill(job) => Request::Failed,
        Request::Look => look(model, &mut s, job),
        Request::Open => open(model, &mut s, job),
        Request::Write(piece) => write(&mut s, job, piece),
        Request::Close => close(model, &mut s, job),
        Request::Copy(piece) => copy(model, &mut s, job, piece),
        Request::Check => check(model, &mut s, job),
        Request::Take => take_file(model, &mut s, job),
        ended @ (Request::Succeeded | Request::Failed) => ended,
    };
    s
}

fn size(s: &ModelState) -> Option<u64> {
    s.named.as_ref().map(|file| file.pieces.len() as u64)
}

fn look(model: &CollectModel, s: &mut ModelState, job: usize) -> Request {
    match model.jobs[job] {
        Job::Append | Job::Replace | Job::Lock => Request::Open,
        Job::AppendAtSize | Job::Resume => {
            s.workers[job].told = size(s).map_or(Told::Missing, Told::Size);
            Request::Open
        }
        Job::Collect | Job::Archive | Job::Fetch => {
            let Some(file) = s.named.clone() else { return Request::Failed };
            s.downloaded.push(file.clone());
            s.workers[job].file = Some(file);
            if model.jobs[job] == Job::Fetch { Request::Succeeded } else { Request::Check }
        }
    }
}

fn open(model: &CollectModel, s: &mut ModelState, job: usize) -> Request {
    let told = s.workers[job].told;
    let offset = if let Told::Size(size) = told { size } else { 0 };
    let create = Flags { write: true, create: true, ..Flags::default() };
    let flags = match model.jobs[job] {
        Job::Append => Flags { append: true, ..create },
        Job::AppendAtSize => create,
        Job::Resume if offset > 0 => Flags { append: true, create: false, ..create },
        Job::Lock => Flags { exclusive: true, ..create },
        _ => Flags { truncate: true, ..create },
    };

    if flags.exclusive {
        if s.named.is_some() {
            return Request::Failed;
        }
        s.lock_holders += 1;
        s.named = (model.variant != Variant::TakesNameAtClose).then(|| File { inode: job, pieces: Vec::new() });
    }

    let name = NameState { stored: size(s), told, mode: model.mode(), ..NameState::default() };
    let Ok(action) = decide(flags, name, Start::At(offset)) else { return Request::Failed };
    s.workers[job].action = Some(action);
    s.workers[job].file = s.named.clone();

    // A resume takes the stored bytes for the start of its own file.
    if model.jobs[job] == Job::Resume { Request::Write(offset.min(1) as usize) } else { Request::Write(0) }
}

/// Returns the job's file, unless it has lost its name.
fn own_file(s: &mut ModelState, job: usize) -> Option<&mut File> {
    let inode = s.workers[job].file.as_ref()?.inode;
    s.named.as_mut().filter(|named| named.inode == inode)
}

fn write(s: &mut ModelState, job: usize, piece: usize) -> Request {
    if s.workers[job].action == Some(Action::Edit) {
        let Some(file) = own_file(s, job) else { return Request::Failed };
        file.pieces.push((job, piece));
    } else {
        s.workers[job].draft.push((job, piece));
    }
    if piece == 0 { Request::Write(1) } else { Request::Close }
}

fn close(model: &CollectModel, s: &mut ModelState, job: usize) -> Request {
    let worker = s.workers[job].clone();
    let draft = File { inode: job, pieces: worker.draft };
    let appends = matches!(model.jobs[job], Job::Append | Job::AppendAtSize);

    match worker.action {
        Some(Action::Edit) => Request::Succeeded,
        Some(Action::Append { needs_same_file: true }) if s.named != worker.file => Request::Failed,
        // The bytes of an exclusive creation go only into its own empty file.
        Some(Action::Overlay { .. }) if model.jobs[job] == Job::Lock => Request::Copy(0),
        Some(Action::NewDraft) if !appends => {
            let old = s.named.replace(draft);
            s.replaced.extend(old.into_iter().flat_map(|old| old.pieces));
            Request::Succeeded
        }
        _ if s.named.is_none() => {
            s.named = Some(draft);
            Request::Succeeded
        }
        _ => {
            s.workers[job].file = s.named.clone();
            Request::Copy(0)
        }
    }
}

fn copy(model: &CollectModel, s: &mut ModelState, job: usize, index: usize) -> Request {
    let piece = s.workers[job].draft[index];
    match own_file(s, job) {
        Some(file) => file.pieces.push(piece),
        None if model.variant == Variant::IgnoresLostName => {}
        None => return Request::Failed,
    }
    if index + 1 < s.workers[job].draft.len() { Request::Copy(index + 1) } else { Request::Succeeded }
}

fn check(model: &CollectModel, s: &mut ModelState, job: usize) -> Request {
    let Some(named) = &s.named else { return Request::Failed };
    let is_seen = s.workers[job].file.as_ref() == Some(named) || s.downloaded.contains(named);
    if !is_seen && model.variant != Variant::RemovesAnyVersion {
        return Request::Failed;
    }

    s.workers[job].file = s.named.clone();
    Request::Take
}

fn take_file(model: &CollectModel, s: &mut ModelState, job: usize) -> Request {
    // A REMOVE sets the file aside, and checks it there again.
    if model.jobs[job] == Job::Collect && s.named != s.workers[job].file {
        return Request::Failed;
    }

    s.named = None;
    Request::Succeeded
}
