//! Reports a session's file operations to the node's log, the history and the operator's hook (protocol section 12).

use std::sync::atomic::Ordering;

use flotilla_model::command::FileReport;
use flotilla_model::event::Detail;
use flotilla_model::{FileEvent, FileStatus, FileVerb, Trigger, version_in};

use super::announcements;
use super::command_log::Line;
use crate::events::actions::{self, HookCall};
use crate::events::journal::MAX_QUEUED;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::guest;
use crate::session::{RequestSource, Session};

impl Session {
    pub(crate) fn protocol(&self, via: RequestSource) -> &'static str {
        match via {
            RequestSource::Sftp => self.connection.protocol().name(),
            RequestSource::Scp => "SCP",
            RequestSource::Retention => flotilla_model::RetentionRun::PROTOCOL,
            RequestSource::Automation => flotilla_model::AutomationSpec::PROTOCOL,
            RequestSource::Command => "SSH",
        }
    }

    /// Reports a file event to the operator's hook and the event history. Call it before replying to the client, so
    /// that by then the hook has run or its call is queued in the Raft log.
    pub(crate) async fn report(&self, mut event: FileEvent, mut details: Vec<Detail>) -> Result<(), FileError> {
        let (config, action) = (&self.services.config, event.verb.name());
        let mut outcome = Ok(());
        match config.actions.as_ref().filter(|actions| actions.on.contains(action)) {
            None => {}
            Some(actions) if actions.sync.contains(action) => {
                let call = HookCall { moved_to: actions::move_target(&details), ..HookCall::new(action, &event) };
                let agrees = actions.call(call).await;
                let can_refuse = (event.verb, event.status) == (FileVerb::Upload, FileStatus::Ok);
                if !agrees && can_refuse {
                    (event.status, outcome) = (FileStatus::Failed, Err(FileError::RefusedByHook));
                    details.push(Detail::reason(FileError::RefusedByHook));
                }
            }
            Some(_) => return self.enqueue(FileReport { event, details, owes_action: true }).await,
        }
        outcome.and(self.record(event, details).await)
    }

    /// Adds an event to the history, without calling the hook.
    pub(crate) async fn record(&self, event: FileEvent, details: Vec<Detail>) -> Result<(), FileError> {
        let report = FileReport { event, details, owes_action: false };
        let is_wanted = self.services.config.file_events || self.may_concern_automations(&report);
        if is_wanted {
            return self.enqueue(report).await;
        }
        self.log_found_files(announcements::of(&self.state(), &report)).await
    }

    /// Returns whether an automation needs the event, even if it matches none.
    fn may_concern_automations(&self, report: &FileReport) -> bool {
        let state = self.state();
        let verb = report.event.verb;

        // A truncation damages a file that may wait for its job.
        if verb == FileVerb::Truncate {
            return state.pending_file_count() > 0;
        }
        let Some(user) = state.user(&self.username) else { return false };
        let mut near = state.automations_near(user);

        // An upload under a temporary name shows whose file a later rename brings.
        // A failed one may leave a part of its file.
        if version_in(&report.details).is_some() || verb == FileVerb::Upload {
            return near.next().is_some();
        }

        // A part of a download shows that a later one resumes it.
        if is_counted(report) {
            return true;
        }

        // A deadline asks whether a file was taken back before anybody had fetched it.
        let has_deadline = near.any(|automation| matches!(automation.spec.trigger, Trigger::Missing(_)));
        has_deadline && matches!(verb, FileVerb::Delete | FileVerb::Download) || self.is_matched(report)
    }

    /// Returns whether an automation matches the event (protocol rule 23.1).
    fn is_matched(&self, report: &FileReport) -> bool {
        !self.state().automations_of(&report.event, &report.details).is_empty()
    }

    /// Queues an event, and waits until the client may be answered.
    async fn enqueue(&self, report: FileReport) -> Result<(), FileError> {
        let is_part = is_counted(&report) && !Detail::completes_download(&report.details);

        // An arrival for a disabled automation is awaited too. Otherwise its event could be logged after `automation
        // run` and the enabling, and the file would get a second job.
        let is_needed = is_part || self.is_matched(&report) || self.state().is_arrival(&report.event, &report.details);
        let is_strict = report.owes_action || self.services.config.strict_events || is_needed;
        let announced = announcements::of(&self.state(), &report);

        let position = self.add_to_journal(report);
        self.log_found_files(announced).await?;
        self.await_event(if is_strict { position } else { position.saturating_sub(MAX_QUEUED) }).await
    }

    fn add_to_journal(&self, mut report: FileReport) -> u64 {
        if let Some(link) = self.connection.link.get()
            && report.event.verb == FileVerb::Upload
        {
            report.details.extend(guest::sent_path(link, &report.event.path).map(Detail::SentAs));
        }

        let position = self.services.journal.add(report);
        self.last_event.fetch_max(position, Ordering::Relaxed);
        position
    }

    /// Logs the reports of files that have arrived without a request that names them.
    pub(crate) async fn log_found_files(&self, reports: Vec<FileReport>) -> Result<(), FileError> {
        let mut last = 0;
        for report in reports {
            last = self.add_to_journal(report);
            self.await_event(last.saturating_sub(MAX_QUEUED)).await?;
        }
        self.await_event(last).await
    }

    /// Waits until all events of this session are logged.
    pub(crate) async fn await_own_events(&self) -> Result<(), FileError> {
        self.await_event(self.last_event.load(Ordering::Relaxed)).await
    }

    /// Waits until the journal has logged the event at `position`. Fails if the node loses its lease first.
    async fn await_event(&self, position: u64) -> Result<(), FileError> {
        tokio::select! {
            biased;
            () = self.services.journal.logged(position) => {}
            () = self.lease_ends() => {}
        }
        if position > 0 && self.lease.is_dead() {
            Err(FileError::SessionOver(flotilla_cluster::RetryError::Over.to_string()))
        } else {
            Ok(())
        }
    }

    pub async fn report_ssh_command(&self, command: &str, path: Option<&VPath>, is_ok: bool) {
        let resolved = match path {
            Some(path) => self.resolve(&path.absolute()).await.ok(),
            None => None,
        };
        let (mount, path) = resolved.as_ref().map_or((self.home(), path), |(mount, path)| (mount.clone(), Some(path)));
        let Ok(_work) = mount.begin().await else { return };
        let status = if is_ok { FileStatus::Ok } else { FileStatus::Failed };
        if is_ok {
            mount.log_command(
                "SSHCommand",
                RequestSource::Command,
                Line { path, ssh_command: Some(command), ..Line::default() },
            );
        }
        let event = mount.event(FileVerb::SshCommand, RequestSource::Command, path);
        // The error is ignored, because a session that is over sends nothing more.
        let _ = self.report(FileEvent { command: command.to_owned(), status, ..event }, Vec::new()).await;
    }

    /// Returns the `sender` field for a file operation's log line. The field names the operation, as in SFTPGo's logs.
    pub(crate) fn sender(&self, verb: FileVerb) -> String {
        let prefix = self.services.config.sender_prefix;
        if verb == FileVerb::Delete { format!("{prefix}Remove") } else { format!("{prefix}{verb:?}") }
    }
}

/// Returns whether apply adds a download to the file's other parts (protocol rule 23.12).
fn is_counted(report: &FileReport) -> bool {
    matches!(report.details.last(), Some(Detail::Sent(_)))
}
