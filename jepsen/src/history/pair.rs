//! Builds operations by pairing each invocation with its reply.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use serde_json::Value;

use super::{Kind, Record};

/// An operation with its answer, if there was one.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// Index of the `invoke` record.
    pub index: u64,
    pub f: String,
    pub process: u64,
    pub asked: Value,
    /// When the client sent the request, in nanoseconds since the run began.
    pub invoked: u64,
    /// How the operation ended. An operation that was never answered has `Kind::Info`, which means "unknown".
    pub outcome: Kind,
    /// The time of the reply, or `u64::MAX` if the outcome is unknown and the operation may still take effect.
    pub returned: u64,
    /// When the client got a reply or gave up, or `u64::MAX` if neither happened.
    pub answered: u64,
    pub answer: Value,
}

impl Operation {
    pub fn is_ok(&self) -> bool {
        self.outcome == Kind::Ok
    }

    /// Returns the id of the operation's session, which is the process number of its login. It can differ from
    /// `process`, because each pipelined request has its own process number.
    pub fn session(&self) -> u64 {
        self.asked["session"].as_u64().unwrap_or(self.process)
    }
}

/// Pairs requests with their replies, in the order of the requests. Skips the records of process 0, which are the test
/// harness's own observations.
///
/// Fails if a process has two open operations, or a reply matches no request.
pub fn pair(records: &[Record]) -> Result<Vec<Operation>> {
    let mut operations: Vec<Operation> = Vec::new();
    let mut open: BTreeMap<u64, usize> = BTreeMap::new();
    for record in records.iter().filter(|record| record.process != 0) {
        if record.kind == Kind::Invoke {
            let before = open.insert(record.process, operations.len());
            ensure!(before.is_none(), "record {}: process {} asks twice", record.index, record.process);
            operations.push(Operation {
                index: record.index,
                f: record.f.clone(),
                process: record.process,
                asked: record.value.clone(),
                invoked: record.time,
                outcome: Kind::Info,
                returned: u64::MAX,
                answered: u64::MAX,
                answer: Value::Null,
            });
            continue;
        }
        let Some(at) = open.remove(&record.process) else {
            bail!("record {}: process {} is answered without asking", record.index, record.process);
        };
        let operation = &mut operations[at];
        ensure!(operation.f == record.f, "record {}: {} answers {}", record.index, record.f, operation.f);
        operation.outcome = record.kind;
        operation.answer = record.value.clone();
        operation.answered = record.time;
        if record.kind != Kind::Info {
            operation.returned = record.time;
        }
    }
    Ok(operations)
}
