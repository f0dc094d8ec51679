//! `flotilla token …`. Tokens are generated locally, and the cluster receives only their hashes.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use base64::Engine;
use clap::Subcommand;
use flotilla_api::human::date;
use flotilla_proto::admin::v1;
use serde_json::json;
use sha2::{Digest, Sha256};

use super::connect::Client;
use super::failure::CliError;
use super::output::{Data, Output};

#[derive(Subcommand, Clone, Debug)]
pub enum TokenCommand {
    /// Creates a token and prints it once, or writes it to a file.
    #[command(name = "add")]
    Create {
        name: String,
        /// Admin permission, such as view_users, or '*' for all. Can be repeated.
        #[arg(long = "permission", required = true)]
        permissions: Vec<String>,
        /// The last valid day (2027-01-31, UTC), or the time of expiry ("2027-01-31 18:00").
        #[arg(long, default_value = "never", value_parser = date::parse, value_name = "DATE")]
        expires_at: u64,
        /// New file (mode 0600) for the token instead of stdout.
        #[arg(long)]
        out: Option<PathBuf>,
    },
    /// Makes a token or an API key last, which a person has made after a sign-on. Its secret stays.
    ///
    /// It then no longer ends with that person or its admin. Run this on a node, or after a login by password.
    Keep {
        /// The token's name, or key:ID for an API key.
        name: String,
        /// The last valid day (2027-01-31, UTC), or the time of expiry ("2027-01-31 18:00").
        #[arg(long, default_value = "never", value_parser = date::parse, value_name = "DATE")]
        expires_at: u64,
    },
    /// Lists names and permissions.
    List,
    /// Replaces a lost admin token and revokes the old one. Run it on a node, with access to the data folder.
    Reset {
        /// The token's name. The default is the token that `init` and `dev` create.
        #[arg(long, default_value = flotilla_api::FIRST_TOKEN)]
        name: String,
        /// The node's data folder.
        #[arg(long)]
        data: PathBuf,
        /// New file (mode 0600) for the token instead of stdout.
        #[arg(long)]
        out: Option<PathBuf>,
    },
    /// Revokes a token: it is refused at its next call, on every node.
    #[command(name = "remove")]
    Delete { name: String },
}

pub(super) async fn run(client: &Client, command: TokenCommand) -> Result<Output, CliError> {
    match command {
        TokenCommand::Create { name, permissions, expires_at, out } => {
            let token = v1::Token { name, permissions, expires_at, ..v1::Token::default() };
            create(client, token, out).await
        }
        TokenCommand::Keep { name, expires_at } => {
            let done = format!("token {name} is kept");
            let request = v1::KeepTokenRequest { name, expires_at, request_id: client.request_id.clone() };
            Ok(Output::changed(&done, client.changed(client.tokens().keep_token(request).await)?.result))
        }
        TokenCommand::List => {
            let answer = client.tokens().list_tokens(v1::ListTokensRequest {}).await?.into_inner();
            let shown = |token: &v1::Token| {
                json!({
                    "name": token.name,
                    "permissions": token.permissions,
                    "expires_at": token.expires_at,
                    "revision": token.revision,
                })
            };
            let rows = answer.tokens.iter().map(shown).collect();
            Ok(Output::many(&["name", "permissions", "expires_at", "revision"], rows))
        }
        TokenCommand::Reset { .. } => Err(CliError::usage("a token is reset through a node's data folder")),
        TokenCommand::Delete { name } => {
            let request = v1::DeleteTokenRequest {
                name: name.clone(),
                request_id: client.request_id.clone(),
                ..Default::default()
            };
            let answer = client.tokens().delete_token(request).await;
            let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
            Ok(Output::changed(&format!("token {name} is revoked"), answer.result))
        }
    }
}

/// Replaces the admin token `name`, through the Unix socket in the node's data folder. Access to that folder is the
/// only authorization needed.
pub(super) async fn reset(
    name: String,
    data: &Path,
    out: Option<PathBuf>,
    globals: super::Globals,
) -> Result<Output, CliError> {
    let endpoint = format!("{}{}", super::connect::UNIX_PREFIX, data.join(flotilla_api::LOCAL_SOCKET).display());
    let client = Client::connect(&super::Globals { endpoint: Some(endpoint), token_file: None, ..globals }).await?;
    let text = generate_token(out.as_deref())?;
    let done = replace(&client, &name, &text).await;
    token_output(done, &name, text, out)
}

/// Replaces the admin token `name` with a new token that has the secret `text` and all permissions. The old token is
/// deleted first, and stays revoked even if the new token cannot be created.
async fn replace(client: &Client, name: &str, text: &str) -> Result<Option<v1::ChangeResult>, CliError> {
    const AGAIN: &str = "run it again, with another --out";
    let request = v1::DeleteTokenRequest { name: name.to_owned(), ..Default::default() };
    match client.tokens().delete_token(request).await {
        Err(status) if status.code() != tonic::Code::NotFound => return Err(CliError::of_secret(status, AGAIN)),
        _ => {}
    }
    let token = v1::Token { name: name.to_owned(), permissions: vec!["*".to_owned()], ..v1::Token::default() };
    store(client, token, text, AGAIN).await
}

async fn create(client: &Client, token: v1::Token, out: Option<PathBuf>) -> Result<Output, CliError> {
    let name = token.name.clone();
    let text = generate_token(out.as_deref())?;
    let again = format!("flotilla token remove {name}, then run it again, with another --out");
    let done = store(client, token, &text, &again).await;
    token_output(done, &name, text, out)
}

/// Generates a token and writes it to the file `out`, if given. This happens before the cluster registers the token, so
/// a failed write cannot leave a valid token with no copy.
fn generate_token(out: Option<&Path>) -> Result<String, CliError> {
    let text = base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
    out.map(|path| write_secret(path, &text)).transpose()?;
    Ok(text)
}

async fn store(
    client: &Client,
    token: v1::Token,
    text: &str,
    again: &str,
) -> Result<Option<v1::ChangeResult>, CliError> {
    let hash = Sha256::digest(text.as_bytes()).to_vec();
    let request = v1::CreateTokenRequest { token: Some(token), hash, request_id: client.request_id.clone() };
    let answer = client.tokens().create_token(request).await;
    answer.map(|answer| answer.into_inner().result).map_err(|status| CliError::of_secret(status, again))
}

/// Builds the output of a command that creates a token. The token is printed unless it was written to the file `out`.
/// If the token was certainly not created, removes that file.
fn token_output(
    done: Result<Option<v1::ChangeResult>, CliError>,
    name: &str,
    text: String,
    out: Option<PathBuf>,
) -> Result<Output, CliError> {
    if let (Err(failure), Some(path)) = (&done, &out)
        && !failure.outcome_unknown
    {
        // Best effort: a leftover file holds no valid token.
        let _ = std::fs::remove_file(path);
    }
    let output = Output::changed(&format!("token {name} is created"), done?);
    Ok(if out.is_some() { output } else { output.with(Data::Line(text)) })
}

fn write_secret(path: &Path, text: &str) -> Result<(), CliError> {
    let file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let written = file.and_then(|mut file| {
        file.write_all(format!("{text}\n").as_bytes())?;
        file.sync_all()
    });
    written.map_err(|error| CliError::usage(format!("--out {}: {error}", path.display())))
}
