//! A fault that flips bits in the files of a stopped node. When restarted, the node must refuse to run, be rejected by
//! its peers, or work correctly.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use super::Nemesis;

/// The exit reason for a node with flipped bits.
const FLIPPED: &str = "flipped-bits";
/// How long to wait for a restarted node to detect its damaged files and exit.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(8);

impl Nemesis {
    /// Damages a node's files, restarts the node, and records its reaction.
    ///
    /// A new node always replaces it afterwards, because the damage could surface at any later time. Restoring the old
    /// files would be unsafe: the node could forget entries that it acknowledged in the meantime.
    pub(super) async fn flipped_bits(&mut self) -> Result<Option<Value>> {
        let fleet = Arc::clone(&self.world.fleet);
        let node = self.target().await;
        fleet.kill(node).await?;
        let flipped = flip(&fleet.folder.join(format!("node{node}/data")), &mut self.random)?;
        fleet.begin_excused(node, FLIPPED).await?;
        let began = tokio::time::Instant::now();
        let mut every = tokio::time::interval(Duration::from_millis(50));
        while !fleet.has_ended(node).await && began.elapsed() < REFUSAL_TIMEOUT {
            every.tick().await;
        }
        let mut what = json!({"node": node, "flipped": flipped, "refused": fleet.has_ended(node).await});
        if what["refused"] == true {
            what["said"] = json!(fleet.last_stderr_line(node).await);
            what["code"] = json!(fleet.exit_code(node).await);
        } else {
            what["ready"] = json!(fleet.is_ready(node).await);
            what["said"] = json!(fleet.why_not_ready(node).await);
        }
        fleet.kill(node).await?;
        fleet.condemn(node).await?;
        what["new"] = self.replace_machine(node).await?;
        Ok(Some(what))
    }
}

/// Flips one to four bits in one file under `data`, and returns a description of each flip.
///
/// It favours the archive and the largest other file, which holds the Raft log. Only non-zero bytes are changed,
/// because the log is preallocated with zeros.
fn flip(data: &Path, random: &mut StdRng) -> Result<Vec<String>> {
    let mut files = Vec::new();
    collect(data, &mut files)?;
    let size = |file: &&PathBuf| file.metadata().map_or(0, |meta| meta.len());
    let in_archive = random.random_ratio(1, 3);
    let largest = files.iter().filter(|file| file.starts_with(data.join("history")) == in_archive).max_by_key(size);
    let favoured = largest.filter(|_| random.random_ratio(3, 4));
    let file = favoured.or_else(|| files.choose(random)).context("no file to flip a bit of")?;
    let mut bytes = std::fs::read(file)?;
    let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
    let mut flipped = Vec::new();
    for _ in 0..random.random_range(1..=4) {
        let at = *used.choose(random).with_context(|| format!("{} has no bytes", file.display()))?;
        bytes[at] ^= 1 << random.random_range(0..8);
        flipped.push(format!("{} at {at} of {}", file.strip_prefix(data)?.display(), bytes.len()));
    }
    std::fs::write(file, bytes)?;
    Ok(flipped)
}

/// Collects the files under `folder` in which bits may be flipped. Skips files that are empty or all zeros. Also skips
/// keys and certificates, which are the operator's responsibility.
fn collect(folder: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() && entry.file_name() != "identity" {
            collect(&entry.path(), files)?;
        } else if kind.is_file() && std::fs::read(entry.path())?.iter().any(|byte| *byte != 0) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(())
}
