//! `flotilla events verify`: checks an export or an archive against its hash chain, without a cluster.

use std::fs::File;
use std::io::{BufReader, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use flotilla_api::service::events::verify_export;
use flotilla_archive::{ChainedEvent, FOLDER, Run, Store, Verifier};
use serde_json::{Value, json};

use super::printer::write;
use crate::cli::failure::CliError;
use crate::cli::output::{Format, Output};

/// The number of gaps that are listed. A filtered export can have one after each event.
const MAX_LISTED_GAPS: usize = 1_000;

/// An event's number and hash.
type Head = (u64, [u8; 32]);

#[derive(Args, Clone, Debug)]
pub struct VerifyArgs {
    /// An export in JSON Lines, a node's data folder, or the folder `history` in it.
    path: PathBuf,
    /// A head that an earlier check printed. The data must hold this event with this hash.
    #[arg(long, value_name = "NUMBER:HASH", value_parser = parse_head)]
    head: Option<Head>,
    /// Accepts gaps, as in a filtered export, and events without a proof. A head vouches for nothing before a gap.
    #[arg(long)]
    allow_gaps: bool,
}

fn parse_head(text: &str) -> Result<Head, &'static str> {
    let parse = |(number, hash): (&str, &str)| Some((number.parse().ok()?, hex::FromHex::from_hex(hash).ok()?));
    text.split_once(':').and_then(parse).ok_or("expected an event's number, a colon and 64 hexadecimal digits")
}

/// Checks the data. If only gaps make the check fail, its summary is still written to `out`.
pub(super) fn run(arguments: &VerifyArgs, format: Format, out: &mut impl Write) -> Result<Output, CliError> {
    let path = arguments.path.display();
    let mut verifier = Verifier { known: arguments.head, ..Verifier::default() };
    let unchecked = read(&arguments.path, &mut verifier).with_context(|| path.to_string())?;
    let head = verifier.head.with_context(|| format!("{path}: it holds no events that can be checked"))?;
    let proven = what_is_proven(&verifier.runs, arguments.head)?;
    let output = Output { notes: doubts(&verifier.runs, unchecked), ..Output::one(summary(&verifier.runs, &head)) };
    if !output.notes.is_empty() && !arguments.allow_gaps {
        write(out, output.data.text(format))?;
        return Err(CliError::other(format!("{path}: {}; --allow-gaps accepts that", output.notes.join("; "))));
    }
    Ok(output.with_note(&proven))
}

/// Passes all events at `path` to the verifier. Returns the number of events that have no proof.
fn read(path: &Path, verifier: &mut Verifier) -> anyhow::Result<u64> {
    if !path.is_dir() {
        return Ok(verify_export(BufReader::new(File::open(path)?), verifier)?);
    }
    let inner = path.join(FOLDER);
    Store::verify(if inner.is_dir() { &inner } else { path }, verifier)?;
    Ok(0)
}

/// Says what an intact chain proves. Fails if the known head is not among its events.
fn what_is_proven(runs: &[Run], known: Option<Head>) -> anyhow::Result<String> {
    let Some((number, _)) = known else {
        return Ok("the events fit their hash chain. The chain has no key, so whoever can write this data can also \
                   rewrite or shorten it. Keep the head elsewhere, and give it to a later check with --head"
            .to_owned());
    };
    let run = runs.iter().find(|run| run.numbers().contains(&number));
    let first = run.with_context(|| format!("--head: event {number} is not in this data"))?.first;
    Ok(format!(
        "events {first} to {number} are unchanged since the given head was taken. The chain has no key, so this \
         proves nothing about other events"
    ))
}

/// Describes what could not be checked.
fn doubts(runs: &[Run], unchecked: u64) -> Vec<String> {
    let gap = gaps(runs)
        .next()
        .map(|(first, last)| format!("events {first} to {last} are missing (gaps in all: {})", runs.len() - 1));
    let unchecked = (unchecked > 0).then(|| format!("{unchecked} events have no proof and were not checked"));
    gap.into_iter().chain(unchecked).collect()
}

fn gaps(runs: &[Run]) -> impl Iterator<Item = (u64, u64)> {
    runs.windows(2).map(|pair| (pair[0].last + 1, pair[1].first - 1))
}

fn summary(runs: &[Run], head: &ChainedEvent) -> Value {
    let gaps = gaps(runs).take(MAX_LISTED_GAPS).map(|(first, last)| json!({"first": first, "last": last}));
    json!({
        "first": runs.first().map(|run| run.first),
        "last": head.number,
        "events": runs.iter().map(|run| run.last - run.first + 1).sum::<u64>(),
        "head": format!("{}:{}", head.number, hex::encode(head.hash)),
        "gaps": Vec::from_iter(gaps),
    })
}
