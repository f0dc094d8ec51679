//! Decides what stats and listings give for a name at which the user has an unfinished upload (protocol rule 11.8).

use flotilla_model::{NotedUpload, UploadMode, UploadTarget};
use flotilla_vfs::{DirEntry, FileKind, FileStat, InodeName};

use super::Resumes;
use super::notes::replaced_file;
use super::shown::ShownSize;
use crate::session::{Work, credited_inode};
use crate::{FileError, Habit, Replacement, ShownStat, StatView, VPath};

/// The Unix time of a part at a free name. With a recent time, `rclone --update` would skip its upload. The time is in
/// 1970 in every zone.
const PART_TIME_SECONDS: i64 = 24 * 3_600;

/// An answer to a client, and the size that the session must remember of it.
type Answer = (ShownStat, Option<ShownSize>);

/// Returns the error for a client that tries to read or rename an interrupted upload.
fn interrupted(length: u64) -> FileError {
    FileError::Invalid(format!("this is an interrupted upload, {length} bytes so far: resume it or remove it"))
}

/// Returns the attributes of an upload of which `length` bytes are kept. It gets the owner and the times of `like`.
fn part_stat(length: u64, like: FileStat) -> ShownStat {
    FileStat { kind: FileKind::File, size: length, mode: 0o100_600, links: 1, inode: InodeName::default(), ..like }
        .into()
}

fn without_size(stored: FileStat, why: Replacement) -> ShownStat {
    ShownStat { stat: FileStat { size: 0, ..stored }, size_withheld: Some(why) }
}

