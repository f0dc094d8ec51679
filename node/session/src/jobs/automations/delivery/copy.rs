//! Copies a job's file to the target's storage.
//!
//! On a file system the copy gets a hidden name. An object store cannot rename, so there the upload publishes the file,
//! right after its log entry.

use flotilla_model::{FileVerb, HiddenFile, Publication, hidden_copy_name};
use flotilla_vfs::{File, VfsError, Writers};

use super::source::{Found, Source};
use super::target::{Target, open};
use super::{Delivery, Leg, NO_LINKS, Stop, log_news, logged};
use crate::rules::patterns::path_below;
use crate::rules::rights::RightsGuard;
use crate::session::mount::Change;
use crate::session::upload::Upload;
use crate::session::upload::stage::{NEW_FILE_MODE, stage_copy};
use crate::{FileError, FileStat, OpenFlags, VPath};

impl Delivery<'_> {
    /// Stores a copy. It has its name already, unless the result names a hidden copy.
    pub(super) async fn copy(
        &mut self,
        leg: Leg,
        source: &Source,
        target: &Target,
        reserved: &[Vec<u8>],
    ) -> Result<Publication, Stop> {
        let hides = !target.mount.root.has_objects();
        if !hides && !reserved.is_empty() {
            return Err(Stop::Passing("earlier files wait for their names".into()));
        }

        if hides && reserved.is_empty() {
            target.discard_leftovers().await;
        }

        let mut found = source.find().await?;
        found.file =
            source.mount.await_writers(&source.mount.begin().await?, (&found.at, &found.file), Writers::All).await?;
        if leg == Leg::Move {
            self.done.source_mtime = found.file.mtime;
        }

        let name = target.free_name(Some((source, &found)), reserved).await?.ok_or_else(|| target.taken())?;
        let flags = OpenFlags { write: true, create: true, exclusive: true, ..OpenFlags::default() };
        target.mount.call_pre_hook(FileVerb::Upload, &name, &[], flags).await?;
        target.make_folders(self).await?;

        let mount = &target.mount;
        let opened = open(&source.mount, &found.at, &found.file).await?;
        let work = mount.begin().await?;
        let change = mount.begin_change(&work).await?;
        let rights = RightsGuard::new(&work.guard, mount.user()?, &[]);

        // The source has its sender's mode. With a mode such as 600, the target's readers could not open the copy.
        let like_new = FileStat { mode: NEW_FILE_MODE, ..found.file };
        let upload = stage_copy(mount, &change, &rights, &name, &like_new, false).await?;

        let draft = Draft { target, change: &change, upload: &upload };
        let mut publication = target.publication(leg, &name, upload.staged().inode(), None);
        let hidden_name = hides.then(|| self.new_copy_name());
        let stored = async {
            draft.fill(&name, source, &found, &*opened).await?;
            match &hidden_name {
                Some(copy) => publication.hidden = Some(draft.hide(copy).await?),
                None => self.publish_draft(&draft, &publication).await?,
            }
            Ok::<_, FileError>(())
        };
        let stored = upload.end_on_error(mount, stored.await).await;
        upload.remove_handle(mount).await;

        match (&stored, &hidden_name) {
            (Err(_), Some(copy)) if upload.staged().is_published() => target.discard(copy).await,
            (Ok(()), None) => target.remember_number(self, &name),
            _ => {}
        }
        stored?;
        Ok(publication)
    }

    fn new_copy_name(&self) -> String {
        let nonce = flotilla_cluster::new_request_id().0 as u64;
        hidden_copy_name(&self.run.id, self.event.number, self.run.lease.epoch(), nonce)
    }

    /// Publishes an upload at its final name. If that is refused for certain, the log forgets it again.
    async fn publish_draft(&mut self, draft: &Draft<'_>, publication: &Publication) -> Result<(), FileError> {
        self.set_publication(publication);
        log_news(std::slice::from_mut(self)).await?;
        self.check_logged()?;

        let Err(failure) = draft.upload.close(&draft.target.mount, draft.change).await else { return Ok(()) };
        let is_unanswered = matches!(failure, FileError::Storage(VfsError::Io(_)) | FileError::SessionOver(_));
        if !is_unanswered && !draft.upload.staged().is_published() {
            self.forget_publication().await;
        }
        Err(failure)
    }
}

/// The upload of a copy.
struct Draft<'a> {
    target: &'a Target,
    change: &'a Change<'a>,
    upload: &'a Upload,
}

impl Draft<'_> {
    async fn fill(&self, name: &VPath, source: &Source, found: &Found, opened: &dyn File) -> Result<(), FileError> {
        let mount = &self.target.mount;
        if path_below(name.as_bytes(), &self.upload.target().1, mount.folds_case()) != Some(&[]) {
            return Err(VfsError::Invalid(NO_LINKS).into());
        }
        self.upload.copy_with_times(mount, self.change, opened, &found.file).await?;

        let now = opened.stat(&self.change.guard).await.map_err(|error| source.mount.failure(error))?;
        if (now.size, now.mtime) != (source.version.size, found.file.mtime) {
            return Err(VfsError::BeingWritten.into());
        }
        Ok(())
    }

    /// Stores the upload as the hidden copy `name`.
    async fn hide(&self, name: &str) -> Result<HiddenFile, FileError> {
        let mount = &self.target.mount;
        let guard = &self.change.guard;
        let staged = self.upload.staged().writable(self.change);

        staged.hide_as(name, guard).await.map_err(|error| mount.failure(error))?;
        self.upload.close(mount, self.change).await?;

        // On NFS this removes a second link, which changes the file's `ctime`.
        staged.close_published().await;
        let found = self.change.root().hidden_copy(name, guard).await.map_err(|error| mount.failure(error))?;
        let file = found.file.ok_or(FileError::NotFound)?;
        Ok(HiddenFile { copy: Some(name.to_owned()), folder: logged(found.folder), ctime: file.ctime })
    }
}
