//! The `flotilla quota` commands, which show usage, set limits and request usage scans.

use std::time::Duration;

use clap::Subcommand;
use flotilla_proto::admin::v1;

use super::connect::Client;
use super::failure::CliError;
use super::output::{Data, Output, to_json};
use super::progress::{self, FollowOutcome};
use super::user;

#[derive(Subcommand, Clone, Debug)]
pub enum QuotaCommand {
    /// Shows limits and usage.
    Show { username: String },
    /// Sets limits; 0 = unlimited. A lowered limit is in effect when the command returns.
    #[command(group = clap::ArgGroup::new("limit").required(true).multiple(true))]
    #[command(after_help = "Example:\n  flotilla quota set partner --size 10GiB --files 5000")]
    Set {
        username: String,
        /// Size limit, in bytes or with a unit: 10MiB.
        #[arg(long, value_parser = crate::values::size, group = "limit")]
        size: Option<u64>,
        /// Maximum number of files and symlinks.
        #[arg(long, group = "limit")]
        files: Option<u64>,
    },
    /// Requests a scan that recounts a user's usage. The home can stay in use meanwhile.
    #[command(after_help = "Examples:\n  flotilla quota scan partner --wait\n  flotilla quota scan --all")]
    Scan {
        #[arg(required_unless_present = "all")]
        username: Option<String>,
        /// Scans the homes of all users. `quota scans` shows the progress.
        #[arg(long, conflicts_with_all = ["username", "wait"])]
        all: bool,
        /// Scans without waiting until the processes of stopped nodes are known to have exited. Later in-place writes
        /// by such a process are not counted.
        #[arg(long)]
        force: bool,
        /// Waits for the scan and shows its result.
        #[arg(long)]
        wait: bool,
        /// Timeout for --wait, in seconds.
        #[arg(long, default_value_t = 600, requires = "wait", value_parser = clap::value_parser!(u64).range(1..=86_400))]
        timeout: u64,
    },
    /// Lists the users whose home waits for a scan or is being scanned.
    Scans,
}

const COLUMNS: &[&str] = &["username", "home_dir", "used_size", "used_files", "scanning", "scan_waits_for"];

pub(super) async fn run(client: &Client, command: QuotaCommand) -> Result<Output, CliError> {
    match command {
        QuotaCommand::Show { username } => Ok(Output::one(to_json(&get(client, &username).await?))),
        QuotaCommand::Set { username, size, files } => set(client, username, size, files).await,
        QuotaCommand::Scan { username: None, force, .. } => scan_all(client, force).await,
        QuotaCommand::Scan { username: Some(username), force, wait, timeout, .. } => {
            let wait = wait.then(|| Duration::from_secs(timeout));
            scan(client, username, force, wait).await
        }
        QuotaCommand::Scans => {
            let answer = client.quotas().list_scans(v1::ListScansRequest {}).await?.into_inner();
            Ok(Output::many(COLUMNS, answer.quotas.iter().map(to_json).collect()))
        }
    }
}

async fn get(client: &Client, username: &str) -> Result<v1::Quota, CliError> {
    let request = v1::GetQuotaRequest { username: username.to_owned(), consistency: 0 };
    Ok(client.quotas().get_quota(request).await?.into_inner().quota.unwrap_or_default())
}

async fn scan(client: &Client, username: String, force: bool, wait: Option<Duration>) -> Result<Output, CliError> {
    let request = v1::ScanQuotaRequest { username: username.clone(), request_id: client.request_id.clone(), force };
    let answer = client.quotas().scan_quota(request).await;
    let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
    let requested_index = answer.result.as_ref().map_or(0, |result| result.log_index);
    let mut output = Output::changed(&format!("a scan of {username} is requested"), answer.result);
    if force {
        output.notes.push(
            "forced: it does not wait for processes of stopped nodes; their later in-place writes are not counted"
                .to_owned(),
        );
    }
    let Some(wait) = wait else { return Ok(output) };
    let request = v1::WatchScanRequest { username: username.clone(), after_log_index: requested_index };
    let stream = client.quotas().watch_scan(request).await?.into_inner();
    if let FollowOutcome::TimedOut(progress) = progress::follow(&format!("scan of {username}"), stream, wait).await? {
        let why = if progress.waits_for.is_empty() { progress.stage } else { progress.waits_for };
        return Err(CliError::other(format!("the scan of {username} is not done after {} s: {why}", wait.as_secs())));
    }
    let quota = get(client, &username).await?;
    if quota.last_scan_index <= requested_index {
        return Err(CliError::other(format!("no scan of {username} is pending any more, and none was done")));
    }
    output.notes.push(format!("scanned: {} bytes in {} files", quota.used_size, quota.used_files));
    Ok(output.with(Data::One(to_json(&quota))))
}

async fn scan_all(client: &Client, force: bool) -> Result<Output, CliError> {
    let names = user::all(client, false, |user| user.username.clone()).await?;
    let ask = async |username: &String| {
        let request = v1::ScanQuotaRequest { username: username.clone(), request_id: String::new(), force };
        match client.quotas().scan_quota(request).await {
            Err(status) if status.code() != tonic::Code::NotFound => Err(status),
            _ => Ok(()),
        }
    };
    for batch in names.chunks(16) {
        futures::future::try_join_all(batch.iter().map(ask)).await?;
    }
    Ok(Output::done(format!("scans of {} users are requested", names.len())))
}

async fn set(client: &Client, username: String, size: Option<u64>, files: Option<u64>) -> Result<Output, CliError> {
    let mut change = user::UserEdit::of(&username);
    if let Some(bytes) = size {
        change.user.quota_size = bytes;
        change.mask.push("quota_size".to_owned());
    }
    if let Some(files) = files {
        change.user.quota_files = files;
        change.mask.push("quota_files".to_owned());
    }
    user::update(client, change, &format!("quota of {username} is set")).await
}
