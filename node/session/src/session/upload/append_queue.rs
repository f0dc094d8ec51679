//! Lets the appends to one file run in turn, where each writes a new version (protocol rule 13.6).
//!
//! Of two such appends at once, the later CLOSE would fail. curl and paramiko ignore that, and lose their record.

use std::time::Duration;

use flotilla_drafts::Told;
use flotilla_model::command::NoteStep;
use flotilla_model::{NotedUpload, State, UploadOrigin, UploadTarget};
use flotilla_vfs::VfsError;
use tokio::time::timeout;

use crate::session::Work;
use crate::session::mount::Mount;
use crate::session::resume::BARRIER_TIMEOUT;
use crate::{FileError, VPath};

/// The longest wait for a turn. Many clients give a request up after 30 s.
const MAX_WAIT: Duration = Duration::from_secs(20);

/// The number of channels whose last STAT a session remembers.
const MAX_LAST_STATS: usize = 64;

/// A place in a file's queue. Dropping it lets the next append begin.
pub(crate) struct AppendTurn {
    mount: Mount,
    /// The name of the place's note. It is empty once that has ended.
    note_name: String,
    pub has_waited: bool,
}

impl Mount {
    /// Remembers the answer to the channel's last STAT. The next OPEN of that path may be a resume.
    pub(crate) fn note_stat(&self, path: VPath, told: Told) {
        let mut all = self.upload.last_stats.lock();
        all.retain(|(channel, ..)| *channel != self.channel);
        all.push_front((self.channel, path, told));
        all.truncate(MAX_LAST_STATS);
    }

    /// Forgets the job's last STAT of `path`, because an OPEN has used it or the client itself has changed that file.
    pub(crate) fn forget_stat(&self, path: &VPath) {
        let mut all = self.upload.last_stats.lock();
        all.retain(|(channel, asked, _)| !channel.shares_job_with(self.channel) || asked != path);
    }

    /// Returns what the job's last STAT has told, if it was for `path`.
    pub(crate) fn last_stat(&self, path: &VPath) -> Told {
        let all = self.upload.last_stats.lock();
        let of_channel = all.iter().find(|(channel, asked, _)| *channel == self.channel && asked == path);
        let of_job = all.iter().find(|(channel, asked, _)| channel.shares_job_with(self.channel) && asked == path);

        of_channel.or(of_job).map_or(Told::Nothing, |(.., told)| *told)
    }

    /// Fails while another session appends to `path` by a version. Its CLOSE would fail without the file, and curl would
    /// not notice.
    pub(crate) async fn check_no_append(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        if self.edits_in_place() {
            return Ok(());
        }
        let caught_up = self.session.services.cluster.barrier(BARRIER_TIMEOUT).await;
        caught_up.map_err(|why| FileError::Unavailable(why.to_string()))?;

        let is_queued =
            |noted: &NotedUpload| noted.origin == UploadOrigin::AppendQueue && noted.target.name == path.name();
        if !self.session.state().noted_uploads(self.account_id).iter().any(is_queued) {
            return Ok(());
        }

        let Some(target) = self.resumes().target_at(work, path).await? else { return Ok(()) };
        let appender =
            |state: &State| state.first_append(self.account_id, &target)?.writer.filter(|id| *id != self.session.id);
        self.session.await_dead_sessions(|state| Vec::from_iter(appender(state))).await;
        if appender(&self.session.state()).is_some() { Err(VfsError::BeingWritten.into()) } else { Ok(()) }
    }

    /// Waits until the account's earlier appends to `path` have ended. Returns `None` if there can be no queue.
    pub(crate) async fn await_append_turn(&self, work: &Work, path: &VPath) -> Result<Option<AppendTurn>, FileError> {
        let real_path = if self.root.has_objects() { None } else { self.real_path(work, path).await.ok() };
        let Some(target) = self.resumes().target_at(work, real_path.as_ref().unwrap_or(path)).await? else {
            return Ok(None);
        };

        let note_name = format!("append:{}:{}", self.session.id, self.session.next_handle());
        let mut turn = AppendTurn { mount: self.clone(), note_name, has_waited: false };
        let step = NoteStep::WithOrigin { target: target.clone(), keep_ms: Some(0), origin: UploadOrigin::AppendQueue };
        if !self.note(&turn.note_name, step).await? {
            return Err(FileError::Invalid("too many files are being written here: try again".into()));
        }

        turn.has_waited = !turn.is_first(&self.session.state(), &target);
        timeout(MAX_WAIT, turn.await_first_place(&target)).await.map_err(|_| VfsError::BeingWritten)??;
        Ok(Some(turn))
    }
}

impl AppendTurn {
    /// Like dropping it, but returns only once the queue has moved on.
    pub async fn end(mut self) {
        let _ = self.mount.note(&self.note_name, NoteStep::Forget).await;
        self.note_name.clear();
    }

    fn is_first(&self, state: &State, target: &UploadTarget) -> bool {
        state.first_append(self.mount.account_id, target).is_some_and(|noted| noted.file == self.note_name)
    }

    async fn await_first_place(&self, target: &UploadTarget) -> Result<(), FileError> {
        let session = &self.mount.session;
        let first_writer = |state: &State| state.first_append(self.mount.account_id, target)?.writer;

        while !self.is_first(&session.state(), target) {
            // The append ahead may be this client's own, on a line that has broken.
            session.await_dead_sessions(|state| Vec::from_iter(first_writer(state))).await;
            session.await_state(|state| self.is_first(state, target)).await;
            session.check()?;
        }
        Ok(())
    }
}

impl Drop for AppendTurn {
    fn drop(&mut self) {
        if self.note_name.is_empty() {
            return;
        }

        let mount = self.mount.clone();
        let note_name = std::mem::take(&mut self.note_name);

        // The job keeps the session open in the log. An error means that the lease has ended, and the turn with it.
        let job = mount.session.connection.job();
        tokio::spawn(async move {
            let _ = mount.note(&note_name, NoteStep::Forget).await;
            drop(job);
        });
    }
}
