//! `flotilla events verify`: checks an export or an archive against its hash chain.
//!
//! Neither the chain nor an export's digest has a key. So only something from elsewhere exposes a forger who computes
//! them again: a head, a digest, or the cluster's own history.

use std::fs::File;
use std::io::{BufReader, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use flotilla_api::service::activity::events::{CheckedExport, ExportScope, verify_export};
use flotilla_archive::{FOLDER, Run, Store, Verifier};
use serde_json::{Value, json};

use super::compare::Comparison;
use super::printer::write;
use crate::Globals;
use crate::connect::Client;
use crate::failure::CliError;
use crate::output::Output;

/// The number of gaps that are listed. A filtered export can have one after each event.
const MAX_LISTED_GAPS: usize = 1_000;

/// An event's number and hash.
type Head = (u64, [u8; 32]);

#[derive(Args, Clone, Debug)]
pub struct VerifyArgs {
    /// An export in JSON Lines, a node's data folder, or the folder `history` in it.
    path: PathBuf,
    /// The last event's number and hash (the head), as an earlier check printed them. The data must hold this event
    /// with this hash.
    #[arg(long, value_name = "NUMBER:HASH", value_parser = parse_head)]
    head: Option<Head>,
    /// A digest that an earlier check of this export printed. The export must be unchanged since then.
    #[arg(long, value_name = "HASH", value_parser = parse_digest)]
    digest: Option<String>,
    /// Repeats the export's search in the cluster. Both must have the same events.
    #[arg(long)]
    compare: bool,
    /// Accepts gaps that the export's filter does not explain, and events without a proof. --head then proves nothing
    /// about the events before a gap.
    #[arg(long)]
    allow_gaps: bool,
}

fn parse_head(text: &str) -> Result<Head, &'static str> {
    let parse = |(number, hash): (&str, &str)| Some((number.parse().ok()?, hex::FromHex::from_hex(hash).ok()?));
    text.split_once(':').and_then(parse).ok_or("expected an event's number, a colon and 64 hexadecimal digits")
}

fn parse_digest(text: &str) -> Result<String, &'static str> {
    <[u8; 32] as hex::FromHex>::from_hex(text).map(hex::encode).map_err(|_| "expected 64 hexadecimal digits")
}

impl VerifyArgs {
    /// Returns whether the whole export is checked against something from elsewhere.
    fn has_witness(&self) -> bool {
        self.compare || self.digest.is_some()
    }
}

/// Checks the data. If only gaps make the check fail, its summary is still written to `out`.
pub(super) async fn run(arguments: &VerifyArgs, globals: &Globals, out: &mut impl Write) -> Result<Output, CliError> {
    let path = arguments.path.display();
    let mut verifier = Verifier { known: arguments.head, ..Verifier::default() };
    let export = read(&arguments.path, &mut verifier).with_context(|| path.to_string())?;
    if verifier.head.is_none() && !arguments.has_witness() {
        return Err(CliError::other(format!("{path}: it holds no events that can be checked")));
    }
    let mut doubts = doubts(&verifier.runs, &export, arguments);
    let mut proven = Vec::from_iter(arguments.head.map(|head| proven_by_head(&verifier.runs, head)).transpose()?);
    if let Some(known) = &arguments.digest {
        proven.push(proven_by_digest(&export, known).with_context(|| path.to_string())?);
    }
    if arguments.compare {
        let (scope, _) = stated(&export).with_context(|| path.to_string())?;
        let found = Comparison::run(&Client::connect(globals).await?, scope, &export.proven).await?;
        let ExportScope { first, last, .. } = scope;
        proven.push(format!("the cluster has the same events for the export's filter, among events {first} to {last}"));
        doubts.extend(found.gap());
        // An export with an end time claims the whole period.
        let notes = if scope.filter.until_time == 0 { &mut proven } else { &mut doubts };
        notes.extend(found.later());
    }
    if proven.is_empty() {
        proven.push(proven_alone(&export, arguments.path.is_dir()).to_owned());
    }
    proven.extend(verifier.after_loss.map(|number| {
        format!("a period before event {number} was lost in a restore or recovery. The chain cannot show its events")
    }));
    let output = Output::one(summary(&verifier, &export));
    if !doubts.is_empty() && !arguments.allow_gaps {
        write(out, output.data.text(globals.output))?;
        return Err(CliError::other(format!("{path}: {}; --allow-gaps accepts that", doubts.join("; "))));
    }
    Ok(Output { notes: [doubts, proven].concat(), ..output })
}

