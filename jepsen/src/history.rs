//! The history of a test run: every client's requests and replies, ordered by the test harness's clock.
//!
//! Each record is one line of JSON. `invoke` opens an operation, and `ok`, `fail` or `info` (outcome unknown) closes
//! it. An operation that is never closed counts as `info`.

mod pair;
mod recorder;

pub use pair::{Operation, pair};
pub use recorder::{OpenOperation, Recorder};

use std::io::BufRead;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The type of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The client is about to send a request.
    Invoke,
    /// The server acknowledged the operation.
    Ok,
    /// The operation certainly has no effect, now or later.
    Fail,
    /// The outcome is unknown. The operation may take effect at any later time, or never.
    Info,
}

/// A line of a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// The record's position, counted from 0 without gaps.
    pub index: u64,
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The operation's name: `W1.update`, `nemesis.kill`.
    pub f: String,
    /// The number of the logical client, which has at most one open operation. The number is retired after an operation
    /// with an unknown outcome.
    pub process: u64,
    /// Nanoseconds on the controller's monotonic clock since the run began.
    pub time: u64,
    /// The request for `invoke`, the reply for `ok`, and the error for `fail` and `info`.
    pub value: Value,
}

/// Reads a history file, and validates that indices are consecutive and times never decrease.
pub fn read(file: &Path) -> Result<Vec<Record>> {
    let reader = std::io::BufReader::new(
        std::fs::File::open(file).with_context(|| format!("reading the history {}", file.display()))?,
    );
    let mut records: Vec<Record> = Vec::new();
    for (number, line) in (1..).zip(reader.lines()) {
        let line = line?;
        let record: Record =
            serde_json::from_str(&line).with_context(|| format!("{}:{number} is no record", file.display()))?;
        ensure!(record.index == records.len() as u64, "{}:{number}: index {}", file.display(), record.index);
        let before = records.last().map_or(0, |last| last.time);
        ensure!(record.time >= before, "{}:{number}: time goes back", file.display());
        records.push(record);
    }
    Ok(records)
}
