//! Applies an import plan in five steps:
//!
//! 1. Stage: create the new users, hidden.
//! 2. Check: verify that the users to update have not changed since planning.
//! 3. Show: make all new users visible at once.
//! 4. Change: update or disable existing users.
//! 5. Finish: record the import as done.
//!
//! If step 1 or 2 finds the plan out of date, the import is rolled back.

use std::path::Path;

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_proto::admin::v1::import_source::Phase;
use flotilla_sql_import::plan::{Entry, Plan, PlanHeader, Verdict};

use super::link::{RetryingClient, batch};
use super::{report, undo};
use crate::cli::failure::CliError;
use crate::cli::output::Output;
use crate::cli::progress::ProgressBar;

const NEW: &[Verdict] = &[Verdict::Create];
const CHANGED: &[Verdict] = &[Verdict::Change, Verdict::Disable];
/// The maximum number of users listed in an error message.
const MAX_NAMED_USERS: usize = 10;

pub(super) async fn run(plan: &Plan, link: &mut RetryingClient, skip_refused: bool) -> Result<Output, CliError> {
    check_refused(plan, skip_refused)?;
    let PlanHeader { source, cluster_id, follows, sealed_key, .. } = plan.head.clone();
    let (to_create, to_change) = (plan.summary.count(NEW), plan.summary.count(CHANGED));
    if to_create + to_change == 0 {
        // Start no run, so that the previous one can still be undone.
        return Ok(Output::done(format!("{source}: the plan changes nothing")));
    }
    let base = Some(v1::PlanBase { cluster_id, source, follows, sealed_key });
    let begin = v1::BeginRunRequest { base, plan: plan.digest.into(), to_create };
    let mut run = link.call(async |mut node| node.begin_run(begin.clone()).await).await?.source.unwrap_or_default();
    if run.phase() == Phase::Done {
        return Ok(report::run(link, &run, "this plan was applied before"));
    }
    if run.phase() == Phase::Staging {
        stage_and_show(plan, link, &mut run).await?;
    }
    let misfits = send(plan, link, &mut run, Step::Change).await?;
    link.advance(&mut run, Step::Finish, Vec::new()).await?;
    let done = format!("{} users created, {} changed", run.created, run.changed);
    if misfits.is_empty() {
        return Ok(report::run(link, &run, &done));
    }
    let left = to_change.saturating_sub(run.changed);
    Err(CliError::conflict(format!(
        "{done}; {left} changed here meanwhile and were left alone ({}): make a new plan",
        misfits.join("; ")
    )))
}

pub(super) fn check_refused(plan: &Plan, skip_refused: bool) -> Result<(), CliError> {
    match plan.summary.count(&[Verdict::Refused]) {
        refused if refused > 0 && refused == plan.summary.rows_read => {
            Err(CliError::conflict(format!("all {refused} rows are refused, and nothing is changed: fix them")))
        }
        refused if refused == 0 || skip_refused || plan.head.skip_refused => Ok(()),
        refused => Err(CliError::conflict(format!(
            "{refused} of {} rows are refused, and nothing is changed: fix them, or pass --skip-refused",
            plan.summary.rows_read
        ))),
    }
}

/// Completes an interrupted import from `source`, if the file at `path` still holds that import's plan.
pub(super) async fn finish_open_run(link: &mut RetryingClient, source: &str, path: &Path) -> Result<(), CliError> {
    let is_open =
        |run: &v1::ImportSource| run.name == source && matches!(run.phase(), Phase::Staging | Phase::Changing);
    let Some(open) = link.sources().await?.into_iter().find(is_open) else { return Ok(()) };
    if let Some(plan) = Plan::open(path).ok().filter(|plan| open.plan == plan.digest) {
        eprintln!("finished the open run first: {}", run(&plan, link, true).await?.notes.join("; "));
    }
    Ok(())
}

async fn stage_and_show(plan: &Plan, link: &mut RetryingClient, run: &mut v1::ImportSource) -> Result<(), CliError> {
    for step in [Step::Stage, Step::Check] {
        let misfits = send(plan, link, run, step).await?;
        // In any other phase, a second process is applying the same plan and caused these changes.
        if !misfits.is_empty() && run.phase() == Phase::Staging {
            undo::run_until_undone(link, run, Step::Undo).await?;
            let why = misfits.join("; ");
            return Err(CliError::conflict(format!(
                "users have changed since the plan was made ({why}). Nothing is imported: make a new plan"
            )));
        }
    }
    link.advance(run, Step::Show, Vec::new()).await.map(drop)
}

/// Sends the plan entries that `step` needs to the cluster, in batches. Returns up to [`MAX_NAMED_USERS`] users that
/// have changed in the cluster since planning.
///
/// Every step except `Step::Change` stops after the first batch with such a user.
async fn send(
    plan: &Plan,
    link: &mut RetryingClient,
    run: &mut v1::ImportSource,
    step: Step,
) -> Result<Vec<String>, CliError> {
    let (verdicts, stage) = match step {
        Step::Stage => (NEW, "staging"),
        Step::Check => (CHANGED, "checking"),
        _ => (CHANGED, "changing"),
    };
    let total = plan.summary.count(verdicts);
    let mut rows = plan.entries(verdicts)?.take(total as usize).map(|entry| entry.map(planned));
    let (mut bar, mut sent, mut misfits) = (ProgressBar::new(format!("import of {}", run.name)), 0, Vec::new());
    while (misfits.is_empty() || step == Step::Change)
        && let Some(rows) = batch(&mut rows, |row| row.user_json.len() + row.username.len())?
    {
        sent += rows.len() as u64;
        misfits.extend(link.advance(run, step, rows).await?);
        misfits.truncate(MAX_NAMED_USERS);
        bar.count(stage, sent, total, "users");
    }
    Ok(misfits)
}

fn planned(Entry { username, user, password_mark, revision, .. }: Entry) -> v1::PlannedRow {
    v1::PlannedRow {
        username,
        user_json: user.map(|json| json.get().to_owned()).unwrap_or_default(),
        password_mark,
        revision,
    }
}
