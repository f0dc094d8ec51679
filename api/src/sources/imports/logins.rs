//! Says in a plan what the directories make of its rows. It asks LDAP as `user check` does, on the planned state.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::command::{ImportedUser, RowMode};
use flotilla_model::{Name, PlannedRound, State, Status, WallTime};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::judge_rows_request::Logins;
use flotilla_proto::admin::v1::row_verdict::Kind;
use flotilla_session::credentials::directory::{Directory, DirectoryVerdict};
use futures::StreamExt;

use super::Importer;
use crate::clock::wall_ms;
use crate::service::request::request_context;

/// The time for all logins of one request. A server that is slow or down must not hold up a round's revocations.
const TRIAL_TIME: Duration = Duration::from_secs(3);
/// The logins that are tried at once. They leave most of a directory's connections to the clients.
const MAX_TRIALS: usize = 8;

/// What a login would meet after the run.
enum Trial {
    Admitted,
    LockedOut(String),
    Untried,
}

impl Importer<'_> {
    /// Adds to `response` what concerns the directories. Each row comes with the position of its verdict.
    pub(super) async fn note_directories(
        &self,
        round: &PlannedRound,
        rows: Vec<(usize, ImportedUser)>,
        tried: Logins,
        response: &mut v1::JudgeRowsResponse,
    ) {
        let mut names = BTreeSet::new();
        let mut trials = Vec::new();
        for (at, row) in &rows {
            let name = &row.spec.rules.checked_by;
            names.insert(name);

            let verdict = &mut response.verdicts[*at];
            if matches!(verdict.kind(), Kind::Conflict | Kind::Refused) {
                continue;
            }

            let is_written = verdict.kind() != Kind::Unchanged;
            let mode = super::steps::mode(verdict.merges, verdict.renews);
            let planned = move || planned_state(round, row, is_written, mode);

            let is_open = row.spec.status == Status::Enabled;
            let Some(directory) = self.directory_named(name) else {
                if is_open {
                    add_note(verdict, &format!("cannot log in: this node has no directory {name}"));
                    response.locked_out.push(row.username.to_string());
                }
                continue;
            };

            let is_due = tried == Logins::OfAllRows || (tried == Logins::OfWrittenRows && is_written);
            if is_due && is_open && directory.has_entries() {
                trials.push(async move { (*at, row, self.try_login(directory, row, planned()).await) });
            }
        }

        let writes = |name: &&&String| {
            self.directory_named(name).is_some_and(|one| one.written_fields().is_none_or(|fields| !fields.is_empty()))
        };
        response.writing_directories = names.iter().filter(writes).map(ToString::to_string).collect();
        response.directories = names.into_iter().cloned().collect();

        response.untried_logins = trials.len() as u64;
        let deadline = tokio::time::sleep(request_context::cap_timeout(2 * TRIAL_TIME) / 2);
        let results = futures::stream::iter(trials).buffer_unordered(MAX_TRIALS).take_until(deadline);
        for (at, row, trial) in Box::pin(results).collect::<Vec<_>>().await {
            match trial {
                Trial::Untried => continue,
                Trial::Admitted => {}
                Trial::LockedOut(why) => {
                    add_note(&mut response.verdicts[at], &format!("cannot log in: {why}"));
                    response.locked_out.push(row.username.to_string());
                }
            }
            response.untried_logins -= 1;
        }
        response.locked_out.sort_unstable();
    }

    pub(super) fn directory_named(&self, name: &str) -> Option<&dyn Directory> {
        self.service.directories_for(None).into_iter().find(|one| one.name() == name)
    }

    /// Returns a directory that would create users for the source's rows that have none, if the source were retired.
    pub(crate) fn waiting_directory<'a>(&self, state: &'a State, source: &Name) -> Option<&'a str> {
        state.source_directory(source).filter(|row| row.has_waiting_rows)?;
        state.directories_of(source).find(|name| self.directory_named(name).is_none_or(Directory::creates_users))
    }

    async fn try_login(&self, directory: &dyn Directory, row: &ImportedUser, planned: Option<State>) -> Trial {
        let Some((core, planned)) = self.service.core.as_ref().zip(planned.map(Arc::new)) else {
            return Trial::Untried;
        };
        let Some(finding) = core.look_up_in(Some(&planned), directory, row.username.as_str()).await else {
            return Trial::Untried;
        };

        let name = directory.name();
        match finding.verdict {
            Err(_) if finding.is_outage => Trial::Untried,
            Err(why) => Trial::LockedOut(format!("directory {name}: {why}")),
            Ok(DirectoryVerdict::Refused(why)) => Trial::LockedOut(why),
            Ok(DirectoryVerdict::Accepted(user)) if user.username != row.username => {
                Trial::LockedOut(format!("directory {name} gives this name to the user {}", user.username))
            }
            Ok(_) => Trial::Admitted,
        }
    }
}

fn planned_state(round: &PlannedRound, row: &ImportedUser, is_written: bool, mode: RowMode) -> Option<State> {
    if !is_written {
        return Some(round.trial.clone());
    }
    round.trial.with_row(&round.source, row, mode, WallTime(wall_ms()))
}

fn add_note(verdict: &mut v1::RowVerdict, note: &str) {
    if !verdict.reason.is_empty() {
        verdict.reason.push_str("; ");
    }
    verdict.reason.push_str(note);
}
