//! `--every`: plans and applies again and again. A round that fails changes nothing, and the next one tries anew.

use std::time::Duration;

use flotilla_api::human::value::sanitize;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_proto::admin::v1::import_source::Phase;
use flotilla_sql_import::plan::Verdict;

use super::link::RetryingClient;
use super::plan::Job;
use super::{apply, undo};
use crate::cli::Globals;
use crate::cli::failure::CliError;

/// The number of refused rows and conflicts that a round names.
const MAX_NAMED: usize = 10;

pub(super) async fn run(job: &Job<'_>, pause: Duration, globals: &Globals) -> ! {
    let (mut last_lines, mut open) = (Vec::new(), None);
    loop {
        let lines = round(job, &mut open, globals).await.unwrap_or_else(|error| vec![error.to_string()]);
        if lines != last_lines {
            lines.iter().for_each(|line| eprintln!("{}", sanitize(line)));
            last_lines = lines;
        }
        tokio::time::sleep(pause).await;
    }
}

async fn round(job: &Job<'_>, open: &mut Option<v1::ImportSource>, globals: &Globals) -> Result<Vec<String>, CliError> {
    let mut link = RetryingClient::connect(globals).await?;
    end_abandoned_run(&mut link, &job.name, open).await?;
    apply::finish_open_run(&mut link, &job.name, &job.path).await?;
    let plan = job.plan(&mut link).await?;
    let mut lines = apply::run(&plan, &mut link, true).await?.notes;
    for entry in plan.entries(&[Verdict::Refused, Verdict::Conflict])?.take(MAX_NAMED) {
        lines.push(entry.map(|entry| format!("not imported: {}: {}", entry.username, entry.reason))?);
    }
    Ok(lines)
}

/// Ends an open run that has stood still since the last round saw it as `last`. It would block every new plan.
async fn end_abandoned_run(
    link: &mut RetryingClient,
    source: &str,
    last: &mut Option<v1::ImportSource>,
) -> Result<(), CliError> {
    let now = link.sources().await?.into_iter().find(|run| run.name == source);
    let before = std::mem::replace(last, now);
    let Some(mut run) = before.filter(|before| Some(before) == last.as_ref()) else { return Ok(()) };
    match run.phase() {
        Phase::Staging | Phase::Undoing => undo::run_until_undone(link, &mut run, Step::Undo).await,
        Phase::Changing => link.advance(&mut run, Step::Finish, Vec::new()).await.map(drop),
        _ => Ok(()),
    }
}
