//! Queues jobs for the matching files that exist now.

mod doubts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::text;
use flotilla_model::command::{AutomationCommand, AutomationStep, MAX_BATCH};
use flotilla_model::{Automation, AutomationSpec, Command, LogIndex, State, Trigger, User};
use flotilla_proto::admin::v1;
use flotilla_session::VPath;
use flotilla_session::jobs::automations::existing::{ExistingFiles, KeptVersion, Standing};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::{Instant, timeout};

use self::doubts::Doubts;
use super::{authorize_change, checks};
use crate::error::{ApiError, Code};
use crate::service::request::request_context;
use crate::service::{Caller, Service};

/// The time after which a call begins no further user.
const PAGE_TIME: Duration = Duration::from_secs(3);
const USER_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_LISTED_FILES: usize = 1_000;
const MAX_PROBLEMS: usize = 20;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RunRequest {
    /// Lists the files, and queues nothing.
    pub dry_run: bool,
    /// The `next_page_token` of the previous answer. Empty for the first call.
    pub page_token: String,
}

impl Service {
    /// Works on some of the selected users, in the order of their names. The answer says where to go on.
    pub async fn run_automation(
        &self,
        caller: &Caller,
        name: &str,
        request: RunRequest,
    ) -> Result<(LogIndex, v1::AutomationRun), ApiError> {
        authorize_change(caller)?;
        let (state, row) = self.record::<AutomationSpec>(caller, name, false).await?;
        checks::authorize_steps(caller, &row.spec)?;
        if row.spec.trigger != Trigger::Arrival {
            return Err(ApiError::field("name", "only an automation on arrival has files to run for"));
        }
        if row.spec.is_disabled {
            request_context::warn(format!("{} is disabled, so its jobs wait until you enable it", row.name));
        }

        let end = Instant::now() + request_context::cap_timeout(PAGE_TIME);
        let mut run = v1::AutomationRun::default();
        let mut left_out = BTreeMap::<Standing, u64>::new();
        let mut doubts = Doubts::default();
        let mut users = users_after(&state, &row.spec, &request.page_token).into_iter().peekable();

        while let Some(user) = users.next() {
            let found = self.search_user(&row, &user).await.unwrap_or_else(|why| {
                run.problems.push(format!("the files of {} were not searched: {why}", user.username));
                ExistingFiles::default()
            });
            doubts.add(&found, &user);
            let steps = select(found, &user, &mut run, &mut left_out);
            if !request.dry_run {
                self.queue_files(caller, &row, steps).await?;
            }

            if users.peek().is_some() && (Instant::now() >= end || run.problems.len() >= MAX_PROBLEMS) {
                run.next_page_token = user.username.to_string();
                break;
            }
        }

        run.delivered_before = left_out.get(&Standing::Delivered).copied().unwrap_or(0);
        run.unfinished = [Standing::Unfinished, Standing::InDoubt].iter().filter_map(|it| left_out.get(it)).sum();
        run.shared = left_out.get(&Standing::Shared).copied().unwrap_or(0);
        doubts.warn();
        run.warnings = request_context::warnings();
        Ok((self.local_state().applied_index(), run))
    }

    async fn search_user(&self, row: &Automation, user: &User) -> Result<ExistingFiles, String> {
        let core = self.core.as_ref().ok_or("this node serves no files")?;
        let searched = timeout(USER_TIMEOUT, core.existing_files(row, user)).await;
        let searched = searched.map_err(|_| format!("that takes over {USER_TIMEOUT:?}"))?;
        let mut found = searched.map_err(|error| error.to_string())?;

        // A file that is being uploaded gets its job when it is complete.
        if found.files.iter().any(|file| !file.is_recorded) {
            let uploads = self.running_uploads(user).await?;
            for file in found.files.iter_mut().filter(|file| !file.is_recorded) {
                let path = VPath::parse(&file.report.event.path).map(|path| path.to_log_string());
                if path.is_ok_and(|path| uploads.contains(&path)) {
                    file.standing = Standing::Unfinished;
                }
            }
        }
        Ok(found)
    }

    /// Returns the paths that the user's sessions are writing, as the log shows them.
    async fn running_uploads(&self, user: &User) -> Result<BTreeSet<String>, String> {
        let state = self.local_state();
        let live = state.user_sessions(&user.username).filter(|row| state.live_session(row.id).is_some());
        let sessions = Vec::from_iter(live.cloned());

        let mut paths = BTreeSet::new();
        for (session, activity) in self.session_activity(&sessions).await {
            let silent = || format!("node {} has not said which uploads it is serving", session.node);
            let uploads = activity.transfers.ok_or_else(silent)?.into_iter().filter(|(transfer, _)| transfer.upload);
            paths.extend(uploads.map(|(transfer, _)| transfer.path));
        }
        Ok(paths)
    }

    /// A repetition needs no request id, because apply gives no file a second pending job.
    async fn queue_files(&self, caller: &Caller, row: &Automation, steps: Vec<AutomationStep>) -> Result<(), ApiError> {
        for step in steps {
            let command = |state: &State| {
                // The caller's rights were checked for this revision.
                if state.automation(&row.id()).is_none_or(|now| now.revision != row.revision) {
                    return Err(ApiError::new(Code::Conflict, "the automation has changed meanwhile: run it again"));
                }
                Ok(Command::Automation(Box::new(AutomationCommand { id: row.id(), step: step.clone() })))
            };
            self.change_on(caller, None, command).await?;
        }
        Ok(())
    }
}

fn users_after(state: &State, spec: &AutomationSpec, name: &str) -> Vec<Arc<User>> {
    let mut users = Vec::from_iter(state.users_selected_by(spec).filter(|user| user.username.as_str() > name).cloned());
    users.sort_by(|one, other| one.username.as_str().cmp(other.username.as_str()));
    users
}

/// Returns the steps that give files their jobs, and counts the other files.
fn select(
    found: ExistingFiles,
    user: &User,
    run: &mut v1::AutomationRun,
    left_out: &mut BTreeMap<Standing, u64>,
) -> Vec<AutomationStep> {
    if found.is_cut_short {
        run.problems.push(format!("{} has more files than one run takes: run it again", user.username));
    }

    // A kept version goes first, so that the file at its name gets a job of its own.
    let mut steps = Vec::new();
    for KeptVersion { job, step, path, size } in found.kept {
        steps.extend([AutomationStep::File { job, step }, AutomationStep::Resend(vec![job])]);
        count_file(run, user, &path, size);
    }

    let mut reports = Vec::new();
    for file in found.files {
        if file.standing == Standing::SetAside && run.problems.len() < MAX_PROBLEMS {
            let path = text::path(&file.report.event.path);
            run.problems
                .push(format!("{path} of {} is a replaced version without a job: rename or remove it", user.username));
        }
        if !matches!(file.standing, Standing::Undelivered | Standing::GivenUp) {
            *left_out.entry(file.standing).or_default() += 1;
            continue;
        }

        count_file(run, user, &file.report.event.path, file.report.event.size);
        reports.push((file.report, file.rank));
    }

    steps.extend(reports.chunks(MAX_BATCH / 2).map(|batch| AutomationStep::QueueFiles(batch.to_vec())));
    steps
}

/// Counts a file that gets a job, and lists it while there is room.
fn count_file(run: &mut v1::AutomationRun, user: &User, path: &[u8], size: u64) {
    run.count += 1;
    if run.files.len() < MAX_LISTED_FILES {
        run.files.push(v1::AutomationFile { username: user.username.to_string(), path: text::path(path), size });
    }
}
