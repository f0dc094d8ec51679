//! Finds a job's unfinished uploads by parent inode and name (protocol rule 8.2).

use std::sync::Arc;

use flotilla_model::Permission;
use flotilla_vfs::FileKind;

use super::Upload;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::rights;
use crate::session::Work;
use crate::session::mount::Mount;

impl Mount {
    pub(crate) fn add_upload(&self, upload: Arc<Upload>) -> Arc<Upload> {
        self.upload.unpublished.lock().push((self.channel, Arc::clone(&upload)));
        upload
    }

    /// Forgets an upload that was published or discarded.
    pub(crate) fn remove_upload(&self, upload: &Upload) {
        let mut uploads = self.upload.unpublished.lock();
        uploads.retain(|(_, known)| !std::ptr::eq(Arc::as_ptr(known), upload));
    }

    pub(crate) fn all_uploads(&self) -> Vec<Arc<Upload>> {
        self.upload.unpublished.lock().iter().map(|(_, upload)| Arc::clone(upload)).collect()
    }

    pub(crate) fn has_begun(&self, upload: &Arc<Upload>) -> bool {
        let all = self.upload.unpublished.lock();
        all.iter().any(|(channel, known)| *channel == self.channel && Arc::ptr_eq(known, upload))
    }

    /// Returns the uploads that the request sees, newest first. An append to a stored file is its channel's alone,
    /// because another channel's request would store half of its record.
    fn jobs_uploads(&self) -> Vec<Arc<Upload>> {
        let mut seen = Vec::new();
        for (channel, upload) in self.upload.unpublished.lock().iter().rev() {
            if *channel == self.channel || (channel.shares_job_with(self.channel) && !upload.is_pending_append()) {
                seen.push(Arc::clone(upload));
            }
        }
        seen
    }

    /// Returns whether an unpublished upload is meant for exactly this path. Unlike [`Self::find_upload`], it sees
    /// uploads by HTTP too. Otherwise a job would stop waiting while another request still writes its file.
    pub(crate) fn has_upload_to(&self, path: &VPath) -> bool {
        self.all_uploads().iter().any(|upload| upload.target().1 == path.as_bytes())
    }

    /// Returns the job's unpublished upload at `path`, following symlinks. HTTP requests see none, because they
    /// only share their session.
    pub(crate) async fn find_upload(&self, work: &Work, path: &VPath) -> Result<Option<Arc<Upload>>, FileError> {
        self.settle_drafts(work, self.drafts_at(work, path, true).await?).await
    }

    /// Like [`Self::find_upload`], but does not follow a final symlink.
    pub(crate) async fn find_upload_at(&self, work: &Work, path: &VPath) -> Result<Option<Arc<Upload>>, FileError> {
        self.settle_drafts(work, self.drafts_at(work, path, false).await?).await
    }

    /// Returns the newest draft that is a file of its own. An overlay or an append before it becomes an edit, so that
    /// the request meets one file.
    async fn settle_drafts(&self, work: &Work, drafts: Vec<Arc<Upload>>) -> Result<Option<Arc<Upload>>, FileError> {
        for upload in drafts {
            if !upload.is_over_stored_file() && !upload.is_pending_append() {
                return Ok(Some(upload));
            }
            upload.end_on_error(self, Box::pin(upload.become_edit(self, work)).await).await?;
        }
        Ok(None)
    }

    /// Returns the job's drafts at `path`, newest first, and changes none.
    pub(crate) async fn drafts_at(
        &self,
        work: &Work,
        path: &VPath,
        follow: bool,
    ) -> Result<Vec<Arc<Upload>>, FileError> {
        if path.is_root() || !self.sees_uploads() {
            return Ok(Vec::new());
        }
        let drafts = self.drafts_named(work, path).await?;
        if !drafts.is_empty() || !follow || self.root.has_objects() {
            return Ok(drafts);
        }

        match self.root.stat(path.as_bytes(), false, &work.guard).await {
            Ok(found) if found.kind == FileKind::Symlink => {}
            _ => return Ok(drafts),
        }
        match self.root.real_path(path.as_bytes(), &work.guard).await {
            Ok(real) if !real.is_empty() => self.drafts_named(work, &VPath::from_storage(real)).await,
            _ => Ok(drafts),
        }
    }

    fn sees_uploads(&self) -> bool {
        !self.session.is_http()
            && self.upload.unpublished.lock().iter().any(|(channel, _)| channel.shares_job_with(self.channel))
    }

    /// Returns whether the folder at `path` holds one of the job's unpublished uploads.
    pub(crate) async fn has_upload_in(&self, work: &Work, path: &VPath) -> Result<bool, FileError> {
        if !self.sees_uploads() {
            return Ok(false);
        }

        match self.root.folder_name(path.as_bytes(), &work.guard).await {
            Ok(folder) => Ok(self.jobs_uploads().iter().any(|upload| upload.target().0 == folder)),
            Err(_) => self.session.check().map(|()| false),
        }
    }

    async fn drafts_named(&self, work: &Work, path: &VPath) -> Result<Vec<Arc<Upload>>, FileError> {
        let parent = match self.root.folder_name(path.parent().as_bytes(), &work.guard).await {
            Ok(parent) => parent,
            Err(flotilla_vfs::VfsError::Stopped(stopped)) => return Err(self.failure(stopped.into())),
            Err(_) => return Ok(Vec::new()),
        };

        let mut drafts = self.jobs_uploads();
        drafts.retain(|upload| {
            let (folder, name) = upload.target();
            folder == parent && VPath::from_storage(name).name() == path.name()
        });
        Ok(drafts)
    }

    /// Authorizes access through `path` to one of the session's unfinished uploads. The user must have the `needed`
    /// permissions in the parent folder, both before and after symlinks are resolved.
    ///
    /// Returns the resolved folder, or `None` if the user's permissions are the same everywhere.
    pub(crate) async fn authorize_own(
        &self,
        work: &Work,
        path: &VPath,
        upload: &Upload,
        needed: &[Permission],
    ) -> Result<Option<VPath>, FileError> {
        self.authorize(work, &path.parent(), needed)?;
        let user = self.user()?;
        if !rights::differ_by_folder(&user) {
            return Ok(None);
        }
        let (holding, _) = upload.target();
        // Like `find_upload`, try the name itself first, and then the target of a symlink at the name.
        for at_the_name in [true, false] {
            let folder = if at_the_name {
                self.real_path(work, &path.parent()).await?
            } else {
                self.real_path(work, path).await?.parent()
            };
            rights::require(&user, &folder, needed)?;
            let found = self.root.folder_name(folder.as_bytes(), &work.guard).await;
            if found.map_err(|error| self.failure(error))? == holding {
                return Ok(Some(folder));
            }
        }
        // The path no longer leads to the upload.
        Err(FileError::NotFound)
    }
}
