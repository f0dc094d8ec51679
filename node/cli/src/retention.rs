//! The `flotilla retention` commands, which preview, start and show the removal of a user's expired files.

use clap::Subcommand;
use flotilla_api::human::rules::parse_retention;
use flotilla_api::human::size;
use flotilla_api::human::value::sanitize;
use flotilla_model::Retention;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::connect::Client;
use super::failure::CliError;
use super::output::{Output, table};

const RULE_IS_ADDED: &str = "--rule is tried together with the stored rules, but `user update --retention` replaces them \
                             all: try that with its own --dry-run";

#[derive(Subcommand, Clone, Debug)]
pub enum RetentionCommand {
    /// Starts to remove a user's expired files, ahead of the schedule.
    Run {
        username: String,
        /// Lists the files, and removes nothing.
        #[arg(long)]
        dry_run: bool,
        /// Tries a rule such as /in=30d together with the stored ones, without storing it.
        #[arg(long, requires = "dry_run", value_parser = parse_retention)]
        rule: Option<Retention>,
    },
    /// Shows a user's open run, or else the last finished one.
    Show { username: String },
}

pub(super) async fn run(client: &Client, command: RetentionCommand) -> Result<Output, CliError> {
    match command {
        RetentionCommand::Show { username } => show(client, username).await,
        RetentionCommand::Run { username, dry_run: true, rule } => preview(client, username, rule).await,
        RetentionCommand::Run { username, .. } => {
            let request = v1::StartRetentionRunRequest { username, request_id: client.request_id.clone() };
            let answer = client.retention_runs().start_retention_run(request).await;
            let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
            Ok(Output::changed("the run is started: `flotilla retention show` has its result", answer.result))
        }
    }
}

async fn show(client: &Client, username: String) -> Result<Output, CliError> {
    let run = client.retention_runs().get_retention_run(v1::GetRetentionRunRequest { username }).await?.into_inner();
    Ok(Output::one(json!({
        "state": run.state, "node": run.node, "started_at": run.started_at, "finished_at": run.finished_at,
        "removed_files": run.files, "removed_size": run.size, "removed_folders": run.folders, "error": run.error,
    })))
}

async fn preview(client: &Client, username: String, rule: Option<Retention>) -> Result<Output, CliError> {
    let is_trial = rule.is_some();
    let Retention { path, hours, delete_empty_dirs } = rule.unwrap_or_default();
    let request = v1::PreviewRetentionRunRequest { username, path, hours, delete_empty_dirs };
    let (value, text) = describe(client.retention_runs().preview_retention_run(request).await?.into_inner());
    let output = Output::preformatted(value, text);
    Ok(if is_trial { output.with_note(RULE_IS_ADDED) } else { output })
}

/// Returns what a run would remove, as JSON and as text.
pub(super) fn describe(preview: v1::PreviewRetentionRunResponse) -> (Value, String) {
    let v1::PreviewRetentionRunResponse { expired, files, size, folders, skipped, error, .. } = preview;
    let row = |file: &v1::ExpiredFile| json!({"path": file.path, "size": file.size, "changed_at": file.changed_at});
    let rows = Vec::from_iter(expired.iter().map(row));
    let mut text = if rows.is_empty() { String::new() } else { table(&["path", "size", "changed_at"], &rows) };
    text.extend(skipped.iter().map(|folder| format!("skipped {}\n", sanitize(folder))));
    text += &format!("this would remove {files} files with {}, and {folders} folders\n", size::display(size));
    text.extend((!error.is_empty()).then(|| format!("the list is incomplete: {}\n", sanitize(&error))));
    let value = json!({
        "expired": rows, "files": files, "size": size, "folders": folders, "skipped": skipped, "error": error,
    });
    (value, text)
}
