//! Copies and moves the one version of a file that has arrived (protocol rules 23.4 and 23.5).
//!
//! Any step may be the last before a crash. So a source is removed only after its copy is stored and logged.

mod rights;
mod source;
mod target;

use flotilla_model::command::QueueStep;
use flotilla_model::{Automation, Delivered, Destination, Event, FileVerb, MarkValue, Outcome};
use flotilla_vfs::{GuardRef, VfsError};

use self::source::Source;
use self::target::Target;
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
            Storage(
                BeingWritten
                | NoSpace
                | Stale
                | Io(_)
                | StorageRefused(_)
                | Stopped(_)
                | Fenced
                | Made(_)
                | Taken { .. },
            ) => Stop::Passing(error.to_string()),
            _ => Stop::failed(error.to_string()),
        }
    }
}

pub(super) struct Delivery<'a> {
    pub run: &'a Run,
    pub automation: &'a Automation,
    pub event: &'a Event,
    pub session: &'a Session,
    /// Whether an earlier attempt may have had an effect.
    pub is_retry: bool,
    pub done: Delivered,
}

impl Delivery<'_> {
    pub async fn run(&mut self) -> Result<Outcome, Stop> {
        let (spec, source) = (&self.automation.spec, Source::of(self).await?);
        if spec.destinations().next().is_none() {
            return Err(Stop::failed("the automation no longer copies or moves"));
        }
        if let Some(to) = spec.copy_to.as_ref().filter(|_| self.done.copy.is_none()) {
            self.copy_to(&source, to).await.map_err(|stop| stop.on_the_way(to))?;
        }
        match &spec.move_to {
            Some(to) => self.move_to(&source, to).await.map(|()| Outcome::Moved).map_err(|stop| stop.on_the_way(to)),
            None => Ok(Outcome::Copied),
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
            if !renames && source.find().await.is_ok() {
                source.mount.call_pre_hook(FileVerb::Delete, &source.path, &[], OpenFlags::default()).await?;
            }
        }
        if renames && self.done.moved.is_none() {
            let name = target.rename_from(self, source).await?;
            self.done.moved = Some(target.shown(&name));
            return Ok(source.mount.report_rename_to(&source.path, &target.mount, &name).await?);
        }
        if self.done.moved.is_none() {
            let (name, file) = target.copy_of(self, source).await?;
            (self.done.moved, self.done.source_mtime) = (Some(target.shown(&name)), file.mtime);
            self.log_progress().await?;
        }
        let Some(size) = source.remove(self.done.source_mtime).await? else { return Ok(()) };
        let reported = match self.done.moved.as_deref().filter(|_| target.is_in_view()) {
            Some(moved) => {
                let (mount, name) = self.session.resolve(moved).await?;
                source.mount.report_rename_to(&source.path, &mount, &name).await
            }
            None => source.mount.report_removal(&source.path, size).await,
        };
        Ok(reported?)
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
