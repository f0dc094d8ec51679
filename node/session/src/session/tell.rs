//! Reports a session's file operations to the node's log, the history and the operator's hook (protocol section 12).

use std::time::{SystemTime, UNIX_EPOCH};

use flotilla_model::command::FilesCommand;
use flotilla_model::{Command, FileEvent, FileStatus, FileVerb, Permission};
use flotilla_vfs::InodeName;

use super::Session;
use super::command_log::Line;
use crate::actions::{self, Call};
use crate::files::{Failure, OpenFlags};
use crate::path::VPath;
use crate::rights;

/// The kind of channel that a request came through. One connection can carry all three.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Via {
    Sftp,
    Scp,
    /// A command that reads files without sending them.
    Command,
}

tokio::task_local!(static VIA: Via);

impl Via {
    /// Attributes all requests that `work` makes to this kind of channel.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        VIA.scope(self, work)
    }

    pub(crate) fn current() -> Via {
        VIA.try_with(|via| *via).unwrap_or(Via::Sftp)
    }
}

impl Session {
    pub(super) fn protocol(&self, via: Via) -> &'static str {
        match via {
            Via::Sftp => self.connection.protocol().name(),
            Via::Scp => "SCP",
            Via::Command => "SSH",
        }
    }

    pub(crate) fn event(&self, verb: FileVerb, via: Via, path: Option<&VPath>) -> FileEvent {
        FileEvent {
            verb,
            status: FileStatus::Ok,
            session: self.id,
            username: self.username.clone(),
            role: self.user().ok().and_then(|user| user.role.clone()),
            address: self.connection.remote().ip().to_string(),
            protocol: self.protocol(via).to_owned(),
            home: self.home.clone(),
            path: path.map(VPath::absolute).unwrap_or_default(),
            target: Vec::new(),
            command: String::new(),
            size: 0,
            elapsed_ms: 0,
            at_ms: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64),
        }
    }

    /// Calls the verb's `pre-` hook. Returns the file's size if the hook was called for an existing file.
    ///
    /// Skips the hook if the user has none of the `any` permissions, because the verb is refused anyway.
    pub(crate) async fn ask_hook(
        &self,
        verb: FileVerb,
        path: &VPath,
        any: &[Permission],
        flags: OpenFlags,
    ) -> Result<Option<u64>, Failure> {
        let Some(actions) = &self.services.config.actions else { return Ok(None) };
        let Some(action) = actions.on.get(&format!("pre-{}", verb.name())) else { return Ok(None) };
        let (work, user) = (self.begin().await?, self.user()?);
        if !any.iter().any(|right| rights::allows(&user, &path.parent(), *right)) {
            return Ok(None);
        }
        let size = self.root.stat(path.as_bytes(), true, &work.guard).await.ok().map(|found| found.size);
        let event = &FileEvent { size: size.unwrap_or(0), ..self.event(verb, Via::current(), Some(path)) };
        let call = Call { action, event, id: None, flags, staged: None };
        tokio::select! {
            agrees = actions.call(call) => agrees.then_some(size).ok_or(Failure::RefusedByHook),
            reason = self.connection.gate().closed() => Err(Failure::SessionOver(reason.to_string())),
        }
    }

    /// Reports an event to the hook and the history. Call it before the reply, so that the action has by then run or is
    /// pending in the log.
    pub(crate) async fn tell(&self, mut event: FileEvent) -> Result<(), Failure> {
        let (config, action) = (&self.services.config, event.verb.name());
        let mut outcome = Ok(());
        match config.actions.as_ref().filter(|actions| actions.on.contains(action)) {
            None => {}
            Some(actions) if actions.sync.contains(action) || !self.log_knows_uploads() => {
                let agrees = actions
                    .call(Call { action, event: &event, id: None, flags: OpenFlags::default(), staged: None })
                    .await;
                let can_refuse = (event.verb, event.status) == (FileVerb::Upload, FileStatus::Ok);
                if !agrees && can_refuse && actions.sync.contains(action) {
                    (event.status, outcome) = (FileStatus::Failed, Err(Failure::RefusedByHook));
                }
            }
            Some(_) => match self.submit(Command::Files(FilesCommand::Owe(Box::new(event.clone())))).await?.reply {
                Ok(_) => return Ok(()),
                Err(refusal) => _ = actions::record(action, &event, Err(refusal.to_string())),
            },
        }
        self.record(event);
        outcome
    }

    /// Adds an event to the history.
    pub(crate) fn record(&self, event: FileEvent) {
        if self.services.config.file_events && self.log_knows_uploads() {
            self.services.journal.add(event);
        }
    }

    /// Returns whether the hook reviews uploads before they are published, rather than afterwards.
    pub(crate) fn reviews_uploads(&self) -> bool {
        let config = &self.services.config;
        let can_show = self.root.has_objects() || self.storage.storage.capability().hard_links;
        config.reviews_uploads && can_show && (!config.in_place || self.root.has_versions())
    }

    pub(crate) async fn tell_removal(&self, path: &VPath, size: u64) -> Result<(), Failure> {
        self.log_command(&self.sender(FileVerb::Delete), Via::current(), Line { path: Some(path), ..Line::default() });
        self.tell(FileEvent { size, ..self.event(FileVerb::Delete, Via::current(), Some(path)) }).await
    }

    /// Removes an upload that the hook has refused, regardless of the user's permissions. Does nothing if another file
    /// has taken its name.
    pub(crate) async fn take_back(&self, path: &VPath, file: InodeName) -> Result<(), Failure> {
        // This must also run if the client left before the hook's verdict.
        let work = self.begin_clearing_up().await?;
        let (change, path) = (self.begin_change(&work).await?, self.real_path(&work, path).await?);
        if self.root.stat(path.as_bytes(), false, &work.guard).await?.inode != file {
            return Ok(());
        }
        let (measuring, durability) = (change.account.measuring(), self.services.config.durability);
        let removed = self.root.writable(&change).remove(path.as_bytes(), self.epoch(), durability, &work.guard).await;
        self.credit_taken(change.account, measuring, removed.map(Some)).await
    }

    /// Logs and reports a command that created, renamed or removed a name.
    pub(crate) async fn tell_command(
        &self,
        verb: FileVerb,
        path: &VPath,
        target: Option<&VPath>,
    ) -> Result<(), Failure> {
        let mut event = self.event(verb, Via::current(), Some(path));
        event.target = target.map(VPath::absolute).unwrap_or_default();
        self.log_command(&self.sender(verb), Via::current(), Line { path: Some(path), target, ..Line::default() });
        self.tell(event).await
    }

    pub async fn tell_ssh_command(&self, command: &str, path: Option<&VPath>, is_ok: bool) {
        let Ok(_work) = self.begin().await else { return };
        let status = if is_ok { FileStatus::Ok } else { FileStatus::Failed };
        if is_ok {
            self.log_command("SSHCommand", Via::Command, Line { path, ssh_command: Some(command), ..Line::default() });
        }
        let event = self.event(FileVerb::SshCommand, Via::Command, path);
        // The error is ignored, because a session that is over sends nothing more.
        let _ = self.tell(FileEvent { command: command.to_owned(), status, ..event }).await;
    }

    /// Returns SFTPGo's `sender` field for a verb's log line.
    pub(crate) fn sender(&self, verb: FileVerb) -> String {
        let prefix = self.services.config.sender_prefix;
        if verb == FileVerb::Delete { format!("{prefix}Remove") } else { format!("{prefix}{verb:?}") }
    }

    pub(crate) fn file_path(&self, path: &VPath) -> String {
        self.services.config.storage_paths.of(&self.home, path.shown().as_bytes()).display().to_string()
    }
}
