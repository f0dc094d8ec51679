//! Counts the requests to a real NFS server, in the virtual machine of `jepsen/shares/count.sh`.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

use super::rows::Row;
use super::table::{Sample, Table};
use super::{Options, Outcome, REFERENCE};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/shares/count.sh");

/// Adds the rows to the table. One run for each server counts them all, and needs no further rounds.
pub async fn add_rows(table: &mut Table, rows: &[Row], options: &Options) -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        println!("NFS is MISSING: its machine needs root");
        return Ok(());
    }

    let mut runs = vec![("Flotilla".to_owned(), count(Some(&flotilla_jepsen::lab::binary()?)).await)];
    if let Some(binary) = &options.baseline {
        runs.push(("baseline".to_owned(), count(Some(binary)).await));
    }
    if options.wants_peer(REFERENCE) {
        runs.push((table.title_of(REFERENCE), count(None).await));
    }

    for row in rows {
        println!("{}: {}", row.name, row.title);
        table.add(row, runs.iter().map(|(server, run)| (server.clone(), outcome_in(row, run))).collect());
    }
    Ok(())
}

/// Returns the script's lines for a `flotilla` binary, or for OpenSSH.
async fn count(binary: Option<&Path>) -> Result<String> {
    let output = Command::new(SCRIPT).args(binary).output().await.context(SCRIPT)?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    Ok(String::from_utf8(output.stdout)?)
}

fn outcome_in(row: &Row, run: &Result<String>) -> Outcome {
    let lines = run.as_ref().map_err(|error| anyhow::anyhow!("{error:#}"))?;
    let work = row.name.trim_start_matches("nfs-");
    let line = lines.lines().find_map(|line| line.strip_prefix(work)).context("nothing was counted")?;

    let mut words = line.split_whitespace();
    let value = words.next().unwrap_or_default().parse()?;
    let note = words.map(|request| format!(" {request}")).collect();
    Ok(vec![Sample { value, note, ..Sample::default() }])
}
