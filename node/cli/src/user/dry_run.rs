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
    #[arg(long, help = flotilla_api::human::protocols::help("Protocol", "HTTP is the portal. Default: SSH"))]
    protocol: Option<String>,
    /// Login method: password, publickey, or sign-on for the portal. By default any will do.
    #[arg(long)]
    method: Option<String>,
    /// Operation to check, such as upload or delete_files. Default: list, if a folder is given.
    #[arg(long)]
    permission: Option<String>,
    /// Folder as the user sees it. Default: /.
    #[arg(long)]
    folder: Option<String>,
    /// Name in the folder, to check against the file patterns and the stored files.
    #[arg(long)]
    file: Option<String>,
    /// Checks FTP without TLS.
    #[arg(long)]
    no_tls: bool,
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
        no_tls: arguments.no_tls,
    };
    let answer = client.users().check_access(request).await?.into_inner();
    let row = |v1::AccessFinding { check, allowed, rule, source, source_name }: &_| json!({"check": check, "allowed": allowed, "rule": rule, "source": source, "source_name": source_name});
    let findings = Vec::from_iter(answer.findings.iter().map(row));
    let verdict = if answer.allowed { "allowed" } else { "refused" };
    let text = format!("{verdict}\n{}", table(&["check", "allowed", "rule"], &findings));
    Ok(Output::preformatted(json!({"allowed": answer.allowed, "findings": findings}), text)
        .with_warnings(&answer.warnings))
}

pub(super) async fn update(client: &Client, change: UserEdit) -> Result<Output, CliError> {
    let sets_retention = change.mask.iter().any(|field| field == "rules.retention");
    crate::preview::output(client.users().preview_update(change.request(client)).await, sets_retention)
}
