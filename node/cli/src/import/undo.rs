//! Undoes an import. The cluster holds the undo records, so this works from any machine and without the plan file.

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_proto::admin::v1::import_source::Phase;

use super::link::RetryingClient;
use super::report;
use crate::failure::CliError;
use crate::output::Output;
use crate::progress::ProgressBar;

pub(super) async fn run(link: &mut RetryingClient, source: &str, all: bool) -> Result<Output, CliError> {
    let found = link.sources().await?.into_iter().find(|run| run.name == source);
    let mut run =
        found.ok_or_else(|| CliError::not_found(format!("there is no source {source}: see `flotilla import list`")))?;
    let (remaining, noun) =
        (run.users + run.records, if run.records > 0 { "users and other records" } else { "users" });
    if run.phase() == Phase::Undone && !(all && remaining > 0) {
        link.report_round(source, None).await;
        let more = if remaining > 0 { "; --all undoes the earlier ones" } else { "" };
        return Ok(report::run(link, &run, &format!("its last run is undone already{more}")));
    }
    run_until_undone(link, &mut run, if all { Step::UndoAll } else { Step::Undo }).await?;
    link.report_round(source, None).await;
    let done = format!(
        "{} {noun} deleted or put back, {} left as they are because of changes by hand or by a directory; \
         no file was touched",
        run.undone, run.left
    );
    Ok(report::run(link, &run, &done))
}

/// Sends the undo request `step` repeatedly, until the cluster reports that the import is undone. The loop ends because
/// each request advances a cursor over the imported users.
pub(super) async fn run_until_undone(
    link: &mut RetryingClient,
    run: &mut v1::ImportSource,
    step: Step,
) -> Result<(), CliError> {
    let total = if step == Step::UndoAll { run.users } else { run.created + run.changed };
    let mut bar = ProgressBar::new(format!("import of {}", run.name));
    loop {
        link.advance(run, step, Vec::new()).await?;
        if run.phase() == Phase::Undone {
            return Ok(());
        }
        bar.count("undoing", run.undone + run.left, total, "users");
    }
}
