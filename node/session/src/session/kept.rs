//! The user's interrupted uploads: shown at their names, and removed (`docs/protocol.md` 11).

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flotilla_model::command::NoteStep;
use flotilla_model::{Amount, NotedUpload, State, UploadTarget};
use flotilla_vfs::{DirEntry, FileKind, FileStat, InodeName, Parts, VfsError};
use tokio::time::Instant;

use super::{Session, Work, named};
use crate::files::Failure;
use crate::path::VPath;

/// Kept uploads of one account. The oldest makes way for the next.
const MAX_KEPT: usize = 16;
/// A client that resumes asks for the length just before.
const SHOWN_FOR: Duration = Duration::from_secs(600);
const MAX_SHOWN: usize = 64;

/// What the client was told of kept uploads. It will send only what follows these lengths.
#[derive(Default)]
pub(super) struct Shown(Mutex<VecDeque<(NotedUpload, Instant)>>);

impl Shown {
    fn all(&self) -> MutexGuard<'_, VecDeque<(NotedUpload, Instant)>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(_, since)| since.elapsed() < SHOWN_FOR);
        all
    }

    fn take(&self, target: &UploadTarget) -> Option<NotedUpload> {
        let mut all = self.all();
        let at = all.iter().position(|(noted, _)| noted.target == *target)?;
        all.remove(at).map(|(noted, _)| noted)
    }

    fn show(&self, noted: &NotedUpload, folder: &FileStat) -> FileStat {
        self.take(&noted.target);
        let mut all = self.all();
        all.push_front((noted.clone(), Instant::now()));
        all.truncate(MAX_SHOWN);
        let time = ((noted.modified.0 / 1_000).cast_signed(), 0);
        let (kind, size, inode) = (FileKind::File, noted.length, InodeName::default());
        FileStat { kind, size, mode: 0o100_600, atime: time, mtime: time, links: 1, inode, ..*folder }
    }
}

pub(crate) fn target_of(folder: InodeName, path: &VPath) -> UploadTarget {
    UploadTarget { folder: named(folder), name: path.name().to_vec() }
}

/// For whoever wants to read or rename a kept upload.
fn interrupted(length: u64) -> Failure {
    Failure::Invalid(format!("this is an interrupted upload, {length} bytes so far: resume it or remove it"))
}

impl Session {
    pub(crate) fn parts(&self) -> Result<Box<dyn Parts>, Failure> {
        self.storage.storage.parts(self.account_id.0).ok_or(Failure::Unsupported("resuming on this storage"))
    }

    fn own_notes(&self, state: &State, at: impl Fn(&UploadTarget) -> bool) -> Vec<NotedUpload> {
        let is_own = |noted: &&NotedUpload| noted.incarnation == self.incarnation && noted.username == self.username;
        state.noted_uploads(self.account_id).iter().filter(is_own).filter(|noted| at(&noted.target)).cloned().collect()
    }

    async fn offered(&self, at: impl Fn(&UploadTarget) -> bool) -> Vec<NotedUpload> {
        let writers =
            |state: &State| self.own_notes(state, &at).iter().filter_map(|noted| state.living_writer(noted)).collect();
        self.outwait_ghosts(writers).await;
        let state = self.state();
        let mut notes = self.own_notes(&state, &at);
        notes.retain(|noted| state.living_writer(noted).is_none() && !state.is_expired(self.account_id, noted));
        notes
    }

    /// The folder of a path. `None` too where no upload of that name is known, which spares nearly every request the look.
    async fn folder_of(&self, work: &Work, path: &VPath) -> Option<FileStat> {
        let is_named = |target: &UploadTarget| target.name == path.name();
        let was_shown = self.shown.all().iter().any(|(noted, _)| is_named(&noted.target));
        if !was_shown && self.own_notes(&self.state(), is_named).is_empty() {
            return None;
        }
        self.root.stat(path.parent().as_bytes(), true, &work.guard).await.ok()
    }

    /// What a client is told of a name: what was `found` there, or else a kept upload.
    pub(crate) async fn or_kept(
        &self,
        work: &Work,
        path: &VPath,
        found: Result<FileStat, Failure>,
    ) -> Result<FileStat, Failure> {
        let Some(folder) = self.folder_of(work, path).await else { return found };
        let target = target_of(folder.inode, path);
        self.shown.take(&target);
        let Err(Failure::NotFound) = found else { return found };
        self.offered(|at| *at == target).await.pop().map_or(found, |noted| Ok(self.shown.show(&noted, &folder)))
    }

