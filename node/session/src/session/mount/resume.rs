//! Decides how an OPEN without TRUNC treats the user's unfinished upload to its name (protocol rules 11.5, 11.9 and
//! 16.3).

use flotilla_model::{NotedUpload, SecretDigest};
use flotilla_vfs::VfsError;

use super::Mount;
use super::notes::BARRIER_TIMEOUT;
use super::shown::ShownSize;
use crate::session::Work;
use crate::{Continuation, FileError, OpenFlags, VPath};

/// How an OPEN without TRUNC treats an earlier, unfinished upload to the same name.
pub(crate) enum Resume {
    /// Nothing is resumed. The OPEN accesses the stored file or creates a new one.
    No,
    /// The OPEN continues a part. `is_shown` says whether this session has given the part's length to the client.
    Part { kept: NotedUpload, is_shown: bool },
    /// The client was told that nothing is kept, so it sends the whole file again.
    FromStart,
    /// The client must write the whole file. Resuming is unsafe, because the client may mistake an older file at this
    /// path for its interrupted upload. The value is the older file's size.
    OnlyWhole(u64),
}

impl Mount {
    /// Decides what an OPEN without TRUNC resumes. Fails if the client's data may not fit there. `is_stored` says
    /// whether a file has the name.
    pub(crate) async fn to_resume(
        &self,
        work: &Work,
        path: &VPath,
        flags: OpenFlags,
        is_stored: bool,
    ) -> Result<Resume, FileError> {
        if let Some(whole) = flags.whole {
            let kept = self.tagged_part(work, path, whole.tag).await?;
            let kept = kept.filter(|kept| flags.continues == Some(Continuation::Upload(kept.length)));
            return kept.map(|kept| Resume::Part { kept, is_shown: true }).ok_or(FileError::CannotResume);
        }
        if is_stored && self.session.log_supports_replacements() {
            // A node that lags would miss the note of a replacement, and let the client write into the old file.
            let caught_up = self.session.services.cluster.barrier(BARRIER_TIMEOUT).await;
            self.session.check()?;
            caught_up.map_err(|why| FileError::Unavailable(why.to_string()))?;
        }
        let target = self.followed_target(work, path).await?;
        let resume = match &target {
            None => Resume::No,
            Some(target) => {
                let noted = self.current_notes(|at| at.covers(target)).await.pop();
                let stored = self.stored_at(work, path, true).await?;
                let noted = noted.filter(|_| stored.as_ref().is_none_or(|stored| self.is_replaceable(stored)));
                self.choose(noted, stored.map(|stored| stored.size), self.shown_sizes.get(target), flags)?
            }
        };
        self.check_start(work, path, flags, &resume).await?;
        // The size stays known after a refusal, because a client may repeat its request without asking again.
        self.shown_sizes.forget(|at| Some(at) == target.as_ref());
        Ok(resume)
    }

    /// Returns the part that an HTTP client with this tag can continue. Fails while its upload still runs.
    pub(crate) async fn tagged_part(
        &self,
        work: &Work,
        path: &VPath,
        tag: SecretDigest,
    ) -> Result<Option<NotedUpload>, FileError> {
        let Some(target) = self.followed_target(work, path).await? else { return Ok(None) };
        match self.current_notes(|at| at.covers(&target)).await.pop() {
            Some(noted) if noted.has_failed() || noted.tag.is_none_or(|own| own.digest != tag) => Ok(None),
            Some(noted) if self.kept_length(&noted).is_none() => Err(VfsError::BeingWritten.into()),
            noted => Ok(noted.filter(|noted| noted.length > 0)),
        }
    }

    fn choose(
        &self,
        noted: Option<NotedUpload>,
        old_size: Option<u64>,
        shown: Option<ShownSize>,
        flags: OpenFlags,
    ) -> Result<Resume, FileError> {
        let replaced_size = old_size.filter(|_| noted.is_some());
        let interrupted = noted.filter(|noted| self.kept_length(noted).is_some());
        match shown {
            Some(ShownSize::OfPart { file, length, .. }) => {
                let kept = interrupted.filter(|noted| noted.file == file && noted.length == length);
                let kept = kept.ok_or(FileError::UploadTaken)?;
                Ok(if length == 0 { Resume::FromStart } else { Resume::Part { kept, is_shown: true } })
            }
            Some(ShownSize::OfStored(size) | ShownSize::Listed(size)) if Some(size) != old_size => {
                Err(FileError::UploadTaken)
            }
            // curl resumes without CREAT, may write nothing, and ignores the reply to CLOSE.
            Some(ShownSize::OfStored(_)) if replaced_size.is_some() && !flags.create => Err(FileError::CannotResume),
            Some(ShownSize::OfStored(_)) => Ok(replaced_size.map_or(Resume::No, Resume::OnlyWhole)),
            Some(ShownSize::Listed(_)) | None => {
                // An append has no offsets, so nothing shows which size its client has in mind. A reader would
                // take the part for the stored file.
                let is_blind = match flags.continues {
                    Some(continues) => continues == Continuation::End(None),
                    None => (flags.append || flags.read) && old_size.is_some(),
                };
                match interrupted.filter(|noted| noted.length > 0) {
                    Some(_) if is_blind => Err(FileError::CannotResume),
                    Some(kept) => Ok(Resume::Part { kept, is_shown: false }),
                    None => Ok(replaced_size.map_or(Resume::No, Resume::OnlyWhole)),
                }
            }
        }
    }

    /// Fails unless the client's data would begin exactly where the client assumes, or CLOSE can check that.
    async fn check_start(&self, work: &Work, path: &VPath, flags: OpenFlags, resume: &Resume) -> Result<(), FileError> {
        let is_in_place = self.config().in_place && !self.root.has_versions();
        let Some(continues) = flags.continues else {
            let is_checkable = !(flags.append || flags.read || is_in_place);
            let is_refused = matches!(resume, Resume::OnlyWhole(_)) && !is_checkable;
            return if is_refused { Err(FileError::CannotResume) } else { Ok(()) };
        };
        let length = match resume {
            Resume::Part { kept, .. } => kept.length,
            Resume::FromStart => 0,
            Resume::OnlyWhole(_) => return Err(FileError::CannotResume),
            Resume::No => self.stored_at(work, path, true).await?.map_or(0, |stored| stored.size),
        };
        match (continues, resume) {
            (Continuation::End(Some(size)), _) if size != length => Err(FileError::UploadTaken),
            (Continuation::End(_), _) => Ok(()),
            (Continuation::Upload(offset), _) if offset == length => Ok(()),
            // Where uploads are written in place, an interrupted one is a stored file.
            (Continuation::Upload(offset), Resume::No) if is_in_place && offset < length => Ok(()),
            (Continuation::Upload(_), _) => Err(FileError::CannotResume),
        }
    }
}
