//! Maintains the rows of the files that jobs wait for (protocol rules 23.7 to 23.9).
//!
//! Like the sets of jobs, these rows stand beside a command's budget.

use crate::JobState::{GivenUp, Pending};
use crate::apply::Scope;
use crate::command::FileStep;
use crate::*;

pub(super) fn put(scope: &mut Scope<'_>, file: PendingFile) {
    scope.beside_budget(|scope| scope.put(file));
}

pub(super) fn remove(scope: &mut Scope<'_>, id: &AutomationId, job: u64) {
    scope.beside_budget(|scope| scope.remove::<PendingFile>(&(id.clone(), job)));
}

/// Removes the rows of these jobs, unless a job is pending or its copy or move is given up.
pub(super) fn release(scope: &mut Scope<'_>, id: &AutomationId, jobs: &[u64]) {
    for &job in jobs {
        let is_pending = Queue::WITH_JOBS.into_iter().any(|queue| scope.state.has_job(id, queue, Pending, job));
        if !is_pending && !scope.state.has_job(id, Queue::Files, GivenUp, job) {
            remove(scope, id, job);
        }
    }
}

/// Records that an attempt at the job may have an effect.
pub(super) fn begin(scope: &mut Scope<'_>, id: &AutomationId, job: u64) {
    if let Some(file) = scope.state.pending_file(id, job) {
        put(scope, PendingFile { has_begun: true, ..PendingFile::clone(file) });
    }
}

/// Records what a session does at the file's name.
pub(super) fn step(scope: &mut Scope<'_>, id: &AutomationId, job: u64, step: FileStep) -> Result<(), Refusal> {
    let stored = scope.state.pending_file(id, job);
    let mut file = PendingFile::clone(stored.ok_or_else(|| Refusal::NameNotFound { name: format!("job {job}") })?);

    match step {
        FileStep::BeginWrite(session) => {
            // The session of an earlier edit has ended without a word, so that edit may be unfinished.
            if file.loss == Loss::Edit && scope.state.unfinished_rewrite(&file).is_none() {
                file.loss = Loss::Content;
            }
            file.is_placeholder = scope.state.is_placeholder(&file);
            file.rewrite = Rewrite::Running(session);
        }
        FileStep::EndWrite { session, .. } if file.rewrite != Rewrite::Running(session) => return Ok(()),
        FileStep::EndWrite { has_failed, .. } => {
            // A finished edit, or content for a placeholder, would have superseded the job before this step.
            file.is_placeholder &= has_failed;
            file.rewrite = if has_failed { Rewrite::Failed } else { Rewrite::None };
            if file.loss == Loss::Edit {
                file.loss = Loss::Content;
            }
        }
        FileStep::Keep { inode, birth_ns, loss } => {
            file.kept_as = Some((inode, birth_ns));
            file.loss = match (file.loss, loss) {
                (Loss::None, _) => loss,
                (Loss::Edit, Loss::Content | Loss::Name) => Loss::Content,
                (earlier, _) => earlier,
            };
        }
    }

    put(scope, file);
    Ok(())
}

/// Forgets the files that a truncation has damaged. No edit then supersedes their jobs, which report the loss.
pub(super) fn truncated(scope: &mut Scope<'_>, event: &FileEvent) {
    if scope.state.pending_file_count() == 0 {
        return;
    }

    let place = FilePlace::in_event(event, file_of(event));
    let here = scope.state.pending_files_near(place).filter(|file| file.place == place && file.kept_as.is_none());
    let damaged = here.filter(|file| event.size < file.version.size && scope.state.is_to_be_delivered(file));
    for file in Vec::from_iter(damaged.cloned()) {
        remove(scope, &file.id, file.job);
    }
}

/// Lets the jobs of a file follow it, after a store has rewritten it for new attributes.
pub(super) fn rewritten(scope: &mut Scope<'_>, id: &AutomationId, job: u64, inode: u64) {
    if let Some(file) = scope.state.pending_file(id, job).filter(|file| file.kept_as.is_none()) {
        let version = FileVersion { inode, ..file.version };
        put(scope, PendingFile { version, ..PendingFile::clone(file) });
    }
}

/// Ends a job whose place a later arrival takes. It stays only to remove a kept version.
pub(super) fn supersede(scope: &mut Scope<'_>, file: &PendingFile) {
    let must_remove_kept = is_last_user_of_kept(scope.state, file);
    super::drop_job(scope, &file.id, file.job);

    if must_remove_kept {
        super::add(scope, &file.id, Queue::Files, Pending, &[file.job]);
        put(scope, PendingFile { is_delivered: true, loss: Loss::Name, ..file.clone() });
    }
}

/// Returns whether the job must remove the kept version after its delivery, because no other job needs that.
pub(super) fn is_last_user_of_kept(state: &State, file: &PendingFile) -> bool {
    let needs_it = |other: &PendingFile| {
        let is_other_job = (&other.id, other.job) != (&file.id, file.job);
        is_other_job && other.side_mark() == file.side_mark() && !other.is_delivered && state.is_to_be_delivered(other)
    };
    file.kept_as.is_some() && !state.pending_files_near(file.place).any(|other| needs_it(other))
}
