//! `flotilla import unfollow`: retires a source, and hands its users to the admins or to their directories.

use clap::Args;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_sql_import::summary::Directory;

use super::link::RetryingClient;
use crate::failure::CliError;
use crate::output::Output;

#[derive(Args, Clone, Debug)]
pub struct UnfollowArgs {
    /// The source's name, as shown by `import list`.
    source: String,
    /// Retires the source although its directory can then create users for rows that were not imported.
    #[arg(long)]
    force: bool,
}

pub(super) async fn run(link: &mut RetryingClient, args: UnfollowArgs) -> Result<Output, CliError> {
    let source = args.source.as_str();
    if !link.sources().await?.iter().any(|run| run.name == source) {
        return Err(CliError::not_found(format!("there is no source {source}: see `flotilla import list`")));
    }

    // This call fails while a run is open. Without it, the command would succeed although that run still keeps the
    // directory from creating users.
    let prepared = link.prepare_plan(source).await?;
    if !prepared.waiting_directory.is_empty() && !args.force {
        return Err(CliError::conflict(format!(
            "the last round has left rows without a user, and directory {} would let those people in without their \
             rows' restrictions: fix or delete the rows and run a round, or pass --force",
            prepared.waiting_directory
        )));
    }

    link.expect_rounds(source, None).await?;
    link.record_round(source, None).await?;
    link.note_directory(source, Some(&Directory::default())).await?;

    for (step, is_due) in [(Step::ReleaseUsers, prepared.owns_users), (Step::Retire, prepared.has_field_writers)] {
        let request = v1::AdvanceRunRequest { source: source.into(), step: step.into(), ..Default::default() };
        if is_due {
            link.call(async |mut node| node.advance_run(request.clone()).await).await?;
        }
    }

    let mut output = Output::done(format!("{source}: no further round is expected; its users stay as they are"));
    if prepared.owns_users {
        output = output
            .with_note(&format!("{source} no longer owns its users: admins can edit them, and no row revokes them"));
    }
    for name in prepared.mapping.iter().flat_map(|mapping| &mapping.directories) {
        output = output.with_note(&format!(
            "directory {name} writes its users from their next logins on, unless it has credentials_only"
        ));
    }
    Ok(output)
}
