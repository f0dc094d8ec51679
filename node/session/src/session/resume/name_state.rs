//! Collects what [`flotilla_drafts::decide`] needs to know of a name (protocol rule 11.5).

use flotilla_drafts::{Draft, Flags, LastSize, Mode, NameState, Refusal, ResumeStyle, Start, decide};
use flotilla_model::{NotedUpload, Permission, SecretDigest, UploadMode, UploadTarget};
use flotilla_vfs::{FileKind, FileStat, VfsError};

use super::Resumes;
use super::ended_notes::EndedNotes;
use super::notes::BARRIER_TIMEOUT;
use super::shown::ShownSize;
use crate::session::Work;
use crate::{Continuation, FileError, Habit, OpenFlags, VPath};

/// What an OPEN finds at its name.
#[derive(Default)]
pub(crate) struct Found {
    pub state: NameState,
    pub stored: Option<FileStat>,
    /// The note of the cut draft, if bytes of it are kept.
    pub part: Option<NotedUpload>,
    /// Set if the name has a note or a remembered size.
    target: Option<UploadTarget>,
}

impl From<OpenFlags> for Flags {
    fn from(OpenFlags { read, write, append, create, truncate, exclusive, .. }: OpenFlags) -> Self {
        Flags { read, write, append, create, truncate, exclusive }
    }
}

impl From<Refusal> for FileError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Missing => FileError::NotFound,
            Refusal::WrongSize => FileError::UploadTaken,
            Refusal::MustStartAgain => FileError::CannotResume,
            Refusal::OutdatedSize => {
                FileError::Invalid("another upload has changed the file: ask for its size again".into())
            }
            Refusal::Resume => FileError::NotResumable(
                "a resume could join two versions: upload the whole file, or ask for the upload mode resumable",
            ),
            Refusal::Retry => FileError::NotResumable(
                "lftp's retry could damage the file: run the job again, or ask for the upload mode resumable",
            ),
        }
    }
}

impl OpenFlags {
    pub(crate) fn start(&self) -> Start {
        match self.continues {
            Some(Continuation::Upload(length) | Continuation::End(Some(length))) => Start::Length(length),
            Some(Continuation::End(None)) => Start::End,
            None => Start::Unknown,
        }
    }
}

