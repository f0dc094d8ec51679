//! The `flotilla host-key` commands, which list, rotate and import the cluster's SSH host keys.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use flotilla_auth::text;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::connect::Client;
use super::failure::CliError;
use super::output::{Data, Output};

#[derive(Subcommand, Clone, Debug)]
pub enum HostKeyCommand {
    /// Lists the host keys with their fingerprints, as clients see them.
    List,
    /// Replaces all host keys by new ones. Clients that know the old ones will warn until their known_hosts is changed.
    Rotate {
        /// Confirms that clients may warn about the changed keys.
        #[arg(long)]
        yes: bool,
    },
    /// Imports another server's host keys, so that its clients see no warning. Each replaces the current key of its
    /// type.
    Import {
        /// Private keys, such as /etc/ssh/ssh_host_ed25519_key.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        /// Drops the current keys of other types.
        #[arg(long)]
        only: bool,
        /// Accepts an RSA key, although signature timing may leak it (RUSTSEC-2023-0071).
        #[arg(long)]
        allow_rsa: bool,
    },
}

const COLUMNS: &[&str] = &["algorithm", "fingerprint", "public_key"];

pub(super) async fn run(client: &Client, command: HostKeyCommand) -> Result<Output, CliError> {
    match command {
        HostKeyCommand::List => {
            let answer = client.membership().list_host_keys(v1::ListHostKeysRequest {}).await?.into_inner();
            Ok(Output::many(COLUMNS, answer.host_keys.iter().map(to_json).collect()))
        }
        HostKeyCommand::Rotate { yes: false } => Err(CliError::usage(
            "every client that knows the present host keys will warn and may refuse to connect: repeat with --yes",
        )),
        HostKeyCommand::Rotate { yes: true } => {
            let request = v1::RotateHostKeysRequest { request_id: client.request_id.clone() };
            Ok(replaced(client.changed(client.membership().rotate_host_keys(request).await)?))
        }
        HostKeyCommand::Import { files, only, allow_rsa } => {
            let private_keys = files.iter().map(|file| private_key(file)).collect::<Result<_, _>>()?;
            let request =
                v1::ImportHostKeysRequest { private_keys, only, allow_rsa, request_id: client.request_id.clone() };
            let answer = client.changed(client.membership().import_host_keys(request).await)?;
            let risk = answer.host_keys.iter().any(|key| key.algorithm == "ssh-rsa").then_some(flotilla_ssh::RSA_RISK);
            let others = (answer.host_keys.len() > files.len()).then_some(OTHER_TYPES);
            Ok(risk.into_iter().chain(others).fold(replaced(answer), Output::with_note))
        }
    }
}

const OTHER_TYPES: &str =
    "keys of other types stay. A client may prefer one that the old server did not have, and warn: --only drops them";

fn replaced(answer: v1::RotateHostKeysResponse) -> Output {
    let changed =
        Output::changed("the host keys are replaced, on every node from its next connection on", answer.result);
    changed.with(Data::Many(COLUMNS, answer.host_keys.iter().map(to_json).collect()))
}

fn private_key(file: &Path) -> Result<String, CliError> {
    let bad = |why: &dyn std::fmt::Display| CliError::usage(format!("{}: {why}", file.display()));
    let pem = text::read_small(file).map_err(|error| bad(&error))?;
    if !pem.contains("PRIVATE KEY") {
        return Err(bad(&"no private key; it is in the file without .pub"));
    }
    Ok(text::lines(&pem).map(str::trim).filter(|line| !line.is_empty()).flat_map(|line| [line, "\n"]).collect())
}

fn to_json(key: &v1::HostKey) -> Value {
    json!({"algorithm": key.algorithm, "fingerprint": key.fingerprint, "public_key": key.public_key})
}
