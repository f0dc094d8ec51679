//! The plan file, which lists the changes that an import will make. It consists of JSON lines: a header, one entry per
//! source row, a summary, and the SHA-256 of those lines.
//!
//! The file contains password hashes, so only its owner can read it. It is renamed into place once it is complete.

use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Read, Seek, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;
use flotilla_model::command::LostCredentials;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};
use tempfile::NamedTempFile;

use crate::catalog::Kind;
use crate::summary::Summary;

/// The first line of every plan file. It holds the format version.
const MAGIC_LINE: &str = "{\"flotilla_plan\":6}\n";
/// The first lines of the plans of earlier releases. Such plans are still valid.
const OLDER_LINES: [&str; 5] = [
    "{\"flotilla_plan\":1}\n",
    "{\"flotilla_plan\":2}\n",
    "{\"flotilla_plan\":3}\n",
    "{\"flotilla_plan\":4}\n",
    "{\"flotilla_plan\":5}\n",
];
/// The prefix that identifies a line of the plan file as an [`Entry`].
const ENTRY_PREFIX: &str = "{\"row\":";

/// Identifies the cluster, source and point in time for which the plan is valid.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PlanHeader {
    pub source: String,
    pub cluster_id: String,
    pub follows: u64,
    #[serde(with = "hex")]
    pub sealed_key: Vec<u8>,
    pub skip_refused: bool,
    /// The column of each field, if the cluster has recorded others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_columns: Option<crate::columns::Columns>,
    /// Present if the source is to own its users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ownership: Option<Ownership>,
    /// Whether the cluster can disable users before it stores the other records.
    #[serde(default)]
    pub disables_first: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Ownership {
    /// Whether the plan begins the ownership. Otherwise the source was the owner already.
    pub is_new: bool,
    /// The log index at which the plan began. It lacks the edits that were made later.
    pub planned_at: u64,
    /// Whether the operator has agreed to the loss of the edits.
    pub drop_edits: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// Should be suspended, but --disable-at-most forbids it
    Overdue,
    /// Cannot log in, because a revocation cannot be applied or a held field has changed
    Suspend,
    Refused,
    /// Created or deleted by hand, or imported from another source; left unchanged
    Conflict,
    /// No longer at the source
    Disable,
    /// No longer suspended
    Resume,
    Change,
    Create,
    Skipped,
    Unchanged,
}

/// The planned action for one user or other record. The other records come first.
#[derive(Debug, Serialize, Deserialize)]
pub struct Entry {
    /// The row number, or `None` if the source has no row for this user.
    pub row: Option<u64>,
    /// `None` for a user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<Kind>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub depth_in_home: Option<u32>,
    /// The user's name, or `KIND:NAME`.
    pub username: String,
    pub verdict: Verdict,
    pub reason: String,
    /// The revision that the user's record in the cluster had at planning time. It is used to detect later edits.
    pub revision: u64,
    #[serde(with = "hex")]
    pub password_mark: Vec<u8>,
    /// The record to write. Its secrets are sealed with the cluster key.
    pub user: Option<Box<RawValue>>,
    /// The values before and after a change, one line for each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<String>,
    /// Whether the change replaces the stored user by a new one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renews: bool,
    /// Whether the disabled user's row has vanished, and the cluster is to record that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_gone: bool,
    /// Whether the change leaves the held fields.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub merges: bool,
    /// The credentials that a user loses although its row is not imported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocation: Option<LostCredentials>,
    /// The rights that a refused user or group still has at the source, as a node has encoded them.
    #[serde(default, with = "hex", skip_serializing_if = "Vec::is_empty")]
    pub narrowing: Vec<u8>,
    /// Whether the entry only reports a suspension or an overdue revocation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub writes_nothing: bool,
    /// The row's `created_at`, if the cluster has yet to record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<u64>,
    /// Whether the reason for a creation or a change says more than the fields.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_notes: bool,
}

impl Entry {
    pub fn new(row: Option<u64>, username: String, verdict: Verdict, reason: String) -> Entry {
        Entry {
            row,
            kind: None,
            depth_in_home: None,
            username,
            verdict,
            reason,
            revision: 0,
            password_mark: Vec::new(),
            user: None,
            changes: Vec::new(),
            renews: false,
            is_gone: false,
            merges: false,
            revocation: None,
            narrowing: Vec::new(),
            writes_nothing: false,
            created_at: None,
            has_notes: false,
        }
    }
}

pub(crate) fn write_line(out: &mut impl Write, value: &impl Serialize) -> Result<Vec<u8>> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    out.write_all(&line)?;
    Ok(line)
}

