//! Copies and moves the one version of a file that has arrived (protocol rules 23.4, 23.5 and 23.14).
//!
//! Any step may be the last before a crash. So a file is logged before it gets its name at the target, and a source is
//! removed only after that.

mod batch;
mod copy;
mod earlier;
mod names;
mod publish;
mod rights;
mod source;
mod target;

use std::sync::Arc;

use flotilla_model::command::QueueStep;
use flotilla_model::{Automation, Delivered, Destination, Event, MarkValue, Outcome, PendingFile, Publication};
use flotilla_vfs::{GuardRef, InodeName, VfsError};

pub(super) use self::batch::deliver;
pub(super) use self::names::NumberedNames;
use self::publish::Prepared;
use self::source::Source;
use super::run::Run;
use crate::jobs::no_links::NoLinkGuard;
use crate::session::Work;
use crate::session::mount::Mount;
use crate::{FileError, FileStat, Session, VPath};

const NO_LINKS: &str = "an automation follows no symlink";

/// Why a job has not completed.
pub(super) enum Stop {
    /// The cause may pass, and the job is retried.
    Passing(String),
    /// A quota has no room for the file, and the job is retried.
    NoRoom(String),
    /// A client or another program writes the file, and the job is retried.
    BeingWritten(String),
    Final(Outcome, String),
}

impl Stop {
    fn failed(reason: impl Into<String>) -> Stop {
        Stop::Final(Outcome::Failed, reason.into())
    }

    /// Adds the destination to a failure, whose own text may not say which side it concerns.
    fn on_the_way(self, to: &Destination) -> Stop {
        match self {
            Stop::Passing(why) => Stop::Passing(format!("{why} (on the way to {to})")),
            Stop::NoRoom(why) => Stop::NoRoom(format!("{why} (on the way to {to})")),
            Stop::Final(Outcome::Failed, why) => Stop::failed(format!("{why} (on the way to {to})")),
            other => other,
        }
    }
}

impl From<FileError> for Stop {
    fn from(error: FileError) -> Stop {
        use FileError::{Exists, NotFound, QuotaExceeded, SessionOver, Storage, Unavailable, UploadFailed};
        use VfsError::{BeingWritten, Fenced, Io, Made, NoSpace, Stale, Stopped, StorageRefused, Taken};
        match error {
            // The next attempt looks at the names again.
            NotFound | Exists | Unavailable(_) | SessionOver(_) | UploadFailed(_) => Stop::Passing(error.to_string()),
            QuotaExceeded(_) => Stop::NoRoom(error.to_string()),
            Storage(BeingWritten) => Stop::BeingWritten("the file is being written".into()),
            Storage(NoSpace | Stale | Io(_) | StorageRefused(_) | Stopped(_) | Fenced | Made(_) | Taken { .. }) => {
                Stop::Passing(error.to_string())
            }
            _ => Stop::failed(error.to_string()),
        }
    }
}

/// One of the two ways on which a job takes its file to a destination.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Leg {
    Copy,
    Move,
}

/// One attempt at one job.
pub(super) struct Delivery<'a> {
    run: &'a Run,
    automation: &'a Automation,
    pub event: &'a Event,
    session: &'a Session,
    numbered: &'a NumberedNames,
    /// The job's row, if it has one.
    file: Option<Arc<PendingFile>>,
    pub done: Delivered,
    publication: Option<Publication>,
    /// Whether the log lacks a change of `done` or `publication`.
    has_news: bool,
    /// The file that waits for its name.
    prepared: Option<Prepared>,
    /// The source, once its copy is at the move's target.
    to_remove: Option<Source>,
}

