//! Finds the user's unfinished uploads, and whether their writers are still there (protocol rules 11.3 and 11.10).

use flotilla_model::{NotedUpload, SessionId, State, UploadOrigin, UploadTarget};
use futures::future::join_all;

use super::Resumes;
use super::ended_notes::EndedNotes;
use super::notes::BARRIER_TIMEOUT;
use crate::session::Work;
use crate::{FileError, VPath};

/// What is known of the other sessions that write the drafts.
struct Writers {
    are_alive: bool,
    stalled: Vec<SessionId>,
}

impl Resumes<'_> {
    /// Returns the notes at `target` that have ended. `path` leads there.
    pub(super) async fn ended_at(
        &self,
        work: &Work,
        path: &VPath,
        target: &UploadTarget,
    ) -> Result<EndedNotes, FileError> {
        self.ended_notes(work, |noted| noted.target.covers(target).then(|| path.clone())).await
    }

    /// Returns the notes in force whose target matches `at`, oldest first. If an uploading session's client is dead,
    /// first waits for that session to end.
    pub(super) async fn current_notes(
        &self,
        at: impl Fn(&UploadTarget) -> bool,
        ended: &EndedNotes,
    ) -> Vec<NotedUpload> {
        let at = |noted: &NotedUpload| at(&noted.target) && !ended.has(noted);
        let are_alive = self.await_dead_writers(&at).await;
        self.notes_in_force(&at, &Writers { are_alive, stalled: Vec::new() })
    }

    /// Returns the last of the [`Self::current_notes`], for a client that may be resuming. A draft whose client has
    /// stalled counts as cut, because a balancer hides a lost line for a long time.
    pub(super) async fn note_for_resume(&self, target: &UploadTarget, ended: &EndedNotes) -> Option<NotedUpload> {
        let at = |noted: &NotedUpload| noted.target.covers(target) && !ended.has(noted);
        let are_alive = self.await_dead_writers(&at).await;
        let stalled = self.stalled_writers(&at).await;
        self.notes_in_force(&at, &Writers { are_alive, stalled }).pop()
    }

    fn unexpired_notes(&self, state: &State, at: &impl Fn(&NotedUpload) -> bool) -> Vec<NotedUpload> {
        self.own_notes(state, |noted| at(noted) && self.sees(noted) && !state.is_expired(self.mount.account_id, noted))
    }

    /// Returns whether the remaining writers are known to be alive.
    async fn await_dead_writers(&self, at: &impl Fn(&NotedUpload) -> bool) -> bool {
        if self
            .unexpired_notes(&self.mount.session.state(), at)
            .iter()
            .all(|noted| noted.writer == Some(self.mount.session.id))
        {
            return true;
        }

        // Another node may have just ended a note. Without a quorum the note counts, which is the safe side.
        let _ = self.mount.session.services.cluster.barrier(BARRIER_TIMEOUT).await;
        let writers = |state: &State| {
            self.unexpired_notes(state, at).iter().filter_map(|noted| state.living_writer(noted)).collect()
        };
        self.mount.session.await_dead_sessions(writers).await
    }

    /// Waits until the client of each running replacement sends something or has stalled.
    async fn stalled_writers(&self, at: &impl Fn(&NotedUpload) -> bool) -> Vec<SessionId> {
        let state = self.mount.session.state();
        let mut questions = Vec::new();
        for noted in self.unexpired_notes(&state, at) {
            let Some(writer) = state.living_writer(&noted) else { continue };

            // At a free name, a running draft and a cut one without a part give the same answers.
            if writer != self.mount.session.id && noted.origin != UploadOrigin::FreeName {
                questions.push(async move {
                    self.mount.session.services.cluster.has_stalled(writer).await.then_some(writer)
                });
            }
        }
        join_all(questions).await.into_iter().flatten().collect()
    }

    fn notes_in_force(&self, at: &impl Fn(&NotedUpload) -> bool, writers: &Writers) -> Vec<NotedUpload> {
        let state = self.mount.session.state();
        let mut notes = self.unexpired_notes(&state, at);
        for noted in &mut notes {
            let has_stalled = noted.writer.take_if(|writer| writers.stalled.contains(writer)).is_some();

            // A part may be older than the user's mode.
            if has_stalled || !self.resumes_parts() {
                noted.length = 0;
            }
        }

        // Only an overlay runs with a failed note. It blocks nothing yet, so that others can write beside it.
        notes.retain(|noted| !(writers.are_alive && noted.has_failed() && state.living_writer(noted).is_some()));
        notes
    }
}