/// Returns the folder that contains a file.
pub fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.is_empty()).unwrap_or(Path::new("."))
}

pub struct Writer {
    out: BufWriter<NamedTempFile>,
    digest: Sha256,
    path: PathBuf,
}

impl Writer {
    /// Starts a plan file. It may replace an earlier plan or an empty file, but no other file.
    pub fn create(path: &Path, head: &PlanHeader) -> Result<Writer> {
        let may_go = |found: std::fs::Metadata| found.is_file() && (found.len() == 0 || open_after_magic(path).is_ok());
        ensure!(
            path.metadata().ok().is_none_or(may_go),
            "{} exists and is not a plan: give another --plan",
            path.display()
        );
        let mut out = BufWriter::new(NamedTempFile::with_prefix_in(".plan-", folder_of(path))?);
        out.write_all(MAGIC_LINE.as_bytes())?;
        let digest = Sha256::new_with_prefix(write_line(&mut out, head)?);
        Ok(Writer { out, digest, path: path.to_owned() })
    }

    pub fn add(&mut self, entry: &Entry, summary: &mut Summary) -> Result<()> {
        let counts = entry.kind.map_or(&mut summary.counts, |kind| summary.records.entry(kind).or_default());
        *counts.entry(entry.verdict).or_default() += 1;
        write_line(&mut self.out, entry).map(|line| self.digest.update(line))
    }

    pub fn finish(mut self, summary: &Summary) -> Result<Plan> {
        self.digest.update(write_line(&mut self.out, summary)?);
        write_line(&mut self.out, &hex::encode(self.digest.finalize()))?;
        let file = self.out.into_inner()?;
        file.as_file().sync_all()?;
        file.persist(&self.path)?;
        Plan::open(&self.path)
    }
}

/// A plan whose checksum has been verified. It holds its file open, so replacing the file does not affect it.
pub struct Plan {
    pub head: PlanHeader,
    pub summary: Summary,
    pub digest: [u8; 32],
    /// Whether an entry has a `created_at`. This may also be true if none has.
    pub may_have_dates: bool,
    file: File,
}

impl Plan {
    pub fn open(path: &Path) -> Result<Plan> {
        open_after_magic(path).and_then(Plan::read).with_context(|| path.display().to_string())
    }

    fn read(file: File) -> Result<Plan> {
        let (mut digest, mut others) = (Sha256::new(), Vec::new());
        let mut may_have_dates = false;
        for line in BufReader::new(&file).lines() {
            let line = line?;
            may_have_dates = may_have_dates || line.starts_with(ENTRY_PREFIX) && line.contains("\"created_at\":");
            if others.len() < 2 {
                digest.update(&line);
                digest.update("\n");
            }
            if others.len() < 4 && (others.len() != 1 || !line.starts_with(ENTRY_PREFIX)) {
                others.push(line);
            }
        }
        let digest: [u8; 32] = digest.finalize().into();
        match &others[..] {
            [head, summary, written] if written.trim_matches('"') == hex::encode(digest) => {
                let head = serde_json::from_str(head)?;
                Ok(Plan { head, summary: serde_json::from_str(summary)?, digest, may_have_dates, file })
            }
            _ => bail!("the plan was cut off or edited: make a new one"),
        }
    }

    /// Returns the plan's entries whose verdict is in `verdicts`, or all entries if `verdicts` is empty. Use only one
    /// such iterator at a time, because they share a file position.
    pub fn entries(&self, verdicts: &[Verdict]) -> Result<impl Iterator<Item = Result<Entry>>> {
        (&self.file).rewind()?;
        let wanted = |line: std::io::Result<String>| {
            let entry: Option<Entry> = Some(line?)
                .filter(|line| line.starts_with(ENTRY_PREFIX))
                .map(|line| serde_json::from_str(&line))
                .transpose()?;
            Ok(entry.filter(|entry| verdicts.is_empty() || verdicts.contains(&entry.verdict)))
        };
        Ok(BufReader::new(&self.file).lines().map(wanted).filter_map(Result::transpose))
    }
}

fn open_after_magic(path: &Path) -> Result<File> {
    let (mut file, mut mark) = (File::open(path)?, [0; MAGIC_LINE.len()]);
    ensure!(
        file.read_exact(&mut mark).is_ok()
            && OLDER_LINES.iter().chain([&MAGIC_LINE]).any(|line| mark == line.as_bytes()),
        "it is not a plan of this version of `flotilla import`"
    );
    Ok(file)
}
