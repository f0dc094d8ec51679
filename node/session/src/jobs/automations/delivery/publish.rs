//! Makes one job's file ready under a hidden name, and gives it its name once that is logged.

use flotilla_model::{Destination, FileVerb, HiddenFile, Publication};

use super::earlier::Fate;
use super::source::{Found, Source};
use super::target::Target;
use super::{Delivery, Leg, Stop, logged, no_links};
use crate::jobs::automations::order::Cause;
use crate::{FileError, OpenFlags, VPath};

/// A file that waits under its hidden name.
pub(super) struct Prepared {
    source: Source,
    target: Target,
    pub publication: Publication,
    waiting: Waiting,
    /// Whether a rename may have had an effect, or a frozen runner may still make one.
    may_be_published: bool,
}

enum Waiting {
    Copy(String),
    Source(Found),
}

impl Delivery<'_> {
    /// Brings the file as far as it can come without its log entry. `reserved` are the names of the batch's earlier files.
    pub(super) async fn prepare(&mut self, leg: Leg, to: &Destination, reserved: &[Vec<u8>]) -> Result<(), Stop> {
        let is_moving = self.publication.as_ref().is_some_and(|publication| publication.is_move);
        let is_past_copy = self.done.copy.is_some() || is_moving && self.automation.spec.move_to.is_some();
        if leg == Leg::Copy && is_past_copy {
            return Ok(());
        }

        self.read_row()?;
        let source = Source::of(self).await?;
        let target = Target::of(self, &source, to).await?;
        self.authorize(&source, &target).await?;

        if leg == Leg::Move && self.done.moved.is_some() {
            self.to_remove = Some(source);
            return Ok(());
        }
        if is_moving != (leg == Leg::Move) {
            self.publication = None;
        }

        let Some(publication) = self.publication.clone() else {
            return self.prepare_anew(leg, source, target, reserved).await;
        };
        match (self.fate_of(&publication, &source, &target).await?, publication.hidden_copy()) {
            (Fate::Published, _) => self.adopt(source, &target, &publication).await,
            (Fate::Waiting, None) => self.prepare_anew(leg, source, target, reserved).await,
            (Fate::Waiting, Some(copy)) => {
                let name = target.free_name(None, reserved).await?.ok_or_else(|| target.taken())?;
                let renamed =
                    Publication { path: name.as_bytes().into(), shown: target.shown(&name), ..publication.clone() };
                self.wait(source, target, renamed, Waiting::Copy(copy.to_owned()));
                Ok(())
            }
        }
    }

    /// Reads the row again, because a client may have written to the name while the batch's earlier jobs ran.
    fn read_row(&mut self) -> Result<(), Stop> {
        let state = self.run.state();
        let job = self.event.number;
        if state.heir_of(&self.run.id, job) != Some(job) {
            return Err(Stop::Passing("the job has ended meanwhile".into()));
        }

        self.file = state.pending_file(&self.run.id, job).cloned();
        match self.run.obstacle(&state, job) {
            Some(delay) if delay.cause == Cause::BeingWritten => Err(Stop::BeingWritten(delay.reason)),
            Some(delay) => Err(Stop::Passing(delay.reason)),
            None => Ok(()),
        }
    }

    async fn prepare_anew(
        &mut self,
        leg: Leg,
        source: Source,
        target: Target,
        reserved: &[Vec<u8>],
    ) -> Result<(), Stop> {
        let is_one_mount = target.is_in_view() && target.mount.at == source.mount.at;
        if leg == Leg::Move && is_one_mount && !source.mount.root.has_objects() {
            return self.prepare_rename(source, target, reserved).await;
        }

        if leg == Leg::Move {
            source.check_removable().await?;
            if let Ok(found) = source.find().await {
                source.mount.call_pre_hook(FileVerb::Delete, &found.name, &[], OpenFlags::default()).await?;
            }
        }

        let publication = self.copy(leg, &source, &target, reserved).await?;
        match publication.hidden_copy().map(str::to_owned) {
            Some(copy) => self.wait(source, target, publication, Waiting::Copy(copy)),
            None => {
                self.note_published(source, &target, &publication).await?;
                super::log_news(std::slice::from_mut(self)).await?;
            }
        }
        Ok(())
    }

    /// Takes the source to its side name, so that no client can take it away after it is logged.
    async fn prepare_rename(&mut self, source: Source, target: Target, reserved: &[Vec<u8>]) -> Result<(), Stop> {
        let found = source.find().await?;
        let name = target.free_name(Some((&source, &found)), reserved).await?.ok_or_else(|| target.taken())?;
        target.make_folders(self).await?;

        let folder = logged(source.folder().await?);
        let aside = source.set_aside(&found).await?;
        let hidden = HiddenFile { copy: None, folder, ctime: aside.file.ctime };

        let publication = target.publication(Leg::Move, &name, aside.file.inode, Some(hidden));
        self.wait(source, target, publication, Waiting::Source(aside));
        Ok(())
    }

    fn wait(&mut self, source: Source, target: Target, publication: Publication, waiting: Waiting) {
        let may_be_published = self.publication.is_some();
        target.remember_number(self, &name_in(&publication));

        self.set_publication(&publication);
        self.prepared = Some(Prepared { source, target, publication, waiting, may_be_published });
    }

    /// Gives the prepared file its name.
    pub(super) async fn publish(&mut self) -> Result<(), Stop> {
        let Some(prepared) = &self.prepared else { return Ok(()) };
        self.check_logged()?;

        // A consumer may have removed the folder since.
        prepared.target.make_folders(self).await?;
        let Some(mut prepared) = self.prepared.take() else { return Ok(()) };

        if let Err(failure) = prepared.rename().await {
            prepared.may_be_published |=
                !matches!(failure, FileError::NotFound | FileError::Exists | FileError::Denied);
            self.give_back(&prepared).await;
            return Err(prepared.source.explain(failure).await);
        }

        let Prepared { mut source, target, publication, waiting, .. } = prepared;
        let work = target.mount.begin().await?;
        target.mount.resumes().end_notes_at(&work, &name_in(&publication)).await?;
        target.mount.before_answer(&work).await?;
        drop(work);

        // The event of a kept version has its side name, because a newer file has the name.
        if let Waiting::Source(found) = waiting {
            source.path = found.name;
        }
        self.note_published(source, &target, &publication).await
    }

    /// Goes on with a file that an earlier attempt has published. That attempt may have ended before its sync.
    async fn adopt(&mut self, source: Source, target: &Target, publication: &Publication) -> Result<(), Stop> {
        let name = name_in(publication);
        match target.sync_name(&name).await {
            Ok(()) | Err(FileError::NotFound) => {}
            Err(failure) => return Err(failure.into()),
        }

        target.remember_number(self, &name);
        self.note_published(source, target, publication).await
    }

    async fn note_published(&mut self, source: Source, target: &Target, publication: &Publication) -> Result<(), Stop> {
        let name = name_in(publication);
        let shown = Some(publication.shown.clone());

        // A rename stays logged as it is. A job that took it for done would remove the file if a client brought it back.
        if publication.is_rename() {
            self.done.moved = shown;
            return Ok(source.mount.report_rename_to(&source.path, &target.mount, &name).await?);
        }

        self.publication = None;
        self.has_news = true;
        if publication.is_move {
            self.done.moved = shown;
            self.to_remove = Some(source);
            return Ok(());
        }

        self.done.copy = shown;
        Ok(target.report_copy(&name, source.version.size).await?)
    }

    /// Undoes the preparation of a file that this attempt will not publish.
    pub(super) async fn withdraw(&mut self) {
        if let Some(prepared) = self.prepared.take() {
            self.give_back(&prepared).await;
        }
    }

    /// The log must forget a file before it leaves its hidden name, or a retry would take it for published.
    async fn give_back(&mut self, prepared: &Prepared) {
        match &prepared.waiting {
            Waiting::Copy(_) if prepared.may_be_published => {}
            Waiting::Copy(copy) => {
                if self.forget_publication().await && !self.run.state().has_logged_copy(&self.run.id, copy) {
                    prepared.target.discard(copy).await;
                }
            }
            Waiting::Source(_) => {
                let found = prepared.source.find().await;
                if found.is_ok() || !prepared.may_be_published {
                    self.forget_publication().await;
                }
                if let Ok(found) = found {
                    prepared.source.put_back(&found).await;
                }
            }
        }
    }

    /// Returns whether the log has taken the step.
    pub(super) async fn forget_publication(&mut self) -> bool {
        self.publication.take().is_none() || self.run.steps(vec![self.progress()]).await
    }
}

impl Prepared {
    async fn rename(&self) -> Result<(), FileError> {
        let mount = &self.target.mount;
        let name = name_in(&self.publication);
        let work = mount.begin().await?;
        let change = mount.begin_change(&work).await?;

        match &self.waiting {
            Waiting::Copy(copy) => {
                let guard = no_links(mount, &work, &[&name]);
                let renamed = change.root().publish_hidden_copy(copy, name.as_bytes(), mount.session.epoch(), &guard);
                renamed.await.map_err(|error| mount.failure(error))
            }
            Waiting::Source(found) => {
                let guard = no_links(mount, &work, &[&self.source.path, &name]);
                self.source.claim(&change, found).await?.rename_to(&name, guard).await
            }
        }
    }
}

fn name_in(publication: &Publication) -> VPath {
    VPath::from_storage(publication.path.clone())
}