impl Resumes<'_> {
    /// Returns the number of bytes from which the upload `noted` can be resumed. Returns `None` if the upload still
    /// runs or has failed.
    pub(super) fn kept_length(&self, noted: &NotedUpload) -> Option<u64> {
        (self.mount.session.state().living_writer(noted).is_none() && !noted.has_failed()).then_some(noted.length)
    }

    /// Like [`Self::kept_length`], at a name that holds `stored`. An upload cannot be resumed over a later file,
    /// because publishing would destroy that file.
    pub(super) fn kept_length_over(&self, noted: &NotedUpload, stored: Option<&FileStat>) -> Option<u64> {
        if stored.is_some_and(|stored| noted.is_overtaken_by(replaced_file(stored))) {
            return None;
        }
        self.kept_length(noted)
    }

    /// Returns the answer for a name without a stored file. Every view shows the part, if there is one.
    async fn show_at_free_name(
        &self,
        work: &Work,
        path: &VPath,
        noted: &NotedUpload,
    ) -> Result<Option<Answer>, FileError> {
        let Some(length) = self.kept_length(noted).filter(|length| *length > 0) else { return Ok(None) };
        let folder = self.mount.root.stat(path.parent().as_bytes(), true, &work.guard).await;
        let folder = folder.map_err(|error| self.mount.failure(error))?;

        // The portal lists a part as an interrupted upload, and not as a file.
        let seconds =
            if self.mount.session.is_http() { (noted.modified.0 / 1_000).cast_signed() } else { PART_TIME_SECONDS };
        let stat = part_stat(length, FileStat { atime: (seconds, 0), mtime: (seconds, 0), ..folder });
        Ok(Some((stat, Some(ShownSize::of_draft(noted, length)))))
    }

    /// Returns the answer for the file `stored`, which the upload `noted` is meant to replace.
    fn show_replaced(&self, path: &VPath, noted: &NotedUpload, stored: FileStat, view: StatView) -> Answer {
        let of_stored = Some(ShownSize::of_stored(&stored));
        // curl asks for a download's size after its OPEN.
        let sent = self.mount.client_path(path).to_log_string();
        let is_read = self.mount.session.transfers().iter().any(|(_, open)| !open.upload && open.path == sent);
        if is_read || stored.kind != FileKind::File {
            return (stored.into(), of_stored);
        }
        let of_part = |length| Some(ShownSize::of_draft(noted, length));
        let is_running = !noted.has_failed() && self.kept_length(noted).is_none();
        match (view, self.kept_length_over(noted, Some(&stored))) {
            (StatView::NoSize | StatView::Stored | StatView::Listing | StatView::PartsListing, _) => {
                (stored.into(), of_stored)
            }
            // These clients download until the data ends, so a wrong size does not cut their copy short.
            (StatView::ResumeListing, kept) => (part_stat(kept.unwrap_or(0), stored), of_part(kept.unwrap_or(0))),
            // paramiko ignores the answers to its WRITEs, and takes the expected size for its success.
            (StatView::SftpStat, None) if self.shown_sizes().is_withheld(&noted.target) => {
                (without_size(stored, Replacement::Ended), of_part(0))
            }
            (StatView::SftpStat, None) => (stored.into(), of_stored),
            // OPEN refuses this client's resumes, so its downloads can have the true size.
            (StatView::SftpStat, Some(0)) if self.refuses_all_resumes() => (stored.into(), of_stored),
            (StatView::SftpStat, Some(0)) => (without_size(stored, Replacement::Ended), of_part(0)),
            (StatView::FtpSize, None) if is_running => (without_size(stored, Replacement::Running), None),
            (StatView::FtpSize, None | Some(0)) => (without_size(stored, Replacement::Ended), None),
            (StatView::SftpStat | StatView::FtpSize, Some(length)) => (part_stat(length, stored), of_part(length)),
        }
    }

    fn refuses_all_resumes(&self) -> bool {
        self.mount.upload_mode() == UploadMode::Whole && self.mount.channel.client.has(Habit::ResumesWithCreate)
    }

    /// Makes the job's next STAT of `target` give no size, after a refused replacement.
    pub(crate) fn withhold_size(&self, target: &UploadTarget) {
        self.shown_sizes().set(target, Some(ShownSize::WITHHELD));
    }

    /// Returns what `view` shows at `path`, and remembers its size. The future `stat` gives the stored file.
    ///
    /// The search for uploads may wait for another session, and that session may complete its upload meanwhile. So
    /// `stat` runs only after the search.
    pub(crate) async fn show(
        &self,
        work: &Work,
        path: &VPath,
        view: StatView,
        stat: impl Future<Output = Result<FileStat, FileError>>,
    ) -> Result<ShownStat, FileError> {
        let target = if view == StatView::Stored { None } else { self.followed_target(work, path).await? };
        let Some(target) = target else { return stat.await.map(ShownStat::from) };
        let ended = self.ended_at(work, path, &target).await?;
        let noted = match view {
            StatView::SftpStat | StatView::FtpSize => self.note_for_resume(&target, &ended).await,
            _ => self.current_notes(|at| at.covers(&target), &ended).await.pop(),
        };
        let answer = match (noted, stat.await) {
            (_, Ok(other)) if other.kind != FileKind::File => return Ok(other.into()),
            (Some(noted), Ok(stored)) => Some(self.show_replaced(path, &noted, stored, view)),
            (Some(noted), Err(FileError::NotFound)) => self.show_at_free_name(work, path, &noted).await?,
            (None, Ok(stored)) if view == StatView::FtpSize && self.is_copy_of_replaced(path, &stored) => {
                Some((without_size(stored, Replacement::Ended), None))
            }
            (None, Ok(stored)) => Some((stored.into(), None)),
            (None, Err(FileError::NotFound)) => None,
            (_, Err(failure)) => return Err(failure),
        };
        let (shown, size) = answer.unzip();
        if view != StatView::NoSize {
            self.shown_sizes().set(&target, size.flatten());
        }
        shown.ok_or(FileError::NotFound)
    }

    /// Returns the entries that a folder's listing shows for unfinished uploads, and remembers their sizes. Each entry
    /// takes the place of a stored file of its name.
    pub(crate) async fn kept_in(&self, work: &Work, path: &VPath, view: StatView) -> Result<Vec<DirEntry>, FileError> {
        if self.own_notes(&self.mount.session.state(), |_| true).is_empty() && !self.shown_sizes().any(|_| true) {
            return Ok(Vec::new());
        }
        let folder = self
            .mount
            .root
            .folder_name(path.as_bytes(), &work.guard)
            .await
            .map_err(|error| self.mount.failure(error))?;
        self.shown_sizes().forget(|at| at.folder == credited_inode(folder));

        let hides_stored = view == StatView::ResumeListing;
        let is_here = |at: &UploadTarget| at.folder == credited_inode(folder);
        let ended =
            self.ended_notes(work, |noted| is_here(&noted.target).then(|| path.join(&noted.target.name))).await?;
        let mut notes = self.current_notes(is_here, &ended).await;
        notes.retain(|noted| hides_stored || !noted.has_failed());
        let mut entries = Vec::<DirEntry>::new();
        for noted in notes {
            entries.retain(|earlier| earlier.name != noted.target.name);
            let path = path.join(&noted.target.name);
            let answer = match self.mount.stored_at(work, &path, false).await? {
                Some(stored) => hides_stored.then(|| self.show_replaced(&path, &noted, stored, view)),
                None => self.show_at_free_name(work, &path, &noted).await?,
            };
            let Some((ShownStat { stat, .. }, size)) = answer else { continue };
            if view != StatView::NoSize {
                self.shown_sizes().set(&noted.target, size);
            }
            entries.push(DirEntry { stat, name: noted.target.name });
        }
        Ok(entries)
    }

    /// Replaces a `NotFound` with a clearer error if an interrupted upload has that path.
    pub(crate) async fn explain(&self, work: &Work, path: &VPath, failure: FileError) -> FileError {
        let view = if self.mount.session.is_http() { StatView::Stored } else { StatView::NoSize };
        let kept = self.show(work, path, view, async { Err(failure) }).await;
        kept.map_or_else(|failure| failure, |kept| interrupted(kept.stat.size))
    }
}
