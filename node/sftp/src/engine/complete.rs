//! Runs a job and records its outcome.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_session::{FileError, Habit};

use super::{
    CloseReason, handles,
    reorder::Reply,
    schedule::{StartedJob, Ticket, Work},
    shared::{DeferredEffects, EngineCore, State},
    work::{Outcome, Target},
};
use crate::{codec::reply, status};

/// A running job. If its task panics, the request fails and the session continues.
pub(super) struct Job {
    shared: Arc<EngineCore>,
    ticket: Option<Ticket>,
    work: Option<Work>,
}

impl Job {
    pub fn new(shared: Arc<EngineCore>, started: StartedJob) -> Self {
        Self { shared, ticket: Some(started.ticket), work: Some(started.work) }
    }

    pub async fn run(mut self) {
        let (Some(work), Some(id)) = (self.work.take(), self.ticket.as_ref().map(|ticket| ticket.id)) else { return };
        let files = self.shared.files.as_ref();
        let channel = self.shared.channel();
        let outcome = match work {
            Work::Path(work) if work.opens() && self.is_out_of_handles() => FileError::TooManyHandles.into(),
            Work::Path(work) => channel.scope(work.run(id, files)).await,
            Work::Handle { target, path, work } => {
                let outcome = channel.scope(work.run(id, files, &target, &path)).await;
                if matches!(outcome, Outcome::Closed(_)) {
                    self.drop_handle(target).await;
                }
                outcome
            }
        };
        self.end(outcome);
    }

    /// Drops a closed handle before its CLOSE is answered. That closes its descriptor, so it happens outside the lock.
    async fn drop_handle(&self, target: Target) {
        let handle = self.ticket.as_ref().and_then(|ticket| ticket.handle);
        let held = handle.and_then(|handle| self.shared.lock().schedule.remove_handle(handle));
        let frees_room = matches!(&target, Target::File { file, .. } if file.frees_room());
        let last = (target, held);
        if frees_room {
            self.shared.drop_blocking(last).await;
        }
    }

    /// Returns whether the handle limit is reached. Path operations run one at a time, so this cannot race with another
    /// OPEN.
    fn is_out_of_handles(&self) -> bool {
        self.shared.lock().schedule.open_handles() >= self.shared.config.open_handles
    }

    fn end(&mut self, outcome: Outcome) {
        if let Some(ticket) = self.ticket.take() {
            let ignores_close = self.shared.channel().client.has(Habit::IgnoresClose);
            self.shared.change_and_notify(|state, next| match outcome {
                Outcome::Closed(Err(failure)) if ignores_close => {
                    state.schedule.done(ticket, 0);
                    state.end_and_close(CloseReason::FailedClose(failure.to_string()), next);
                }
                outcome => complete(state, next, ticket, outcome),
            });
        }
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if self.ticket.is_none() {
            return;
        }
        if std::thread::panicking() {
            metrics::counter!("flotilla_panics_total", "in" => "sftp_job").increment(1);
            tracing::error!(sender = "sftp", "a job panicked: its request fails, its session goes on");
        } else {
            // The job was dropped unfinished, so the runtime is shutting down. Start nothing more.
            self.shared.end(CloseReason::Shutdown);
        }
        self.end(Outcome::Failed(FileError::Invalid("internal error".to_owned())));
    }
}

fn complete(state: &mut State, next: &mut DeferredEffects, ticket: Ticket, outcome: Outcome) {
    let (id, sequence) = (ticket.id, ticket.sequence);
    let answer = match outcome {
        Outcome::Reply(bytes) => Ok(bytes),
        Outcome::Opened { target, path } => Ok(opened(state, id, target, path)),
        Outcome::Closed(result) => result.map(|()| reply::ok(id)),
        Outcome::Failed(failure) => Err(failure),
    };
    match answer.or_else(|failure| status::answer(id, &failure)) {
        Ok(bytes) => {
            let memory = state.schedule.done(ticket, bytes.len());
            state.answer(sequence, Reply { bytes, memory });
        }
        Err(reason) => {
            state.schedule.done(ticket, 0);
            state.end_and_close(CloseReason::SessionOver(reason), next);
        }
    }
}

/// Registers a newly opened file or directory, and builds its HANDLE reply. If the session has ended meanwhile, the
/// session's cleanup releases this handle too.
fn opened(state: &mut State, id: u32, target: Target, path: Vec<u8>) -> Bytes {
    handles::reply(id, state.schedule.add_handle(target, path))
}
