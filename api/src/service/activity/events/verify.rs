//! Checks an export in JSON Lines against its proofs and its digest, without a cluster.

use std::io::BufRead;

use anyhow::{Context, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use flotilla_archive::{ChainedEvent, Verifier};
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::ExportScope;
use super::render::{END, MISSING};
use super::view::Viewer;

const MAX_LINE_BYTES: u64 = 16 << 20;
/// The fields that every version exports.
const FIELDS: [&str; 10] =
    ["number", "log_index", "timestamp", "kind", "actor", "source", "object_type", "object_name", "changes", "hash"];
/// The details that a line may have only if its proof does. Other extra details may come from a later version.
const DETAILS: [&str; 23] = [
    "username",
    "role",
    "status",
    "target",
    "size",
    "address",
    "remote_address",
    "reason",
    "key",
    "keys_added",
    "keys_removed",
    "reached_end",
    "resumed_at",
    "part_age_seconds",
    "tls",
    "client",
    "host_key",
    "kex",
    "host_key_algorithm",
    "cipher",
    "mac",
    "compression",
    "signature",
];

#[derive(Debug, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct ExportError {
    pub line: u64,
    pub reason: String,
}

/// What an export holds, besides its chain.
#[derive(Debug, Default)]
pub struct CheckedExport {
    /// The number of events that have no proof. The chain does not vouch for their lines.
    pub unproven: u64,
    /// The number of ranges that the export names as missing.
    pub missing: u64,
    pub proven: EventsDigest,
    /// The export's scope and digest. Exports of older versions have neither.
    pub stated: Option<(ExportScope, String)>,
}

/// Sums up a sequence of events, so that two sequences can be compared without holding them.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct EventsDigest {
    pub count: u64,
    digest: [u8; 32],
}

impl EventsDigest {
    /// Takes the next event's hash, which covers its number and all its fields.
    pub fn add(&mut self, hash: &[u8]) {
        self.count += 1;
        self.digest = Sha256::new().chain_update(self.digest).chain_update(hash).finalize().into();
    }
}

/// Passes the events of a complete export to `verifier`. Checks each line's readable fields against its proof, and all
/// lines against the digest in the last.
pub fn verify_export(mut input: impl BufRead, verifier: &mut Verifier) -> Result<CheckedExport, ExportError> {
    let (mut seen, mut line) = (Seen::default(), 1);
    while seen.read_line(&mut input, verifier).map_err(|error| ExportError { line, reason: error.to_string() })? {
        line += 1;
    }
    Ok(seen.checked)
}

#[derive(Default)]
struct Seen {
    checked: CheckedExport,
    events: u64,
    last_number: u64,
    /// The hash of the lines so far, without the changes that editors make to line ends.
    lines: Sha256,
    has_ended: bool,
}

impl Seen {
    /// Checks the next line. Returns `false` at the end of the input.
    fn read_line(&mut self, input: impl BufRead, verifier: &mut Verifier) -> anyhow::Result<bool> {
        let mut bytes = Vec::new();
        let length = input.take(MAX_LINE_BYTES).read_until(b'\n', &mut bytes)? as u64;
        ensure!(length < MAX_LINE_BYTES, "it is longer than {} MiB", MAX_LINE_BYTES >> 20);
        ensure!(length > 0 || self.has_ended, "the export is incomplete: it has no last line of the kind {END}");
        let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).trim_ascii();
        if !text.is_empty() {
            self.add(&parse(text)?, verifier)?;
            self.lines.update(text);
            self.lines.update(b"\n");
        }
        Ok(length > 0)
    }

    fn add(&mut self, line: &Value, verifier: &mut Verifier) -> anyhow::Result<()> {
        ensure!(!self.has_ended, "it stands after the end of the export");
        match (line["number"].as_u64(), line["kind"].as_str()) {
            (Some(number), _) => {
                ensure!(number > self.last_number, "event {number} stands after event {}", self.last_number);
                (self.last_number, self.events) = (number, self.events + 1);
                match line["proof"].as_str() {
                    Some(proof) => {
                        let event = proven(line, proof)?;
                        verifier.add(&event)?;
                        self.checked.proven.add(&event.hash);
                    }
                    None => self.checked.unproven += 1,
                }
            }
            // A lost period has no numbers, so it explains no gap.
            (None, Some(MISSING)) if line["last"].as_u64() < line["first"].as_u64() => {
                verifier.after_loss = line["first"].as_u64();
            }
            (None, Some(MISSING)) => self.checked.missing += 1,
            (None, Some(END)) => self.end(line)?,
            _ => bail!("it is not an exported event"),
        }
        Ok(())
    }

    fn end(&mut self, line: &Value) -> anyhow::Result<()> {
        ensure!(line["events"] == self.events, "{} events were exported, but {} are here", line["events"], self.events);
        self.has_ended = true;
        if ["first", "filter", "digest"].iter().all(|name| line[name].is_null()) {
            return Ok(());
        }
        let scope =
            ExportScope::deserialize(line).context("its filter or range is damaged, or from a later version")?;
        let digest = scope.digest(self.lines.clone());
        ensure!(line["digest"] == digest, "the export does not fit its digest: a line was added, changed or removed");
        let ExportScope { first, last, .. } = scope;
        let must_have_all = scope.filter == Default::default() && self.checked.missing == 0;
        let has_all = last.checked_sub(self.events) == first.checked_sub(1);
        ensure!(has_all || !must_have_all, "the export lacks some of the events {first} to {last}");
        self.checked.stated = Some((scope, digest));
        Ok(())
    }
}

fn parse(text: &[u8]) -> anyhow::Result<Value> {
    serde_json::from_slice(text).context(match text {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [b'{', 0, ..] | [0, b'{', ..] => "the file is UTF-16: save it as UTF-8",
        _ if text.starts_with(b"number") => "the file is CSV, which has no proofs: export it with --format jsonl",
        [b'{', ..] => "its JSON is damaged or incomplete",
        _ => "it is not a line of `flotilla events export --format jsonl`",
    })
}

/// Decodes a proof, and fails unless the line says the same.
fn proven(line: &Value, proof: &str) -> anyhow::Result<ChainedEvent> {
    let event = BASE64_STANDARD.decode(proof).ok().and_then(|bytes| ChainedEvent::from_proof(&bytes));
    let event = event.context("its proof is damaged, or from a later version")?;
    let view = Viewer::default().show(&event);
    let expected = serde_json::to_value(&view)?;
    let mut details = view.details.into_keys().chain(DETAILS);
    let field = FIELDS.into_iter().find(|name| line[name] != expected[name]);
    match field.or_else(|| details.find(|name| line["details"][name] != expected["details"][name])) {
        Some(name) => bail!("{name} of event {} differs from its proof", event.number),
        None => Ok(event),
    }
}
