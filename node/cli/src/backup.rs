//! `flotilla backup`: saves, inspects and restores a consistent snapshot of the replicated state.

mod read;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use flotilla_api::backup::file::{self, Manifest};
use flotilla_api::backup::history::Coverage;
use flotilla_api::backup::seal::BackupKey;
use flotilla_model::State;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::save_backup_response::Part;
use serde_json::{Value, json};

pub use self::read::{gap_notes, load_key, read_history, read_state};
use super::connect::Client;
use super::failure::CliError;
use super::output::Output;
use super::progress::ProgressBar;
use super::{Globals, Machine, RestoreArgs};

/// The timeout for each message of the backup stream.
const PART_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);

#[derive(Subcommand, Clone, Debug)]
pub enum BackupCommand {
    /// Saves users, quotas, settings and encrypted secrets. The users' files are not included.
    #[command(after_help = "Example:\n  flotilla backup save flotilla.backup --key-file backup.key")]
    Save {
        /// The file to create. It must not exist.
        file: PathBuf,
        /// Encrypts the backup with the key in this file (mode 0600): 64 hexadecimal digits, as from
        /// `openssl rand -hex 32`.
        #[arg(long)]
        key_file: Option<PathBuf>,
        /// Includes the whole history. By default only the recent events and the changes by admins are saved.
        #[arg(long)]
        with_history: bool,
    },
    /// Verifies a backup and summarizes its contents. Needs no cluster, and touches no storage.
    Inspect {
        file: PathBuf,
        /// File with the key of an encrypted backup. Without it, only the manifest can be read.
        #[arg(long)]
        key_file: Option<PathBuf>,
        /// File with the cluster key. With it, the command checks that every secret opens.
        #[arg(long)]
        cluster_key_file: Option<PathBuf>,
    },
    /// Creates a new one-node cluster from a backup.
    Restore(RestoreArgs),
}

pub(super) async fn run(command: BackupCommand, globals: &Globals, machine: &Machine) -> Result<Output, CliError> {
    match command {
        BackupCommand::Save { file, key_file, with_history } => {
            save(&Client::connect(globals).await?, &file, key_file, with_history).await
        }
        BackupCommand::Inspect { file, key_file, cluster_key_file } => {
            inspect(&file, key_file.as_deref(), cluster_key_file.as_deref(), machine).map_err(failed)
        }
        BackupCommand::Restore(arguments) => {
            let notes = (machine.restore)(&arguments).map_err(failed)?;
            Ok(Output::from_notes(notes))
        }
    }
}

fn failed(error: anyhow::Error) -> CliError {
    CliError::other(format!("{error:#}"))
}

/// Saves a backup to `file`. Removes the file on failure.
async fn save(client: &Client, file: &Path, key_file: Option<PathBuf>, with_history: bool) -> Result<Output, CliError> {
    let key = key_file.as_deref().map(load_key).transpose().map_err(failed)?;
    let out = file::create(file).map_err(failed)?;
    match receive(client, out, key.as_ref(), with_history).await {
        Ok((manifest, end)) => {
            let about = json!({
                "file": file.display().to_string(), "bytes": end.bytes, "cluster_id": manifest.cluster_id,
                "log_index": manifest.log_index, "users": manifest.users, "encrypted": key.is_some(),
            });
            let missing = end.missing.iter().map(|gap| gap.first..=gap.last).collect();
            Ok(summary(about, with_history.then_some(Coverage { events: end.events, missing })).with_note(
                "the cluster key is not in the backup: keep a copy of a node's identity/cluster.key elsewhere, \
                     and copy it again after each `cluster remove`",
            ))
        }
        Err(failure) => {
            let _ = std::fs::remove_file(file);
            Err(failure)
        }
    }
}