impl Resumes<'_> {
    /// Returns what an OPEN for writing finds at `path`. `stored` is the file that the caller has seen there.
    pub(crate) async fn find_for_writing(
        &self,
        work: &Work,
        path: &VPath,
        flags: OpenFlags,
        stored: Option<FileStat>,
    ) -> Result<Found, FileError> {
        let mut found = Found { stored, ..Found::default() };
        let starts_anew = flags.exclusive && flags.create || flags.truncate && (flags.create || found.stored.is_some());
        match flags.whole {
            _ if starts_anew => {}
            Some(whole) => {
                let part = self.tagged_part(work, path, whole.tag).await?.ok_or(FileError::CannotResume)?;
                found.state.draft = Draft::Cut(part.length);
                found.part = Some(part);
            }
            None => self.find_draft(work, path, &mut found).await?,
        }

        found.state.stored = found.stored.as_ref().map(|stored| stored.size);
        found.state.has_reconnected = flags.follows_reconnect;
        found.state.resume_style = self.resume_style();
        found.state.mode = match self.mount.upload_mode() {
            UploadMode::Direct => Mode::Direct,
            UploadMode::Whole => Mode::Whole,
            UploadMode::Resumable => Mode::Resumable,
        };
        Ok(found)
    }

    fn resume_style(&self) -> ResumeStyle {
        let client = self.mount.channel.client;
        if client.has(Habit::ResumesWithCreate) {
            ResumeStyle::WithCreate
        } else if client.has(Habit::ResumesEitherWay) {
            ResumeStyle::Either
        } else if client.has(Habit::ResumesByHandle) {
            ResumeStyle::ByHandle
        } else {
            ResumeStyle::Plain
        }
    }

    async fn find_draft(&self, work: &Work, path: &VPath, found: &mut Found) -> Result<(), FileError> {
        if found.stored.is_some() {
            // A node that lags would miss the note of a replacement, and let the client write into the old file.
            let caught_up = self.mount.session.services.cluster.barrier(BARRIER_TIMEOUT).await;
            self.mount.session.check()?;
            caught_up.map_err(|why| FileError::Unavailable(why.to_string()))?;
        }

        found.target = self.followed_target(work, path).await?;
        let Some(target) = &found.target else { return Ok(()) };
        let ended = self.ended_at(work, path, target).await?;
        self.forget_now(&ended).await?;
        let noted = self.note_for_resume(target, &ended).await;

        // Another session may have finished its upload during the search for notes.
        found.stored = self.mount.stored_at(work, path, true).await?;
        let noted = noted.filter(|_| found.stored.as_ref().is_none_or(|stored| stored.kind == FileKind::File));
        found.state.draft = self.draft_of(noted.as_ref(), found.stored.as_ref());

        let cut = noted.filter(|_| found.state.draft != Draft::Blocked);
        let content = match &cut {
            Some(cut) => Some(ShownSize::of_draft(cut, cut.length)),
            None => found.stored.as_ref().map(ShownSize::of_stored),
        };
        found.state.last_size = match self.shown_sizes().get(target) {
            None => LastSize::None,
            shown if shown == content => LastSize::Fits,
            Some(_) => LastSize::OfOtherContent,
        };
        found.part = cut.filter(|cut| cut.length > 0);
        Ok(())
    }

    fn draft_of(&self, noted: Option<&NotedUpload>, stored: Option<&FileStat>) -> Draft {
        noted.map_or(Draft::None, |noted| self.kept_length_over(noted, stored).map_or(Draft::Blocked, Draft::Cut))
    }

    /// Forgets the size that an accepted OPEN has used. A wrong one stays, because a client may repeat its request.
    pub(crate) fn forget_size(&self, found: &Found) {
        if found.state.last_size == LastSize::Fits {
            self.shown_sizes().forget(|at| Some(at) == found.target.as_ref());
        }
    }

    /// Returns the part that an HTTP client with this tag can continue. Fails while its upload still runs.
    pub(crate) async fn tagged_part(
        &self,
        work: &Work,
        path: &VPath,
        tag: SecretDigest,
    ) -> Result<Option<NotedUpload>, FileError> {
        let Some(target) = self.followed_target(work, path).await? else { return Ok(None) };
        match self.current_notes(|at| at.covers(&target), &EndedNotes::default()).await.pop() {
            Some(noted) if noted.has_failed() || noted.tag().is_none_or(|own| own.digest != tag) => Ok(None),
            Some(noted) if self.kept_length(&noted).is_none() => Err(VfsError::BeingWritten.into()),
            noted => Ok(noted.filter(|noted| noted.length > 0)),
        }
    }

    /// Fails a download of a stored file if the client may hold a draft's size, because it would cut its copy short.
    pub(crate) async fn check_readable(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        // An HTTP response states the size of the file that it sends.
        if self.mount.session.is_http() {
            return Ok(());
        }
        let Some(target) = self.followed_target(work, path).await? else { return Ok(()) };

        // The first look spares other downloads the wait for the cluster.
        let mut noted = None;
        let is_part = |noted: &NotedUpload| noted.target == target && self.kept_length(noted) > Some(0);
        if !self.own_notes(&self.mount.session.state(), is_part).is_empty() {
            let ended = self.ended_at(work, path, &target).await?;
            noted = self.current_notes(|at| *at == target, &ended).await.pop();
        }

        // The clients that resume from listings download until the data ends.
        let mut name = NameState::default();
        let has_drafts_size = self.shown_sizes().get(&target).is_some_and(|shown| shown.is_of_draft());
        if has_drafts_size && !self.mount.session.connection.has(Habit::ResumesFromListings) {
            name.last_size = LastSize::OfOtherContent;
        }

        let stored = self.mount.stored_at(work, path, true).await?;
        name.draft = self.draft_of(noted.as_ref(), stored.as_ref());
        name.stored = stored.filter(|stored| stored.kind == FileKind::File).map(|stored| stored.size);
        if decide(Flags { read: true, ..Flags::default() }, name, Start::Never) == Err(Refusal::WrongSize) {
            return Err(being_replaced());
        }
        Ok(())
    }

    /// Fails if a cut draft stands for the file, because a new size would go to the stored one.
    pub(crate) async fn check_resizable(&self, work: &Work, path: &VPath) -> Result<(), FileError> {
        let rights = self.mount.authorize(work, &path.parent(), &[Permission::Overwrite])?;
        let stored = match self.mount.root.stat(path.as_bytes(), true, &rights.guard()).await {
            Err(VfsError::NotFound) => None,
            found => Some(found.map_err(|error| self.mount.failure(error))?),
        };

        let found = self.find_for_writing(work, path, OpenFlags::default(), stored).await?;
        match found.state.draft {
            Draft::Cut(kept) if kept > 0 || found.stored.is_some() => Err(being_replaced()),
            _ => Ok(()),
        }
    }
}

fn being_replaced() -> FileError {
    FileError::Invalid(
        "an upload over this file was interrupted or has stalled: let it finish, upload the file again, or remove it"
            .into(),
    )
}
