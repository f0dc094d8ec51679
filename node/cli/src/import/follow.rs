//! `--every`: plans and applies again and again. After a round that fails, the next one tries anew.

use std::time::{Duration, Instant};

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

/// The number of suspensions, refused rows, conflicts and notes that a round names.
const MAX_NAMED: usize = 10;

pub(super) async fn run(job: &Job<'_>, pause: Duration, globals: &Globals) -> ! {
    let (mut last_lines, mut open) = (Vec::new(), None);
    loop {
        let mut skipped = Vec::new();
        let outcome = one_round(job, pause, &mut open, &mut skipped, globals).await;
        let lines = [outcome.unwrap_or_else(|error| vec![format!("the round failed: {error}")]), skipped].concat();
        if lines != last_lines {
            lines.iter().for_each(|line| eprintln!("{}", sanitize(line)));
            last_lines = lines;
        }
        tokio::time::sleep(pause).await;
    }
}

/// Adds a line to `skipped` for each of the first rows that are not imported, or that have notes.
async fn one_round(
    job: &Job<'_>,
    pause: Duration,
    open: &mut Option<v1::ImportSource>,
    skipped: &mut Vec<String>,
    globals: &Globals,
) -> Result<Vec<String>, CliError> {
    let begun = Instant::now();
    let mut link = RetryingClient::connect(globals).await?;
    end_abandoned_run(&mut link, &job.name, open).await?;
    let name_rows = |plan: &Plan| {
        for (verdicts, label) in [
            (&[Verdict::Suspend][..], "suspended"),
            (&[Verdict::Overdue][..], "not suspended"),
            (&[Verdict::Refused, Verdict::Conflict][..], "not imported"),
        ] {
            let count = plan.summary.count(verdicts) + plan.summary.count_records(verdicts);
            for row in plan.entries(verdicts)?.take(MAX_NAMED.min(count as usize)) {
                let row = row?;
                skipped.push(format!("{label}: {}: {}", row.username, row.reason));
            }
        }
        skipped.extend(plan.summary.warnings.iter().map(|warning| format!("note: {warning}")));
        skipped.extend(notes(plan)?);
        anyhow::Ok(())
    };
    let outcome = round::run(job, &mut link, name_rows).await;

    // A failure here shows as a stopped import.
    let _ = link.expect_rounds(&job.name, Some(pause.saturating_add(begun.elapsed()))).await;
    outcome
}

/// Returns what the plan says about the first rows that it writes, such as whose files they reach.
fn notes(plan: &Plan) -> anyhow::Result<Vec<String>> {
    let verdicts = [Verdict::Create, Verdict::Change, Verdict::Disable];
    let written = plan.summary.count(&verdicts) + plan.summary.count_records(&verdicts);

    let mut lines = Vec::new();
    let mut left_out = 0;
    for row in plan.entries(&verdicts)?.take(written as usize) {
        let row = row?;
        if row.has_notes && lines.len() < MAX_NAMED {
            lines.push(format!("note: {}: {}", row.username, row.reason));
        } else if row.has_notes {
            left_out += 1;
        }
    }

    if left_out > 0 {
        lines.push(format!("note: {left_out} more rows have notes"));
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
    let now = now.map(|run| v1::ImportSource { failure: String::new(), failing_since: 0, has_stopped: false, ..run });
    let before = std::mem::replace(last, now);
    let Some(mut run) = before.filter(|before| Some(before) == last.as_ref()) else { return Ok(()) };
    match run.phase() {
        Phase::Staging | Phase::Undoing => undo::run_until_undone(link, &mut run, Step::Undo).await,
        Phase::Changing => link.advance(&mut run, Step::Finish, Vec::new()).await.map(drop),
        _ => Ok(()),
    }
}
