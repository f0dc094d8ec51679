//! Reports a session's file operations to the node's log, the history and the operator's hook (protocol section 12).

use flotilla_model::command::FilesCommand;
use flotilla_model::{Command, FileEvent, FileStatus, FileVerb};

use super::Session;
use crate::actions::{self, HookCall};
use crate::files::{FileError, OpenFlags};
use crate::mount::Line;
use crate::path::VPath;

/// The kind of channel that a request came through. One connection can carry all three.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RequestSource {
    Sftp,
    Scp,
    /// An SSH command that reads files without sending their content to the client.
    Command,
}

tokio::task_local!(static VIA: RequestSource);

impl RequestSource {
    /// Wraps the future `work`, so that its file operations are reported with `self` as their source.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        VIA.scope(self, work)
    }

    pub(crate) fn current() -> RequestSource {
        VIA.try_with(|via| *via).unwrap_or(RequestSource::Sftp)
    }
}

impl Session {
    pub(crate) fn protocol(&self, via: RequestSource) -> &'static str {
        match via {
            RequestSource::Sftp => self.connection.protocol().name(),
            RequestSource::Scp => "SCP",
            RequestSource::Command => "SSH",
        }
    }

    /// Reports a file event to the operator's hook and the event history. Call it before replying to the client, so
    /// that by then the hook has run or its call is queued in the Raft log.
    pub(crate) async fn report(&self, mut event: FileEvent) -> Result<(), FileError> {
        let (config, action) = (&self.services.config, event.verb.name());
        let mut outcome = Ok(());
        match config.actions.as_ref().filter(|actions| actions.on.contains(action)) {
            None => {}
            Some(actions) if actions.sync.contains(action) || !self.log_supports_uploads() => {
                let agrees = actions
                    .call(HookCall { action, event: &event, id: None, flags: OpenFlags::default(), staged: None })
                    .await;
                let can_refuse = (event.verb, event.status) == (FileVerb::Upload, FileStatus::Ok);
                if !agrees && can_refuse && actions.sync.contains(action) {
                    (event.status, outcome) = (FileStatus::Failed, Err(FileError::RefusedByHook));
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
        if self.services.config.file_events && self.log_supports_uploads() {
            self.services.journal.add(event);
        }
    }

    pub async fn report_ssh_command(&self, command: &str, path: Option<&VPath>, is_ok: bool) {
        let home = self.home();
        let Ok(_work) = home.begin().await else { return };
        let status = if is_ok { FileStatus::Ok } else { FileStatus::Failed };
        if is_ok {
            home.log_command(
                "SSHCommand",
                RequestSource::Command,
                Line { path, ssh_command: Some(command), ..Line::default() },
            );
        }
        let event = home.event(FileVerb::SshCommand, RequestSource::Command, path);
        // The error is ignored, because a session that is over sends nothing more.
        let _ = self.report(FileEvent { command: command.to_owned(), status, ..event }).await;
    }

    /// Returns the `sender` field for a file operation's log line. The field names the operation, as in SFTPGo's logs.
    pub(crate) fn sender(&self, verb: FileVerb) -> String {
        let prefix = self.services.config.sender_prefix;
        if verb == FileVerb::Delete { format!("{prefix}Remove") } else { format!("{prefix}{verb:?}") }
    }
}
