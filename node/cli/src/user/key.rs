//! `flotilla user key …`. Each edit is a read-modify-write that is conditional on the user's revision.

use std::path::PathBuf;

use clap::Subcommand;
use flotilla_auth::PublicKey;
use serde_json::json;

use super::UserEdit;
use crate::connect::Client;
use crate::failure::CliError;
use crate::output::Output;
use crate::user_fields::key_lines;

#[derive(Subcommand, Clone, Debug)]
pub enum KeyCommand {
    /// Lists a user's keys with their fingerprints and their last use.
    List { username: String },
    /// Adds the public keys in a file, one per line as in authorized_keys.
    #[command(after_help = "Example:\n  flotilla user key add partner new.pub")]
    Add { username: String, file: PathBuf },
    /// Removes a key. Sessions opened with it end.
    Remove {
        username: String,
        /// The key's fingerprint (SHA256:…), as shown by `list` and `ssh-keygen -l`.
        fingerprint: String,
    },
}

pub(super) async fn run(client: &Client, command: KeyCommand) -> Result<Output, CliError> {
    match command {
        KeyCommand::List { username } => {
            let user = super::get(client, username).await?;
            let row = |line: &String| {
                let fingerprint = fingerprint(line);
                let last_used = user.keys_last_used.get(&fingerprint).unwrap_or(&0);
                json!({"fingerprint": fingerprint, "key": line, "last_used": last_used})
            };
            Ok(Output::many(&["fingerprint", "key", "last_used"], user.public_keys.iter().map(row).collect()))
        }
        KeyCommand::Add { username, file } => {
            let added = key_lines(&file)?;
            let change = |keys: &mut Vec<String>| {
                let before = keys.len();
                for line in added {
                    let is_new = keys.iter().all(|key| fingerprint(key) != fingerprint(&line));
                    keys.extend(is_new.then_some(line));
                }
                if keys.len() > before { Ok(()) } else { Err(CliError::other("the user has these keys already")) }
            };
            edit(client, username, change).await
        }
        KeyCommand::Remove { username, fingerprint: wanted } => {
            let change = |keys: &mut Vec<String>| {
                let before = keys.len();
                keys.retain(|line| fingerprint(line) != wanted);
                if keys.len() < before { Ok(()) } else { Err(CliError::not_found(format!("no key {wanted}"))) }
            };
            edit(client, username, change).await
        }
    }
}

async fn edit(
    client: &Client,
    username: String,
    change: impl FnOnce(&mut Vec<String>) -> Result<(), CliError>,
) -> Result<Output, CliError> {
    let mut keys = super::get(client, username.clone()).await?;
    change(&mut keys.public_keys)?;
    let mut wanted = UserEdit::of(&username);
    wanted.expected_revision = Some(keys.revision);
    wanted.user.public_keys = keys.public_keys;
    wanted.mask.push("public_keys".to_owned());
    super::update(client, wanted, &format!("keys of {username} are changed")).await
}

fn fingerprint(line: &str) -> String {
    PublicKey::parse_line(line).map_or_else(|error| error.to_string(), |key| key.fingerprint())
}
