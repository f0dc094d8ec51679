//! The `flotilla host-key` commands, which list and change the cluster's SSH host keys.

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
    /// Generates a successor for each host key, and announces it to clients. A key of a new type is in use at once.
    #[command(after_help = "Examples:\n  flotilla host-key add\n  flotilla host-key add --type rsa")]
    Add {
        /// Only keys of this type. Can be repeated. Signature timing may leak an RSA key (RUSTSEC-2023-0071).
        #[arg(long = "type", value_name = "TYPE", value_parser = ["ed25519", "ecdsa", "rsa"], ignore_case = true)]
        types: Vec<String>,
    },
    /// Removes the host keys that have a successor, once all known clients have stored the successors.
    Retire {
        /// Removes these keys instead. An announced key can be withdrawn in this way.
        fingerprints: Vec<String>,
        /// Removes the keys although some clients may then warn about a changed host key.
        #[arg(long)]
        force: bool,
    },
    /// Replaces all host keys at once. Clients that know the old ones will warn until their known_hosts is changed.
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

const COLUMNS: &[&str] = &["algorithm", "fingerprint", "public_key", "state"];

pub(super) async fn run(client: &Client, command: HostKeyCommand) -> Result<Output, CliError> {
    match command {
        HostKeyCommand::List => {
            let answer = client.membership().list_host_keys(v1::ListHostKeysRequest {}).await?.into_inner();
            Ok(Output::many(COLUMNS, answer.host_keys.iter().map(to_json).collect()))
        }
        HostKeyCommand::Add { types } => {
            let request = v1::AddHostKeysRequest { types: types.clone(), request_id: client.request_id.clone() };
            let answer = client.changed(client.membership().add_host_keys(request).await)?;
            let has_successor = |kind: &String| {
                answer.host_keys.iter().any(|key| key.next && key.algorithm.contains(&kind.to_lowercase()))
            };
            let next = (types.is_empty() || types.iter().any(has_successor)).then_some(NEXT_STEPS);
            let first = (!types.iter().all(has_successor)).then_some(NEW_TYPE);
            let notes = [rsa_risk(&answer), first, next];
            Ok(notes.into_iter().flatten().fold(changed("added", answer), Output::with_note))
        }
        HostKeyCommand::Retire { fingerprints, force } => {
            let request = v1::RetireHostKeysRequest { fingerprints, force, request_id: client.request_id.clone() };
            Ok(changed("retired", client.changed(client.membership().retire_host_keys(request).await)?))
        }
        HostKeyCommand::Rotate { yes: false } => Err(CliError::usage(
            "every client that knows the present host keys will warn and may refuse to connect: repeat with --yes, \
             or announce new keys first with `flotilla host-key add`",
        )),
        HostKeyCommand::Rotate { yes: true } => {
            let request = v1::RotateHostKeysRequest { request_id: client.request_id.clone() };
            Ok(changed("replaced", client.changed(client.membership().rotate_host_keys(request).await)?))
        }
        HostKeyCommand::Import { files, only, allow_rsa } => {
            let private_keys = files.iter().map(|file| private_key(file)).collect::<Result<_, _>>()?;
            let request =
                v1::ImportHostKeysRequest { private_keys, only, allow_rsa, request_id: client.request_id.clone() };
            let answer = client.changed(client.membership().import_host_keys(request).await)?;
            let others = (answer.host_keys.len() > files.len()).then_some(OTHER_TYPES);
            Ok(rsa_risk(&answer).into_iter().chain(others).fold(changed("replaced", answer), Output::with_note))
        }
    }
}

const OTHER_TYPES: &str =
    "keys of other types stay. A client may prefer one that the old server did not have, and warn: --only drops them";
const NEW_TYPE: &str = "a client that prefers the new type to the one that it knows may warn";
const NEXT_STEPS: &str =
    "`flotilla login clients` shows who has the announced keys. Then run `flotilla host-key retire`";

fn rsa_risk(answer: &v1::RotateHostKeysResponse) -> Option<&'static str> {
    answer.host_keys.iter().any(|key| key.algorithm == "ssh-rsa").then_some(flotilla_auth::algorithms::RSA_RISK)
}

fn changed(how: &str, answer: v1::RotateHostKeysResponse) -> Output {
    let text = format!("the host keys are {how}, on every node from its next connection on");
    Output::changed(&text, answer.result).with(Data::Many(COLUMNS, answer.host_keys.iter().map(to_json).collect()))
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
    let state = if key.next { "announced" } else { "in use" };
    json!({"algorithm": key.algorithm, "fingerprint": key.fingerprint, "public_key": key.public_key, "state": state})
}