impl<'a> Delivery<'a> {
    pub fn new(
        run: &'a Run,
        automation: &'a Automation,
        event: &'a Event,
        session: &'a Session,
        numbered: &'a NumberedNames,
    ) -> Delivery<'a> {
        let state = run.state();
        Delivery {
            run,
            automation,
            event,
            session,
            numbered,
            file: state.pending_file(&run.id, event.number).cloned(),
            done: state.delivered(&run.id, event.number),
            publication: state.publication(&run.id, event.number).cloned(),
            has_news: false,
            prepared: None,
            to_remove: None,
        }
    }

    /// Returns whether the outcome is recorded already, and only a kept version is left to remove.
    pub fn is_recorded(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.is_delivered)
    }

    pub async fn remove_kept(&self) -> Result<(), Stop> {
        Source::of(self).await?.remove_kept().await.map_err(|error| Stop::Passing(error.to_string()))
    }

    /// Removes the copy that was kept for an upload which has failed. If that fails, it shows under its side name.
    pub async fn remove_unused_copy(&self) {
        if let Ok(source) = Source::of(self).await
            && source.has_unused_copy
        {
            let _ = source.remove_kept().await;
        }
    }

    /// Removes the source of a move. Returns `false` if it was gone, which a client's rename may explain.
    async fn remove_source(&self) -> Result<bool, Stop> {
        let Some(source) = &self.to_remove else { return Ok(true) };
        self.check_logged()?;
        let Some(removed) = source.remove(self.done.source_mtime).await? else { return Ok(false) };

        let moved = self.done.moved.as_deref().unwrap_or_default();
        if moved.starts_with(b"/") {
            let (mount, name) = self.session.resolve(moved).await?;
            source.mount.report_rename_to(&removed.name, &mount, &name).await?;
        } else {
            source.mount.report_move(&removed.name, removed.file.size, moved).await?;
        }
        Ok(true)
    }

    /// Sets the file that the next log entry names.
    fn set_publication(&mut self, publication: &Publication) {
        self.publication = Some(publication.clone());
        self.has_news = true;
    }

    /// Returns the step that logs how far the job has come.
    fn progress(&self) -> QueueStep {
        let value = MarkValue::of_progress(self.done.clone(), self.publication.clone());
        QueueStep::Mark { subject: self.event.number.to_string(), value: Some(value), report: None }
    }

    /// Fails unless apply has taken the job's progress. It does not after a dismissal.
    fn check_logged(&self) -> Result<(), FileError> {
        let state = self.run.state();
        let heir = state.heir_of(&self.run.id, self.event.number);
        if heir.is_some_and(|heir| state.publication(&self.run.id, heir) == self.publication.as_ref()) {
            return Ok(());
        }
        Err(FileError::Unavailable("the job has ended meanwhile".into()))
    }
}

/// Logs the news of all jobs in one entry.
async fn log_news(jobs: &mut [Delivery<'_>]) -> Result<(), FileError> {
    let steps = Vec::from_iter(jobs.iter().filter(|job| job.has_news).map(Delivery::progress));
    if !steps.is_empty() && !jobs[0].run.steps(steps).await {
        return Err(FileError::Unavailable("another node runs the automation".into()));
    }

    for job in jobs {
        job.has_news = false;
    }
    Ok(())
}

/// Returns an inode as the log has it.
fn logged(inode: InodeName) -> (u64, i64) {
    (inode.inode, inode.birth_ns)
}

/// Returns a guard for operations on `paths` that follows no symlink.
fn no_links(mount: &Mount, work: &Work, paths: &[&VPath]) -> GuardRef {
    let folders = Vec::from_iter(paths.iter().map(|path| path.parent()));
    NoLinkGuard::guard(&work.guard, &Vec::from_iter(&folders), mount.folds_case(), NO_LINKS)
}

/// Returns what has a name, if anything.
async fn look_up(mount: &Mount, path: &VPath) -> Result<Option<FileStat>, FileError> {
    let work = mount.begin().await?;
    match mount.root.stat(path.as_bytes(), false, &no_links(mount, &work, &[path])).await {
        Err(VfsError::NotFound) => Ok(None),
        found => found.map(Some).map_err(|error| mount.failure(error)),
    }
}
