//! Lets the files of a renamed folder arrive, in the order of their uploads (protocol rule 23.8).

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::History;
use flotilla_model::command::FileReport;
use flotilla_model::event::Detail;
use flotilla_model::{Automation, FileEvent, FilePlace, FileStatus, State, Trigger};
use tokio::time::Instant;

use super::announcements;
use super::file_search::{FoundFiles, MAX_FOUND_FILES, find_files, version_of};
use crate::events::folder_trail::FolderTrail;
use crate::session::mount::Mount;
use crate::{FileError, VPath};

/// The time after which the history's silent peers are left out. The files' own times then give the order.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(5);

impl Mount {
    /// Reports each file that the rename of a folder brings to an automation. `rename` is its event, and `to` the
    /// folder's new path in this mount.
    pub(super) async fn report_files_in(&self, rename: &FileEvent, to: &VPath) -> Result<(), FileError> {
        let state = self.session.state();
        let user = self.session.user_record()?;

        // The rename stands in any case. A file that stays aside has its job reported as `gone`.
        let _ = self.put_back_taken_files(rename, to).await;

        let is_waiting = |row: &&Arc<Automation>| row.spec.waits_for_arrivals() && row.spec.selects(&user);
        let mut automations = Vec::from_iter(state.automations_near(&user).filter(is_waiting));
        let may_announce = announcements::may_concern(&state, rename);
        if automations.is_empty() && !may_announce {
            return Ok(());
        }

        // The uploads may still wait in the journal.
        self.session.await_own_events().await?;
        let history = History { deadline: Some(Instant::now() + HISTORY_TIMEOUT), ..self.session.services.history() };
        let trail = FolderTrail::read(&history, &self.session.state(), &user, &rename.path).await;

        let folder = [rename.target.as_slice(), b"/"].concat();
        automations.retain(|row| {
            row.spec.below(&folder).is_some() || format!("{}/", row.spec.path).as_bytes().starts_with(&folder)
        });
        if automations.is_empty() && !may_announce && !trail.has_failures() {
            return Ok(());
        }

        let is_wanted = |path: &VPath| {
            let file = self.renamed(rename, path);
            may_announce || trail.has_failure_at(&file.path) || arrives(&state, &automations, &file)
        };
        let searched = find_files(&self.root, to, &|_| self.session.lease_guard(), &is_wanted).await;
        let problem = match &searched {
            Ok(found) if found.is_cut_short => Some(format!("it has over {MAX_FOUND_FILES} files, or is too large")),
            Ok(_) => None,
            Err(error) => Some(error.to_string()),
        };
        let FoundFiles { mut files, .. } = searched.unwrap_or_default();

        // `automation run` and a later rename must know an unfinished file under its new name too.
        let mut reports = Vec::new();
        let is_unfinished = |(path, file): &mut (_, _)| trail.is_unfinished(&self.renamed(rename, path).path, file);
        for (path, file) in files.extract_if(.., is_unfinished) {
            let event = FileEvent { status: FileStatus::Failed, size: file.size, ..self.renamed(rename, &path) };
            let details = vec![Detail::FoundFor(None), Detail::Version(version_of(&file, false))];
            reports.push(FileReport { event, details, owes_action: false });
        }

        files.sort_by_cached_key(|(path, file)| {
            (trail.arrival_at(&self.renamed(rename, path).path), file.ctime, path.as_bytes().to_vec())
        });

        for (path, file) in files.iter().filter(|(_, file)| !self.is_unreported(file.inode)) {
            let event = FileEvent { size: file.size, ..self.renamed(rename, path) };
            let details = vec![Detail::FoundFor(None), Detail::Version(version_of(file, false))];
            let report = FileReport { event, details, owes_action: false };

            let announced = announcements::of(&state, &report);
            if arrives(&state, &automations, &report.event) {
                reports.push(report);
            }
            reports.extend(announced);
        }

        if let Some(problem) = problem {
            let reason = Detail::reason(format!("the renamed folder could not be searched to its end: {problem}"));
            for automation in automations.iter().filter(|row| row.spec.trigger == Trigger::Arrival) {
                let details = vec![Detail::FoundFor(Some(automation.name.clone())), reason.clone()];
                reports.push(FileReport { event: rename.clone(), details, owes_action: false });
            }
        }
        self.session.log_found_files(reports).await
    }

    /// Returns the part of a folder's rename that concerns the file which is now at `path`.
    pub(super) fn renamed(&self, rename: &FileEvent, path: &VPath) -> FileEvent {
        let target = self.client_path(path).absolute();
        let below = target.get(rename.target.len()..).unwrap_or_default();
        FileEvent { path: [&rename.path, below].concat(), target, ..rename.clone() }
    }
}

/// Returns whether the renamed file is new to one of the automations, or has a job that must follow it.
fn arrives(state: &State, automations: &[&Arc<Automation>], file: &FileEvent) -> bool {
    automations.iter().any(|automation| {
        let has_job = || state.pending_file_at(&automation.id(), FilePlace::in_event(file, &file.path)).is_some();
        let is_new = !automation.spec.has_seen_source_of(file, true);
        automation.spec.path_mismatch(&file.target).is_none() && (is_new || has_job())
    })
}
