//! The `flotilla authority` commands, which manage the authorities of SSH user certificates.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use flotilla_proto::admin::v1;

use super::connect::Client;
use super::failure::CliError;
use super::output::{Output, to_json};
use super::secret;

#[derive(Subcommand, Clone, Debug)]
pub enum AuthorityCommand {
    /// Trusts an authority for all users who have --allow-certificates.
    Add {
        name: String,
        /// File that holds the authority's public key; - is stdin.
        #[arg(long)]
        key_file: PathBuf,
    },
    /// Lists the authorities with their revocations.
    List,
    /// Revokes certificates for good, and ends their sessions.
    Revoke {
        name: String,
        /// Serial numbers, or fingerprints of certified keys (SHA256:…), as `ssh-keygen -L` shows them.
        #[arg(required = true)]
        certificates: Vec<String>,
    },
    /// Removes an authority with its revocations, and ends the sessions of its certificates.
    Remove { name: String },
}

pub(super) async fn run(client: &Client, command: AuthorityCommand) -> Result<Output, CliError> {
    let (mut service, request_id) = (client.credentials(), client.request_id.clone());
    let (what, result) = match command {
        AuthorityCommand::List => {
            let rows = service.list_authorities(v1::ListAuthoritiesRequest {}).await?.into_inner().authorities;
            return Ok(Output::many(&["name", "fingerprint", "revoked"], rows.into_iter().map(to_json).collect()));
        }
        AuthorityCommand::Add { name, key_file } => {
            let request = v1::AddAuthorityRequest { name, public_key: public_key(&key_file)?, request_id };
            ("the authority is added", client.changed(service.add_authority(request).await)?.result)
        }
        AuthorityCommand::Revoke { name, certificates } => {
            let request = v1::RevokeCertificatesRequest { authority: name, certificates, request_id };
            ("the certificates are revoked", client.changed(service.revoke_certificates(request).await)?.result)
        }
        AuthorityCommand::Remove { name } => {
            let request = v1::RemoveAuthorityRequest { name, request_id };
            ("the authority is removed", client.changed(service.remove_authority(request).await)?.result)
        }
    };
    Ok(Output::changed(what, result))
}

/// Reads a public key. A private key must not leave this machine, so the check happens here too.
fn public_key(file: &Path) -> Result<String, CliError> {
    let invalid = |why: String| CliError::usage(format!("--key-file needs a public key: {why}"));
    let lines = flotilla_auth::key::file::read(&secret::read_file("--key-file", file)?)
        .map_err(|error| invalid(error.to_string()))?;
    let [line] = <[String; 1]>::try_from(lines).map_err(|_| invalid("the file has several lines".into()))?;
    flotilla_auth::PublicKey::parse_line(&line).map(|_| line).map_err(|error| invalid(error.to_string()))
}
