//! The options and the command that make the folders of a user's permissions.

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser};
use flotilla_api::human::value::sanitize;
use flotilla_api::service::records::presets::PRESETS;
use flotilla_proto::admin::v1;
use serde_json::json;

use crate::connect::Client;
use crate::failure::CliError;
use crate::output::Output;

#[derive(Args, Clone, Debug)]
pub struct FolderOptions {
    /// Starts with these permissions, and makes their folders. --permission adds or replaces single entries.
    #[arg(long, value_parser = presets())]
    pub(super) preset: Option<String>,
    /// Makes the home and the folders that the permissions name.
    #[arg(long)]
    pub(super) make_folders: bool,
}

fn presets() -> PossibleValuesParser {
    PossibleValuesParser::new(PRESETS.map(|preset| PossibleValue::new(preset.name).help(preset.summary)))
}

/// Fails unless the node confirms that a new user's folders exist.
pub(super) fn require_made(username: &str, answer: &v1::UserChange) -> Result<(), CliError> {
    if answer.folders_made == Some(true) {
        return Ok(());
    }

    let why = answer.result.as_ref().map(|result| result.warnings.join("; ")).unwrap_or_default();
    Err(CliError::other(format!("user {username} is created; {why}; `flotilla user make-folders` tries again")))
}

pub(super) async fn make(client: &Client, username: String) -> Result<Output, CliError> {
    let v1::MakeFoldersResponse { made, warnings } =
        client.users().make_folders(v1::MakeFoldersRequest { username }).await?.into_inner();
    let text = match made.is_empty() {
        true if warnings.is_empty() => "all folders exist\n".to_owned(),
        true => "no folder was made\n".to_owned(),
        false => format!("made {}\n", sanitize(&made.join(", "))),
    };
    Ok(Output::preformatted(json!({"made": made}), text).with_warnings(&warnings))
}
