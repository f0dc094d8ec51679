//! `--every`: plans and applies again and again. After a round that fails, the next one tries anew.

use std::time::Duration;

use flotilla_api::human::value::sanitize;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_proto::admin::v1::import_source::Phase;
use flotilla_sql_import::plan::{Plan, Verdict};

use super::link::RetryingClient;
use super::plan::Job;
use super::{round, undo};
use crate::Globals;
use crate::failure::CliError;

/// The number of refused rows and conflicts that a round names.
const MAX_NAMED: usize = 10;

pub(super) async fn run(job: &Job<'_>, pause: Duration, globals: &Globals) -> ! {
    let (mut last_lines, mut open) = (Vec::new(), None);
    loop {
        let mut skipped = Vec::new();
        let outcome = one_round(job, &mut open, &mut skipped, globals).await;
        let lines = [outcome.unwrap_or_else(|error| vec![format!("the round failed: {error}")]), skipped].concat();
        if lines != last_lines {
            lines.iter().for_each(|line| eprintln!("{}", sanitize(line)));
            last_lines = lines;
        }
        tokio::time::sleep(pause).await;
    }
}

/// Adds a line to `skipped` for each of the first rows that are not imported.
async fn one_round(
    job: &Job<'_>,
    open: &mut Option<v1::ImportSource>,
    skipped: &mut Vec<String>,
    globals: &Globals,
) -> Result<Vec<String>, CliError> {
    let mut link = RetryingClient::connect(globals).await?;
    end_abandoned_run(&mut link, &job.name, open).await?;
    let name_rows = |plan: &Plan| {
        let mut rows = plan.entries(&[Verdict::Refused, Verdict::Conflict])?.take(MAX_NAMED);
        rows.try_for_each(|row| row.map(|row| skipped.push(format!("not imported: {}: {}", row.username, row.reason))))
    };
    round::run(job, &mut link, name_rows).await
}

/// Ends an open run that has stood still since the last round saw it as `last`. It would block every new plan.
async fn end_abandoned_run(
    link: &mut RetryingClient,
    source: &str,
    last: &mut Option<v1::ImportSource>,
) -> Result<(), CliError> {
    let now = link.sources().await?.into_iter().find(|run| run.name == source);
    let now = now.map(|run| v1::ImportSource { failure: String::new(), failing_since: 0, ..run });
    let before = std::mem::replace(last, now);
    let Some(mut run) = before.filter(|before| Some(before) == last.as_ref()) else { return Ok(()) };
    match run.phase() {
        Phase::Staging | Phase::Undoing => undo::run_until_undone(link, &mut run, Step::Undo).await,
        Phase::Changing => link.advance(&mut run, Step::Finish, Vec::new()).await.map(drop),
        _ => Ok(()),
    }
}
