//! Tells automations which version of a file has arrived (protocol rule 23.4).

use std::sync::Arc;

use flotilla_model::command::{AutomationCommand, AutomationStep, FileReport};
use flotilla_model::event::Detail;
use flotilla_model::{Command, FileEvent, FileStatus, FileVerb, JobState, Queue, Trigger, User};
use flotilla_vfs::{FileKind, FileStat, InodeName};

use super::{announcements, file_search};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::session::RequestSource;
use crate::session::mount::Mount;

impl Mount {
    fn has_automations(&self) -> bool {
        let state = self.session.state();
        let is_selected = self.session.user_record().is_ok_and(|user| state.automations_near(&user).next().is_some());
        !self.session.is_automation && (is_selected || announcements::are_in_use(&state))
    }

    /// Returns whether an automation may copy or move the user's files.
    pub(crate) fn delivers_files(&self) -> bool {
        let state = self.session.state();
        let delivers = |user: Arc<User>| state.automations_near(&user).any(|row| row.spec.has_destination());
        self.session.user_record().is_ok_and(delivers)
    }

    /// Describes a file for its event, if an automation may concern it. `is_new` says that the user has sent all of its
    /// bytes.
    pub(crate) fn version_of(&self, file: &FileStat, is_new: bool) -> Option<Detail> {
        self.has_automations().then(|| Detail::Version(file_search::version_of(file, is_new)))
    }

    /// Returns what a rename has just put at `path`, if an automation may concern it. An upload that is still open there
    /// arrives only with its own event.
    pub(super) async fn renamed_entry(&self, path: &VPath) -> Option<FileStat> {
        let guard = self.has_automations().then(|| self.session.lease_guard())?;
        let file = self.root.stat(path.as_bytes(), false, &guard).await.ok()?;

        let has_draft = !self.session.is_http() && self.has_upload_to(path);
        if has_draft || self.is_unreported(file.inode) {
            // Apply starts no job for what is no file.
            return Some(FileStat { kind: FileKind::Other, ..file });
        }
        Some(file)
    }

    /// Logs that an upload begins at `path`, if `stored` is empty and a deadline expects it (protocol rule 23.6). The
    /// upload's own event comes only at its end, which may be after the verdict.
    pub(crate) async fn report_placeholder(&self, path: &VPath, stored: &FileStat) -> Result<(), FileError> {
        let state = self.session.state();
        if stored.size > 0 {
            return Ok(());
        }
        let Some(version) = self.version_of(stored, false) else { return Ok(()) };

        let event = self.event(FileVerb::Upload, RequestSource::current(), Some(path));
        let matching = state.automations_of(&event, &[]);
        let Some(deadline) = matching.iter().find(|row| matches!(row.spec.trigger, Trigger::Missing(_))) else {
            return Ok(());
        };

        // The event stands for an unfinished file, so it has no success.
        let event = FileEvent { status: FileStatus::Failed, ..event };
        let reason = Detail::reason("the file is empty, and the upload of its content has begun");
        let details = vec![Detail::FoundFor(Some(deadline.name.clone())), version, reason];
        self.session.log_found_files(vec![FileReport { event, details, owes_action: false }]).await
    }

    /// Lets the waiting jobs of a file follow it, after a store has rewritten it for new attributes.
    pub(crate) async fn report_rewrite(&self, from: InodeName, to: InodeName) -> Result<(), FileError> {
        let (state, user) = (self.session.state(), self.session.user_record()?);
        for id in Vec::from_iter(state.automations_near(&user).map(|automation| automation.id())) {
            if state.jobs(&id, Queue::Files, JobState::Pending).next().is_some() {
                let step = AutomationStep::Rewritten { from: from.inode, to: to.inode };
                self.session.submit(Command::Automation(Box::new(AutomationCommand { id, step }))).await?;
            }
        }
        Ok(())
    }
}