    /// Says what is there where a failure says that nothing is.
    pub(crate) async fn explain(&self, work: &Work, path: &VPath, failure: Failure) -> Failure {
        self.or_kept(work, path, Err(failure)).await.map_or_else(|failure| failure, |kept| interrupted(kept.size))
    }

    /// The kept uploads of a folder, for its listing.
    pub(crate) async fn kept_in(&self, work: &Work, path: &VPath) -> Vec<DirEntry> {
        if self.own_notes(&self.state(), |_| true).is_empty() {
            return Vec::new();
        }
        let Ok(folder) = self.root.stat(path.as_bytes(), true, &work.guard).await else { return Vec::new() };
        let mut entries = Vec::new();
        for noted in self.offered(|at| at.folder == named(folder.inode)).await {
            let stored = self.root.stat(path.join(&noted.target.name).as_bytes(), false, &work.guard).await;
            if let Err(VfsError::NotFound) = stored {
                entries.push(DirEntry { stat: self.shown.show(&noted, &folder), name: noted.target.name });
            }
        }
        entries
    }

    /// The upload in which an OPEN without TRUNC goes on. It fails if that is not what the client was shown: its bytes would not fit.
    pub(crate) async fn to_resume(
        &self,
        work: &Work,
        path: &VPath,
        is_free: bool,
    ) -> Result<Option<NotedUpload>, Failure> {
        let Some(folder) = self.folder_of(work, path).await else { return Ok(None) };
        let target = target_of(folder.inode, path);
        let offered = self.offered(|at| is_free && *at == target).await.pop();
        let content = |noted: &NotedUpload| (noted.file.clone(), noted.length);
        match self.shown.take(&target) {
            Some(shown) if offered.as_ref().map(content) != Some(content(&shown)) => Err(Failure::UploadTaken),
            _ => Ok(offered),
        }
    }

    /// Whatever a user puts at a name ends their earlier uploads to it. Else one of those could be resumed with other content.
    /// Returns whether a kept one was among them.
    pub(crate) async fn end_notes_at(&self, work: &Work, path: &VPath) -> Result<bool, Failure> {
        let Some(folder) = self.folder_of(work, path).await else { return Ok(false) };
        let target = target_of(folder.inode, path);
        self.end_notes(|at| *at == target).await
    }

    pub(crate) async fn end_notes(&self, at: impl Fn(&UploadTarget) -> bool) -> Result<bool, Failure> {
        self.shown.all().retain(|(noted, _)| !at(&noted.target));
        let state = self.state();
        let notes = self.own_notes(&state, at);
        for noted in &notes {
            self.remove_part(&noted.file).await?;
        }
        Ok(notes.iter().any(|noted| noted.length > 0 && state.living_writer(noted).is_none()))
    }

    /// The account's kept uploads that can be removed now, oldest first.
    pub(crate) fn kept_at_rest(&self) -> Vec<NotedUpload> {
        let state = self.state();
        let notes = state.noted_uploads(self.account_id).iter();
        notes.filter(|noted| state.is_at_rest(self.account_id, noted)).cloned().collect()
    }

    /// Removes the oldest kept uploads until this much is freed and few enough are left. None goes for room that all would not free.
    pub(crate) async fn evict(&self, mut room: Amount) -> Result<(), Failure> {
        let (kept, size) = (self.kept_at_rest(), |noted: &NotedUpload| Amount::of(noted.length, 1));
        let helps = room.fits(kept.iter().map(size).sum());
        for (removed, noted) in kept.iter().enumerate() {
            if (helps && room.is_positive()) || kept.len() - removed > MAX_KEPT {
                self.remove_part(&noted.file).await?;
                room -= size(noted);
            }
        }
        Ok(())
    }

    /// Forgets a note. A file that is not among the parts is its writer's to remove, or a fence's.
    pub(crate) async fn remove_part(&self, file: &str) -> Result<(), Failure> {
        self.note(file, NoteStep::Forget).await?;
        let account = self.account()?;
        let measuring = account.measuring();
        match self.parts()?.remove(file, self.epoch(), &self.lease_guard()).await {
            Ok(caught) => self.credit(account, measuring, caught).await,
            Err(VfsError::NotFound) => {}
            Err(_) => account.mark(),
        }
        Ok(())
    }
}
