//! Copies and moves the one version of a file that has arrived (protocol rules 23.4 and 23.5).
//!
//! Any step may be the last before a crash. So a source is removed only after its copy is stored and logged.

mod names;
mod rights;
mod source;
mod target;

use std::sync::Arc;

use flotilla_model::command::QueueStep;
use flotilla_model::{Automation, Delivered, Destination, Event, FileVerb, MarkValue, Outcome, PendingFile};
use flotilla_vfs::{GuardRef, VfsError};
use tokio::time::timeout;

pub(super) use self::names::NumberedNames;
use self::source::Source;
use self::target::Target;
use super::order::SECOND_LOOK;
use super::run::Run;
use crate::jobs::no_links::NoLinkGuard;
use crate::session::Work;
use crate::session::mount::Mount;
use crate::{FileError, FileStat, OpenFlags, Session, VPath};

const NO_LINKS: &str = "an automation follows no symlink";

/// Why a job has not completed.
pub(super) enum Stop {
    /// The cause may pass, and the job is retried.
    Passing(String),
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
            NotFound | Exists | QuotaExceeded(_) | Unavailable(_) | SessionOver(_) | UploadFailed(_) => {
                Stop::Passing(error.to_string())
            }
            Storage(BeingWritten) => Stop::BeingWritten("the file is being written".into()),
            Storage(NoSpace | Stale | Io(_) | StorageRefused(_) | Stopped(_) | Fenced | Made(_) | Taken { .. }) => {
                Stop::Passing(error.to_string())
            }
            _ => Stop::failed(error.to_string()),
        }
    }
}

pub(super) struct Delivery<'a> {
    pub run: &'a Run,
    pub automation: &'a Automation,
    pub event: &'a Event,
    pub session: &'a Session,
    pub numbered: &'a NumberedNames,
    /// The job's row, if it has one.
    pub file: Option<Arc<PendingFile>>,
    /// Whether an earlier attempt may have had an effect.
    pub is_retry: bool,
    pub done: Delivered,
}

impl Delivery<'_> {
    /// Returns `None` if the outcome is recorded already, and only a kept version was left to remove.
    pub async fn run(&mut self) -> Result<Option<Outcome>, Stop> {
        let spec = &self.automation.spec;
        let source = Source::of(self).await?;
        if self.file.as_ref().is_some_and(|file| file.is_delivered) {
            source.remove_kept().await.map_err(|error| Stop::Passing(error.to_string()))?;
            return Ok(None);
        }
        if !spec.has_destination() {
            return Err(Stop::failed("the automation no longer copies or moves"));
        }

        if let Some(to) = spec.copy_to.as_ref().filter(|_| self.done.copy.is_none()) {
            self.copy_to(&source, to).await.map_err(|stop| stop.on_the_way(to))?;
        }
        let Some(to) = &spec.move_to else { return Ok(Some(Outcome::Copied)) };
        self.move_to(&source, to).await.map_err(|stop| stop.on_the_way(to))?;
        Ok(Some(Outcome::Moved))
    }

    /// Removes the copy that was kept for an upload which has failed. If that fails, it shows under its side name.
    pub async fn remove_unused_copy(&self) {
        if let Ok(source) = Source::of(self).await
            && source.has_unused_copy
        {
            let _ = source.remove_kept().await;
        }
    }

    async fn target(&self, source: &Source, to: &Destination) -> Result<Target, Stop> {
        let target = Target::of(self, source, to).await?;
        self.authorize(source, &target).await?;
        Ok(target)
    }

    async fn copy_to(&mut self, source: &Source, to: &Destination) -> Result<(), Stop> {
        let target = self.target(source, to).await?;
        let (name, file) = target.copy_of(self, source).await?;
        self.done.copy = Some(target.shown(&name));
        target.report_copy(&name, &file).await?;
        if self.automation.spec.move_to.is_some() { self.log_progress().await } else { Ok(()) }
    }

    async fn move_to(&mut self, source: &Source, to: &Destination) -> Result<(), Stop> {
        let target = self.target(source, to).await?;
        let renames = target.is_in_view() && target.mount.at == source.mount.at && !source.mount.root.has_objects();

        if self.done.moved.is_none() {
            source.check_removable().await?;
            if renames {
                let (from, name) = target.rename_from(self, source).await?;
                self.done.moved = Some(target.shown(&name));
                return Ok(source.mount.report_rename_to(&from, &target.mount, &name).await?);
            }

            if let Ok(found) = source.find().await {
                source.mount.call_pre_hook(FileVerb::Delete, &found.name, &[], OpenFlags::default()).await?;
            }
            let (name, file) = target.copy_of(self, source).await?;
            self.done.moved = Some(target.shown(&name));
            self.done.source_mtime = file.mtime;
            self.log_progress().await?;
        }

        let Some(removed) = source.remove(self.done.source_mtime).await? else {
            self.await_rename().await;
            return Ok(());
        };
        let moved = self.done.moved.as_deref().unwrap_or_default();
        if target.is_in_view() {
            let (mount, name) = self.session.resolve(moved).await?;
            return Ok(source.mount.report_rename_to(&removed.name, &mount, &name).await?);
        }
        Ok(source.mount.report_move(&removed.name, removed.file.size, moved).await?)
    }

    /// Waits for the event of a rename that may have taken the source away. Its job then only removes the source.
    async fn await_rename(&self) {
        let is_superseded = self.session.await_state(|_| !self.run.is_pending(self.event.number));
        let _ = timeout(SECOND_LOOK, is_superseded).await;
    }

    async fn log_progress(&self) -> Result<(), Stop> {
        let (subject, value) = (self.event.number.to_string(), Some(MarkValue::Delivered(self.done.clone())));
        let is_logged = self.run.step(QueueStep::Mark { subject, value, report: None }).await;
        if is_logged { Ok(()) } else { Err(Stop::Passing("another node runs the automation".into())) }
    }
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
