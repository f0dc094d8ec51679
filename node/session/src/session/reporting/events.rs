//! Builds the events of file operations on a mount, and calls the hooks that may refuse them.

use std::time::{SystemTime, UNIX_EPOCH};

use flotilla_model::event::Detail;
use flotilla_model::{FileEvent, FileStatus, FileVerb, Permission};
use flotilla_vfs::{FileKind, InodeName};

use super::command_log::Line;
use crate::events::actions::HookCall;
use crate::files::path::VPath;
use crate::files::{FileError, OpenFlags};
use crate::rules::rights;
use crate::session::mount::Mount;
use crate::session::{RequestSource, Work};

impl Mount {
    pub(crate) fn event(&self, verb: FileVerb, via: RequestSource, path: Option<&VPath>) -> FileEvent {
        let (name, is_transfer) = (self.session.protocol(via), matches!(verb, FileVerb::Upload | FileVerb::Download));
        FileEvent {
            verb,
            status: FileStatus::Ok,
            session: self.session.id,
            username: self.session.username.clone(),
            role: self.user().ok().and_then(|user| user.role.clone()),
            address: self.session.connection.remote().ip().to_string(),
            protocol: self.session.connection.stored_protocol(name, is_transfer),
            home: self.session.home.location().clone(),
            mounts: Vec::from_iter(self.folder.clone()),
            path: path.map(|path| self.client_path(path).absolute()).unwrap_or_default(),
            target: Vec::new(),
            command: String::new(),
            size: 0,
            elapsed_ms: 0,
            at_ms: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64),
        }
    }

    /// Calls the hook that may refuse an operation, such as `pre-upload`. Returns the file's size if the hook was
    /// called for an existing file.
    ///
    /// For an OPEN, the flags decide which `pre-` hook is called. The later event depends on what the client has done.
    ///
    /// Skips the hook if the user has none of the permissions in `any`, because the operation is refused anyway.
    /// An empty list stands for an operation that needs none.
    pub(crate) async fn call_pre_hook(
        &self,
        verb: FileVerb,
        path: &VPath,
        any: &[Permission],
        flags: OpenFlags,
    ) -> Result<Option<u64>, FileError> {
        let Some(actions) = &self.config().actions else { return Ok(None) };
        let Some(action) = actions.on.get(&format!("pre-{}", verb.name())) else { return Ok(None) };
        let (work, user) = (self.begin().await?, self.user()?);
        if !any.is_empty() && !any.iter().any(|right| rights::allows(&user, &path.parent(), *right)) {
            return Ok(None);
        }
        let size = self.stored_size(&work, path).await;
        let event = &FileEvent { size: size.unwrap_or(0), ..self.event(verb, RequestSource::current(), Some(path)) };
        let call = HookCall { flags, ..HookCall::new(action, event) };
        tokio::select! {
            agrees = actions.call(call) => agrees.then_some(size).ok_or(FileError::RefusedByHook),
            reason = self.session.connection.gate().closed() => Err(FileError::SessionOver(reason.to_string())),
        }
    }

    /// Returns the client's path of the file that `path` leads to through symlinks, for the `target` of its event. It
    /// is empty if `path` has no symlink.
    pub(crate) async fn link_target(&self, work: &Work, path: &VPath) -> Vec<u8> {
        if self.root.has_objects() {
            return Vec::new();
        }

        let real = self.real_path(work, path).await.ok();
        self.target_unless_same(path, real.as_ref().map(VPath::as_bytes))
    }

    /// Like [`Self::link_target`], for a path that is known to lead to `real`.
    pub(crate) fn target_unless_same(&self, path: &VPath, real: Option<&[u8]>) -> Vec<u8> {
        match real {
            Some(real) if real != path.as_bytes() => self.client_path(&VPath::from_storage(real.to_vec())).absolute(),
            _ => Vec::new(),
        }
    }

    /// Reports that a stored file was given another size. `target` is from [`Self::link_target`].
    pub(crate) async fn report_truncation(&self, path: &VPath, target: Vec<u8>, size: u64) -> Result<(), FileError> {
        let event = FileEvent { size, target, ..self.event(FileVerb::Truncate, RequestSource::current(), Some(path)) };
        self.session.report(event, Vec::new()).await
    }

    pub(crate) async fn report_removal(&self, path: &VPath, size: u64) -> Result<(), FileError> {
        self.report_delete(path, size, Vec::new()).await
    }

    /// Reports a file that an automation has moved out of the user's view. Its event is a `delete` with the target.
    pub(crate) async fn report_move(&self, path: &VPath, size: u64, target: &[u8]) -> Result<(), FileError> {
        // A tenant reads its users' events, and must not learn the operators' folders.
        let has_role = self.session.user_record().is_ok_and(|user| user.role.is_some());
        self.report_delete(path, size, Vec::from_iter((!has_role).then(|| Detail::MovedTo(target.to_vec())))).await
    }

    async fn report_delete(&self, path: &VPath, size: u64, details: Vec<Detail>) -> Result<(), FileError> {
        let via = RequestSource::current();
        self.log_command(&self.session.sender(FileVerb::Delete), via, Line { path: Some(path), ..Line::default() });

        let event = FileEvent { size, ..self.event(FileVerb::Delete, via, Some(path)) };
        self.session.report(event, details).await
    }

    /// Removes an upload that the hook has refused, regardless of the user's permissions. Does nothing if another file
    /// has taken its name.
    pub(crate) async fn remove_refused_upload(&self, path: &VPath, file: InodeName) -> Result<(), FileError> {
        // This must also run if the client left before the hook's verdict.
        let work = self.session.begin_cleanup().await?;
        let (change, path) = (self.begin_change(&work).await?, self.real_path(&work, path).await?);
        if self.root.stat(path.as_bytes(), false, &work.guard).await?.inode != file {
            return Ok(());
        }
        let (measuring, durability) = (change.account.begin_capture(), self.config().durability);
        let removed = change.root().remove(path.as_bytes(), self.session.epoch(), durability, &work.guard).await;
        self.credit_taken(change.account, measuring, removed.map(Some)).await
    }

    /// Logs and reports a command that created, renamed or removed a name.
    pub(crate) async fn report_command(
        &self,
        verb: FileVerb,
        path: &VPath,
        target: Option<&VPath>,
    ) -> Result<(), FileError> {
        self.report_names(verb, path, target.map(|target| (self, target))).await
    }

    /// Logs and reports a rename into the mount `other`.
    pub(crate) async fn report_rename_to(&self, path: &VPath, other: &Mount, target: &VPath) -> Result<(), FileError> {
        self.report_names(FileVerb::Rename, path, Some((other, target))).await
    }

    async fn report_names(
        &self,
        verb: FileVerb,
        path: &VPath,
        target: Option<(&Mount, &VPath)>,
    ) -> Result<(), FileError> {
        let mut event = self.event(verb, RequestSource::current(), Some(path));
        if let Some((mount, target)) = target {
            event.target = mount.client_path(target).absolute();
            event.mounts.extend(mount.folder.clone().filter(|_| mount.at != self.at));
        }
        self.log_command(
            &self.session.sender(verb),
            RequestSource::current(),
            Line { path: Some(path), target, ..Line::default() },
        );

        let Some((mount, target)) = target.filter(|_| verb == FileVerb::Rename) else {
            self.session.report(event, Vec::new()).await?;
            return if verb == FileVerb::Rmdir { Box::pin(self.end_links_at(path)).await } else { Ok(()) };
        };
        let entry = mount.renamed_entry(target).await;
        let version = entry.as_ref().and_then(|entry| mount.version_of(entry, false));
        let folder_rename = entry.filter(|entry| entry.kind == FileKind::Directory).map(|_| event.clone());

        self.session.report(event, Vec::from_iter(version)).await?;
        if (&mount.at, target) != (&self.at, path) {
            Box::pin(self.end_links_at(path)).await?;
        }
        match folder_rename {
            Some(rename) => Box::pin(mount.report_files_in(&rename, target)).await,
            None => Ok(()),
        }
    }
}
