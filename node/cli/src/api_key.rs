//! `flotilla api-key …`: keys for programs that act for an admin.

use base64::Engine;
use clap::Subcommand;
use flotilla_api::human::date;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::connect::Client;
use super::failure::CliError;
use super::output::{Data, Output};

#[derive(Subcommand, Clone, Debug)]
pub enum ApiKeyCommand {
    /// Creates a key and prints it once. Clients send it like a token, or in the header `X-SFTPGO-API-KEY`.
    Add {
        /// The key's id.
        id: String,
        /// The admin that the key acts as. Without this option, callers append an admin's name (ID.KEY.ADMIN), and that
        /// admin must allow API key authentication.
        #[arg(long)]
        admin: Option<String>,
        /// Display name.
        #[arg(long, default_value = "")]
        name: String,
        /// Free-text description.
        #[arg(long, default_value = "")]
        description: String,
        /// The last valid day (2027-01-31, UTC), or the time of expiry ("2027-01-31 18:00").
        #[arg(long, default_value = "never", value_parser = date::parse, value_name = "DATE")]
        expires_at: u64,
    },
    /// Lists keys without their secrets.
    List,
    /// Revokes a key: it is refused at its next call, on every node.
    Remove { id: String },
}

pub(super) async fn run(client: &Client, command: ApiKeyCommand) -> Result<Output, CliError> {
    match command {
        ApiKeyCommand::Add { id, admin, name, description, expires_at } => {
            let text = base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
            let admin = admin.unwrap_or_default();
            let api_key = v1::ApiKey { id: id.clone(), name, description, admin, expires_at, ..Default::default() };
            let request = v1::CreateApiKeyRequest {
                api_key: Some(api_key),
                hash: Sha256::digest(text.as_bytes()).to_vec(),
                request_id: client.request_id.clone(),
            };
            let again = format!("flotilla api-key remove {id}, then run it again");
            let answer = client.tokens().create_api_key(request).await;
            let answer = answer.map_err(|status| CliError::of_secret(status, &again))?.into_inner();
            let output = Output::changed(&format!("API key {id} is created"), answer.result);
            Ok(output.with(Data::Line(format!("{id}.{text}"))))
        }
        ApiKeyCommand::List => {
            let rows = all(client).await?.iter().map(to_json).collect();
            Ok(Output::many(&["id", "name", "admin", "expires_at", "revision"], rows))
        }
        ApiKeyCommand::Remove { id } => {
            let request =
                v1::DeleteApiKeyRequest { id: id.clone(), request_id: client.request_id.clone(), ..Default::default() };
            let answer = client.changed(client.tokens().delete_api_key(request).await)?;
            Ok(Output::changed(&format!("API key {id} is revoked"), answer.result))
        }
    }
}

pub(super) async fn all(client: &Client) -> Result<Vec<v1::ApiKey>, CliError> {
    let (mut keys, mut token) = (Vec::new(), String::new());
    loop {
        let page = Some(v1::Page { size: 1000, token, consistency: 0 });
        let page = client.tokens().list_api_keys(v1::ListApiKeysRequest { page }).await?.into_inner();
        keys.extend(page.api_keys);
        if page.next_page_token.is_empty() {
            return Ok(keys);
        }
        token = page.next_page_token;
    }
}

fn to_json(key: &v1::ApiKey) -> Value {
    json!({
        "id": key.id,
        "name": key.name,
        "description": key.description,
        "admin": key.admin,
        "expires_at": key.expires_at,
        "created_at": key.created_at,
        "updated_at": key.updated_at,
        "revision": key.revision,
    })
}