/// Passes all events at `path` to the verifier.
fn read(path: &Path, verifier: &mut Verifier) -> anyhow::Result<CheckedExport> {
    if !path.is_dir() {
        return Ok(verify_export(BufReader::new(File::open(path)?), verifier)?);
    }
    let inner = path.join(FOLDER);
    Store::verify(if inner.is_dir() { &inner } else { path }, verifier)?;
    Ok(CheckedExport::default())
}

fn stated(export: &CheckedExport) -> anyhow::Result<&(ExportScope, String)> {
    export.stated.as_ref().context("it states no filter, range or digest: --digest and --compare need a new export")
}

/// Says what a check without anything from elsewhere proves.
fn proven_alone(export: &CheckedExport, is_archive: bool) -> &'static str {
    match export.stated {
        Some(_) => {
            "the events fit their proofs, and the export fits its digest. Both have no key, so whoever can write this \
             file can also compute them again. Check it with --compare, or keep the digest elsewhere and give it to \
             a later check with --digest"
        }
        None if is_archive => {
            "the events fit their hash chain. The chain has no key, so whoever can write this data can also rewrite \
             or shorten it. Keep the head elsewhere, and give it to a later check with --head"
        }
        None => {
            "the events fit their hash chain. The export states no filter or range, so events may be missing at both \
             ends. The chain has no key, so whoever can write this file can also rewrite it. Keep the head elsewhere, \
             and give it to a later check with --head"
        }
    }
}

/// Says what a known head proves. Fails if it is not among the events.
fn proven_by_head(runs: &[Run], (number, _): Head) -> anyhow::Result<String> {
    let run = runs.iter().find(|run| run.numbers().contains(&number));
    let first = run.with_context(|| format!("--head: event {number} is not in this data"))?.first;
    Ok(format!(
        "events {first} to {number} are unchanged since the given head was taken. The chain has no key, so this \
         proves nothing about other events"
    ))
}

fn proven_by_digest(export: &CheckedExport, known: &str) -> anyhow::Result<String> {
    anyhow::ensure!(stated(export)?.1 == known, "--digest: the export has another digest, so it was changed");
    Ok("the export, with its filter and range, is unchanged since the given digest was taken".to_owned())
}

/// Describes what could not be checked.
fn doubts(runs: &[Run], export: &CheckedExport, arguments: &VerifyArgs) -> Vec<String> {
    let CheckedExport { unproven, missing, .. } = *export;
    let is_filtered = export.stated.as_ref().is_some_and(|(scope, _)| scope.filter.skips_events());
    // A head does not vouch for the filter, which a forger could add to hide a gap.
    let expects_gaps = is_filtered && (arguments.head.is_none() || arguments.has_witness());
    let gap = gaps(runs).next().filter(|_| !expects_gaps);
    let gap =
        gap.map(|(first, last)| format!("events {first} to {last} are missing (gaps in all: {})", runs.len() - 1));
    let missing = (is_filtered && missing > 0).then(|| format!("the export names {missing} ranges that no node had"));
    let unproven = (unproven > 0).then(|| format!("{unproven} events have no proof and were not checked"));
    [gap, missing, unproven].into_iter().flatten().collect()
}

fn gaps(runs: &[Run]) -> impl Iterator<Item = (u64, u64)> {
    runs.windows(2).map(|pair| (pair[0].last + 1, pair[1].first - 1))
}

fn summary(Verifier { runs, head, .. }: &Verifier, export: &CheckedExport) -> Value {
    let gaps = gaps(runs).take(MAX_LISTED_GAPS).map(|(first, last)| json!({"first": first, "last": last}));
    let mut summary = json!({
        "first": runs.first().map(|run| run.first),
        "last": head.as_ref().map(|head| head.number),
        "events": runs.iter().map(|run| run.last - run.first + 1).sum::<u64>(),
        "head": head.as_ref().map(|head| format!("{}:{}", head.number, hex::encode(head.hash))),
        "gaps": Vec::from_iter(gaps),
    });
    if let Some((ExportScope { first, last, filter }, digest)) = &export.stated {
        summary["searched"] = json!({"first": first, "last": last});
        summary["filter"] = json!(filter);
        summary["digest"] = json!(digest);
    }
    summary
}
