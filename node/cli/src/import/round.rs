//! One round of `--apply`: it makes a plan and applies it, and tells the cluster whether that has worked.
//!
//! If a doubt stops the round of a source that has users here, a second plan still brings their revocations.

use flotilla_sql_import::plan::{Plan, Verdict};

use super::link::RetryingClient;
use super::plan::{Job, Scope};
use super::{apply, directory, ownership};
use crate::failure::{CONFLICT, CliError};

/// Runs a round, and returns the lines that tell its result. `show` gets the plan before it is applied.
pub(super) async fn run(
    job: &Job<'_>,
    link: &mut RetryingClient,
    show: impl FnOnce(&Plan) -> anyhow::Result<()>,
) -> Result<Vec<String>, CliError> {
    let outcome = match everything(job, link, show).await {
        Ok(outcome) => outcome,
        Err(doubt) if doubt.exit_code() == CONFLICT.into() => Err(match revocations(job, link).await {
            Ok(None) => doubt,
            Ok(Some(done)) => {
                let doubt = doubt.to_string().replace("othing is ", "othing else is ");
                CliError::conflict(format!("revocations were applied ({done}), but {doubt}"))
            }
            Err(error) if error.to_string() == doubt.to_string() => doubt,
            Err(error) => doubt.with_advice(&format!("revocations have failed too: {error}")),
        }),
        Err(error) => Err(error),
    };
    link.report_round(&job.name, outcome.as_ref().err()).await;
    outcome
}

/// Plans and applies all. The inner error says that the plan was applied, and has held back new users or
/// suspensions.
async fn everything(
    job: &Job<'_>,
    link: &mut RetryingClient,
    show: impl FnOnce(&Plan) -> anyhow::Result<()>,
) -> Result<Result<Vec<String>, CliError>, CliError> {
    for scope in [Scope::Everything, Scope::Revocations] {
        apply::finish_open_run(link, &job.name, &job.path_of(scope)).await?;
    }
    let plan = job.plan(link, Scope::Everything).await?;
    show(&plan)?;
    ownership::check_consent(&plan, false)?;
    let done = apply::run(&plan, link, job.options.every.is_some()).await?;
    Ok(apply::check_held(&plan, done).map(|done| done.notes))
}

/// Applies only what takes access away. Returns the result, or `None` if there was nothing of the kind.
async fn revocations(job: &Job<'_>, link: &mut RetryingClient) -> Result<Option<String>, CliError> {
    if !link.sources().await?.iter().any(|source| source.name == job.name && source.users > 0) {
        return Ok(None);
    }
    let plan = job.plan(link, Scope::Revocations).await?;
    let changes = [Verdict::Change, Verdict::Disable];
    let done = match plan.summary.count(&changes) + plan.summary.count_records(&changes) {
        0 if !apply::changes_suspensions(&plan)? => {
            directory::note(&plan, link).await?;
            None
        }
        _ => Some(apply::write(&plan, link).await?.notes.join("; ")),
    };
    // The file stays only while its run may be open.
    let _ = std::fs::remove_file(job.path_of(Scope::Revocations));
    Ok(done)
}
