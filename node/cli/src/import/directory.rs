//! Tells the cluster which users the source's directory must not create.

use flotilla_auth::name;
use flotilla_model::DeletedRows;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_sql_import::plan::{Plan, Verdict};
use flotilla_sql_import::row::DELETED;

use super::link::RetryingClient;
use crate::failure::CliError;

/// Sends the plan's deleted rows, and then whether rows wait. The second step may release the directory.
pub(super) async fn note(plan: &Plan, link: &mut RetryingClient) -> Result<(), CliError> {
    let Some(directory) = &plan.summary.directory else { return Ok(()) };

    let request = v1::AdvanceRunRequest {
        source: plan.head.source.clone(),
        step: Step::NoteDeletedRows.into(),
        directory: directory.name.clone(),
        deleted_names: deleted_names(plan)?,
        ..Default::default()
    };
    link.call(async |mut node| node.advance_run(request.clone()).await).await?;

    link.note_directory(&plan.head.source, Some(directory)).await
}

/// Returns the digests of the deleted rows' names. A plan with too many of them holds the directory back altogether.
fn deleted_names(plan: &Plan) -> anyhow::Result<Vec<u64>> {
    let skipped = [Verdict::Skipped];
    let total = plan.summary.count(&skipped) + plan.summary.count_records(&skipped);

    let mut names = Vec::new();
    for entry in plan.entries(&skipped)?.take(total as usize) {
        let entry = entry?;
        if entry.reason == DELETED && names.len() < DeletedRows::MAX_NAMES {
            names.push(DeletedRows::digest(&name::folded(&entry.username)));
        }
    }
    Ok(names)
}
