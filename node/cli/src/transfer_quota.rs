//! The `flotilla transfer-quota` commands, which show and reset a user's transfer counters.

use clap::Subcommand;
use flotilla_proto::admin::v1;
use serde_json::json;

use super::connect::Client;
use super::failure::CliError;
use super::output::Output;

#[derive(Subcommand, Clone, Debug)]
pub enum TransferQuotaCommand {
    /// Shows what a user has transferred, and the limits.
    Show { username: String },
    /// Sets a user's counters to zero.
    Reset { username: String },
}

pub(super) async fn run(client: &Client, command: TransferQuotaCommand) -> Result<Output, CliError> {
    match command {
        TransferQuotaCommand::Show { username } => {
            let request = v1::GetTransferUsageRequest { username };
            let usage = client.transfer_quotas().get_transfer_usage(request).await?.into_inner();
            let limit = |bytes: u64| (bytes > 0).then_some(bytes);
            Ok(Output::one(json!({
                "used_upload_size": usage.used_upload_bytes,
                "used_download_size": usage.used_download_bytes,
                "max_upload_size": limit(usage.upload_bytes),
                "max_download_size": limit(usage.download_bytes),
                "max_total_size": limit(usage.total_bytes),
                "monthly": usage.monthly,
            })))
        }
        TransferQuotaCommand::Reset { username } => {
            let request_id = client.request_id.clone();
            let request = v1::SetTransferUsageRequest { username, request_id, ..Default::default() };
            let answer = client.transfer_quotas().set_transfer_usage(request).await;
            let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
            Ok(Output::changed("the counters are reset", answer.result))
        }
    }
}
