//! Tells automations which version of a file has arrived (protocol rule 23.4).

use flotilla_model::command::{AutomationCommand, AutomationStep};
use flotilla_model::event::Detail;
use flotilla_model::{Command, FileVersion, JobState, Queue};
use flotilla_vfs::{FileKind, FileStat, InodeName};

use super::Mount;
use crate::files::FileError;
use crate::files::path::VPath;

impl Mount {
    fn has_automations(&self) -> bool {
        let (state, user) = (self.session.state(), self.session.user_record());
        !self.session.is_automation && user.is_ok_and(|user| state.automations_near(&user).next().is_some())
    }

    /// Describes a file for its event, if an automation may concern the user. `is_new` says that the user has sent all
    /// of its bytes.
    pub(crate) fn version_of(&self, file: &FileStat, is_new: bool) -> Option<Detail> {
        let (InodeName { inode, birth_ns }, is_file) = (file.inode, file.kind == FileKind::File);
        self.has_automations().then_some(Detail::Version(FileVersion {
            inode,
            birth_ns,
            size: file.size,
            is_file,
            is_new,
        }))
    }

    /// Like [`Self::version_of`], for what a rename has just put at `path`. An upload that is still open there arrives
    /// only with its own event.
    pub(super) async fn version_at(&self, path: &VPath) -> Option<Detail> {
        let guard = self.has_automations().then(|| self.session.lease_guard())?;
        let file = self.root.stat(path.as_bytes(), false, &guard).await.ok()?;

        let has_draft =
            !self.session.is_http() && self.all_uploads().iter().any(|upload| upload.target().1 == path.as_bytes());
        if has_draft || self.open_stored.is_unreported(file.inode) {
            // Apply starts no job for what is no file.
            return self.version_of(&FileStat { kind: FileKind::Other, ..file }, false);
        }
        self.version_of(&file, false)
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
