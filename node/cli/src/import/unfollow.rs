//! `flotilla import unfollow`: retires a source, and can hand its users' groups to their LDAP servers.

use std::collections::BTreeSet;

use clap::Args;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_proto::admin::v1::hand_over_groups_response::Membership;
use flotilla_sql_import::summary::Directory;
use serde_json::{Value, json};

use super::directory_notes::shared_groups_note;
use super::link::RetryingClient;
use crate::failure::CliError;
use crate::output::Output;

const COLUMNS: &[&str] = &["username", "group", "directory", "verdict", "reason"];

#[derive(Args, Clone, Debug)]
pub struct UnfollowArgs {
    /// The source's name, as shown by `import list`.
    source: String,
    /// Plans to let LDAP decide about the imported groups that it maps with member_of. Changes nothing without --apply.
    #[arg(long)]
    groups_to_directory: bool,
    /// Applies that plan. A user who is not in such a group in LDAP loses it at the next login.
    #[arg(long, requires = "groups_to_directory")]
    apply: bool,
}

pub(super) async fn run(link: &mut RetryingClient, args: UnfollowArgs) -> Result<Output, CliError> {
    let source = args.source.as_str();
    if !link.sources().await?.iter().any(|run| run.name == source) {
        return Err(CliError::not_found(format!("there is no source {source}: see `flotilla import list`")));
    }

    // This call fails while a run is open. Without it, the command would succeed although that run still keeps the
    // directory from creating users.
    let prepared = link.prepare_plan(source).await?;
    if args.groups_to_directory && !args.apply {
        let next =
            format!("nothing is changed yet; next: flotilla import unfollow {source} --groups-to-directory --apply");
        return Ok(table(&memberships(link, source, false).await?).with_note(&next));
    }

    retire(link, source, &prepared).await?;
    let found = memberships(link, source, args.apply).await?;
    let mut output = if args.apply {
        let handed = found.iter().filter(|one| one.kept_for.is_empty()).count();
        let done = format!("{source}: no further round is expected; {handed} memberships follow their directory");
        table(&found).with_note(&done)
    } else {
        Output::done(format!("{source}: no further round is expected; its users stay as they are"))
    };

    if prepared.owns_users {
        output = output
            .with_note(&format!("{source} no longer owns its users: admins can edit them, and no row revokes them"));
    }
    if !args.apply && !found.is_empty() {
        let groups = BTreeSet::from_iter(found.into_iter().map(|one| one.group));
        output = output.with_note(&shared_groups_note(source, &groups));
    }
    Ok(output)
}

/// Ends the alerts about the source, and all that it holds back.
async fn retire(link: &mut RetryingClient, source: &str, prepared: &v1::PreparePlanResponse) -> Result<(), CliError> {
    link.expect_rounds(source, None).await?;
    link.record_round(source, None).await?;
    link.note_directory(source, Some(&Directory::default())).await?;

    if prepared.owns_users {
        let step = Step::ReleaseUsers.into();
        let request = v1::AdvanceRunRequest { source: source.into(), step, ..Default::default() };
        link.call(async |mut node| node.advance_run(request.clone()).await).await?;
    }
    Ok(())
}

/// Returns the imported memberships that a directory maps too. With `apply`, the node also hands them over.
async fn memberships(link: &mut RetryingClient, source: &str, apply: bool) -> Result<Vec<Membership>, CliError> {
    let mut request = v1::HandOverGroupsRequest { source: source.into(), page_token: String::new(), apply };
    let mut all = Vec::new();
    loop {
        let page = link.call(async |mut node| node.hand_over_groups(request.clone()).await).await?;
        all.extend(page.memberships);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return Ok(all);
        }
    }
}

fn table(memberships: &[Membership]) -> Output {
    Output::many(COLUMNS, memberships.iter().map(row).collect())
}

fn row(Membership { username, group, directory, kept_for }: &Membership) -> Value {
    let (verdict, reason) = if kept_for.is_empty() {
        ("hand over", String::new())
    } else {
        ("keep", format!("{}: a restriction or the home depends on it", kept_for.join(", ")))
    };
    json!({"username": username, "group": group, "directory": directory, "verdict": verdict, "reason": reason})
}
