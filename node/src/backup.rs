//! Backups of the replicated state, in a file format that is readable without a cluster.

pub mod file;
pub mod restore;
pub mod seal;
#[cfg(test)]
mod tests;

use anyhow::{Context, Result, ensure};
use flotilla_model::State;
use flotilla_model::snapshot::Restore;

use self::file::FileReader;
use crate::cli::progress::ProgressBar;

/// Reads a whole backup and verifies its state against the manifest.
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
