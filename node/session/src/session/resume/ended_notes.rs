//! Finds and removes the notes that have ended, because their draft is the stored file (protocol rule 11.7).

use std::sync::Arc;

use flotilla_model::NotedUpload;
use flotilla_model::command::NoteStep;

use super::Resumes;
use crate::session::{Work, credited_inode};
use crate::{FileError, VPath};

/// The names of some notes that are still in the log, and no longer count.
#[derive(Default)]
pub(super) struct EndedNotes(Vec<String>);

impl EndedNotes {
    pub fn has(&self, noted: &NotedUpload) -> bool {
        self.0.contains(&noted.file)
    }
}

impl Resumes<'_> {
    /// Looks at the file of each note that `path_of` gives a path for.
    ///
    /// Call it before any wait for a writer. That client has its answer and is silent, so the wait would take seconds.
    pub(super) async fn ended_notes(
        &self,
        work: &Work,
        path_of: impl Fn(&NotedUpload) -> Option<VPath>,
    ) -> Result<EndedNotes, FileError> {
        let mut ended = EndedNotes::default();
        for noted in self.own_notes(&self.mount.session.state(), |noted| noted.draft().is_some()) {
            let Some(path) = path_of(&noted) else { continue };

            let stored = self.mount.stored_at(work, &path, true).await?;
            if stored.is_some_and(|stored| noted.draft() == Some(credited_inode(stored.inode))) {
                ended.0.push(noted.file);
            }
        }
        Ok(ended)
    }

    /// Removes ended notes before an edit. One that a dead node has left would count again over a new version.
    pub(super) async fn forget_now(&self, ended: &EndedNotes) -> Result<(), FileError> {
        for file in &ended.0 {
            self.mount.note(file, NoteStep::Forget).await?;
        }
        Ok(())
    }

    /// Removes the ended notes that a dead node has left for the file at `path`, whichever user they belong to. Call it
    /// before that file leaves its name, because they would then count again.
    pub(crate) async fn forget_left_notes(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        let state = self.mount.session.state();
        for noted in state.noted_uploads(self.mount.account_id) {
            if noted.target.name != path.name() || noted.draft().is_none() || state.living_writer(noted).is_some() {
                continue;
            }

            let stored = self.mount.stored_at(work, path, false).await?;
            if stored.is_some_and(|stored| noted.draft() == Some(credited_inode(stored.inode))) {
                self.mount.note(&noted.file, NoteStep::Forget).await?;
            }
        }
        Ok(())
    }

    /// Removes an ended note in the background, so that the command can share the entry of the next file's note.
    pub(crate) fn forget_later(&self, file: String) {
        let mount = self.mount.clone();
        let running = Arc::clone(&mount.session.forgetting).try_read_owned();

        tokio::spawn(async move {
            // An error means that the lease has ended. The note then stays until it expires or its user writes there.
            let _ = mount.note(&file, NoteStep::ForgetEnded).await;
            drop(running);
        });
    }
}