async fn receive(
    client: &Client,
    out: std::io::BufWriter<std::fs::File>,
    key: Option<&BackupKey>,
    with_history: bool,
) -> Result<(v1::BackupManifest, v1::BackupEnd), CliError> {
    let mut parts = client.backups().save_backup(v1::SaveBackupRequest { with_history }).await?.into_inner();
    let Some(Part::Manifest(manifest)) = next(&mut parts).await? else {
        return Err(truncated_error());
    };
    let mut writer = file::Writer::new(out, Manifest::from(&manifest), key).map_err(failed)?;
    let (mut bar, mut received) = (ProgressBar::new("backup"), 0);
    let end = loop {
        let written = match next(&mut parts).await? {
            Some(Part::Chunk(chunk)) => writer.chunk(&chunk).map(|()| chunk.len()),
            Some(Part::History(chunk)) => writer.history_chunk(&chunk).map(|()| chunk.len()),
            Some(Part::End(end)) => break end,
            _ => return Err(truncated_error()),
        };
        received += written.map_err(failed)? as u64;
        bar.bytes("receiving", received, 0);
    };
    let (out, chunks, bytes) = writer.finish().map_err(failed)?;
    if (chunks, bytes) != (end.chunks, end.bytes) {
        return Err(truncated_error());
    }
    let synced = out.into_inner().map_err(std::io::IntoInnerError::into_error).and_then(|file| file.sync_all());
    synced.map_err(|error| CliError::other(format!("writing the backup: {error}")))?;
    Ok((manifest, end))
}

async fn next(parts: &mut tonic::Streaming<v1::SaveBackupResponse>) -> Result<Option<Part>, CliError> {
    let message = tokio::time::timeout(PART_TIMEOUT, parts.message()).await;
    let message = message.map_err(|_| CliError::other("the node went silent in the middle of the backup"))?;
    Ok(message?.and_then(|message| message.part))
}

fn truncated_error() -> CliError {
    CliError::other("the node sent an incomplete backup: try again, perhaps through another node")
}

fn inspect(
    file: &Path,
    key_file: Option<&Path>,
    cluster_key_file: Option<&Path>,
    machine: &Machine,
) -> anyhow::Result<Output> {
    let key = key_file.map(load_key).transpose()?;
    let mut reader = file::open(file, key.as_ref())?;
    let mut about = serde_json::to_value(&reader.manifest)?;
    let fields = about.as_object_mut().expect("a manifest is an object");
    let encrypted = fields.remove("salt").is_some_and(|salt| !salt.is_null());
    fields.insert("encrypted".into(), json!(encrypted));
    if !reader.is_readable() {
        anyhow::ensure!(cluster_key_file.is_none(), "the backup is encrypted: give its key with --key-file too");
        fields.insert("checked".into(), json!(false));
        return Ok(Output::one(about)
            .with_note("only the manifest could be read: give the key with --key-file to check the rest"));
    }
    let in_file = |error: anyhow::Error| error.context(file.display().to_string());
    let state = read_state(&mut reader).map_err(in_file)?;
    let history = read_history(&mut reader, &state, |_| Ok(())).map_err(in_file)?;
    fields.insert("checked".into(), json!(true));
    fields.extend(content(&state));

    let Some(cluster_key_file) = cluster_key_file else {
        return Ok(summary(about, history).with_note("the secrets were not opened: check them with --cluster-key-file"));
    };
    let opened = (machine.try_restore)(&state, cluster_key_file)?;
    fields.insert("secrets_opened".into(), json!(opened));
    Ok(summary(about, history))
}

/// Returns the facts about a backup, with those about its history if it has one.
fn summary(mut about: Value, history: Option<Coverage>) -> Output {
    let Some(history) = history else { return Output::one(about) };
    let gaps = Vec::from_iter(history.missing.iter().map(|gap| json!({"first": gap.start(), "last": gap.end()})));
    about["history"] = json!({"events": history.events, "gaps": gaps});
    Output { notes: gap_notes(&history).collect(), ..Output::one(about) }
}

/// Counts the records and the used bytes in the saved state.
fn content(state: &State) -> serde_json::Map<String, Value> {
    let used: u64 = state.accounts().map(|account| account.taken().at_least_zero().bytes.unsigned_abs()).sum();
    let counts = [
        ("accounts", state.accounts().count()),
        ("tokens", state.tokens().count()),
        ("nodes", state.nodes().count()),
        ("sessions", state.live_sessions().count()),
    ];
    let counts = counts.into_iter().map(|(name, count)| (name.to_owned(), json!(count)));
    counts.chain([("used_bytes".to_owned(), json!(used))]).collect()
}
