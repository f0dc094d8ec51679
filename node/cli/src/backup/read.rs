//! Reads and verifies a backup, without a cluster.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use flotilla_api::backup::file::FileReader;
use flotilla_api::backup::history::{Coverage, HistoryReader};
use flotilla_api::backup::seal::BackupKey;
use flotilla_archive::ChainedEvent;
use flotilla_model::State;
use flotilla_model::snapshot::Restore;

use crate::progress::ProgressBar;
use flotilla_auth::secret_file;

/// Reads a backup key. Its file holds 64 hexadecimal digits and has mode 0600.
pub fn load_key(file: &Path) -> Result<BackupKey> {
    let text = secret_file::read("--key-file", file)?;
    BackupKey::parse(&text).with_context(|| format!("--key-file {}", file.display()))
}

/// Reads a backup's state and verifies it against the manifest.
pub fn read_state(reader: &mut FileReader) -> Result<State> {
    let mut restore = Restore::default();
    let (mut bar, size) = (ProgressBar::new("backup"), reader.size());
    while let Some(chunk) = reader.chunk()? {
        bar.bytes("reading", reader.bytes_read(), size);
        restore.chunk(&chunk)?;
    }
    let state = restore.finish()?;
    let manifest = &reader.manifest;
    let cluster_id = state.settings().context("the saved cluster was never set up")?.cluster_id.clone();
    ensure!(
        manifest.cluster_id == cluster_id
            && manifest.log_index == state.applied_index()
            && manifest.state_hash == hex::encode(state.hash()),
        "damaged: its content does not match its manifest"
    );
    Ok(state)
}

/// Reads the history after `state`, if the backup has one. What `take` got must be discarded if this fails.
pub fn read_history(
    reader: &mut FileReader,
    state: &State,
    mut take: impl FnMut(&[ChainedEvent]) -> Result<()>,
) -> Result<Option<Coverage>> {
    if !reader.manifest.with_history {
        return Ok(None);
    }
    let mut history = HistoryReader::new(state);
    let (mut bar, size) = (ProgressBar::new("history"), reader.size());
    while let Some(chunk) = reader.chunk()? {
        bar.bytes("reading", reader.bytes_read(), size);
        take(&history.chunk(&chunk)?)?;
    }
    history.finish().map(Some)
}

/// Returns a note for the operator on each range of events that a backup lacks.
pub fn gap_notes(coverage: &Coverage) -> impl Iterator<Item = String> {
    coverage
        .missing
        .iter()
        .map(|gap| format!("the backup lacks events {} to {}: no reachable node had them", gap.start(), gap.end()))
}
