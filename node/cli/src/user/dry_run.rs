//! The commands `user check` and `user update --dry-run`, which change nothing.

use clap::Args;
use flotilla_proto::admin::v1;
use serde_json::json;

use super::UserEdit;
use crate::connect::Client;
use crate::failure::CliError;
use crate::output::{Output, table};

#[derive(Args, Clone, Debug)]
pub struct CheckArgs {
    username: String,
    /// The client's IP address. Required if the user has address rules.
    #[arg(long)]
    address: Option<String>,
    /// Protocol: SSH or FTP. Default: SSH.
    #[arg(long)]
    protocol: Option<String>,
    /// Login method: password or publickey. By default either will do.
    #[arg(long)]
    method: Option<String>,
    /// Operation to check, such as upload or delete_files. Default: list, if a folder is given.
    #[arg(long)]
    permission: Option<String>,
    /// Folder as the user sees it. Default: /.
    #[arg(long)]
    folder: Option<String>,
    /// Name in the folder, to check against the file patterns.
    #[arg(long)]
    file: Option<String>,
}

pub(super) async fn check(client: &Client, arguments: CheckArgs) -> Result<Output, CliError> {
    let request = v1::CheckAccessRequest {
        username: arguments.username,
        address: arguments.address.unwrap_or_default(),
        protocol: arguments.protocol.unwrap_or_default(),
        method: arguments.method.unwrap_or_default(),
        permission: arguments.permission.unwrap_or_default(),
        folder: arguments.folder.unwrap_or_default(),
        file: arguments.file.unwrap_or_default(),
    };
    let answer = client.users().check_access(request).await?.into_inner();
    let row = |one: &v1::AccessFinding| json!({"check": one.check, "allowed": one.allowed, "rule": one.rule});
    let findings = Vec::from_iter(answer.findings.iter().map(row));
    let verdict = if answer.allowed { "allowed" } else { "refused" };
    let text = format!("{verdict}\n{}", table(&["check", "allowed", "rule"], &findings));
    Ok(Output::preformatted(json!({"allowed": answer.allowed, "findings": findings}), text))
}

pub(super) async fn update(client: &Client, change: UserEdit) -> Result<Output, CliError> {
    let sets_retention = change.mask.iter().any(|field| field == "rules.retention");
    let v1::UpdatePreview { open_sessions, ending_sessions, session_ids, retention, warnings, .. } =
        client.users().preview_update(change.request(client)).await?.into_inner();
    let mut text = format!("this would end {ending_sessions} of {open_sessions} sessions; nothing is changed\n");
    text.extend(session_ids.iter().map(|id| format!("{id}\n")));
    let mut value =
        json!({"open_sessions": open_sessions, "ending_sessions": ending_sessions, "session_ids": session_ids});
    match retention.map(crate::retention::describe) {
        Some((removals, listing)) => {
            value["retention"] = removals;
            text += &listing;
        }
        None if sets_retention => {
            text += "no files are listed: the rules are the same or remove nothing, or the node is too old\n"
        }
        None => {}
    }
    let output = Output::preformatted(value, text);
    Ok(warnings.iter().fold(output, |output, warning| output.with_note(&format!("warning: {warning}"))))
}
