//! Decides whether a peer's process may speak for its node, in order to refuse a wiped, rolled-back or cloned folder.
//!
//! A process is refused on one of four proofs:
//! - Its folder has not made the start that the log registers for the node.
//! - Its log lacks entries that the node acknowledged to this one.
//! - Its log lacks entries that the node committed as the only voter.
//! - The process from which it was copied still answers at the node's address.
//!
//! A hello alone is never stored, because it may be a clone's. Only what a process has done in the cluster counts
//! against another.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use flotilla_model::NodeId;
use serde::{Deserialize, Serialize};

use super::exclusion::final_refusal;
use super::hello::Hello;
use crate::blocking;
use crate::folder::{self, FolderError, StoreStart};
use crate::roster::OnlyVoterCommit;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct AckPosition {
    /// The latest term in which the peer acknowledged entries. `index` is the highest of those entries.
    term: u64,
    index: u64,
    /// The highest acknowledged index that is committed. No later leader can have truncated it from the peer's log.
    committed: u64,
}

impl AckPosition {
    fn merge(&mut self, other: &AckPosition) {
        if other.term > self.term {
            (self.term, self.index) = (other.term, other.index);
        } else if other.term == self.term {
            self.index = self.index.max(other.index);
        }
        self.committed = self.committed.max(other.committed);
    }
}

/// The log positions that one peer has acknowledged, kept separately for before and after its last restart.
///
/// A connecting peer reports its last log index. That index is checked only against the acknowledgements from before
/// the restart, because the peer may meanwhile have acknowledged more on another connection. This check suffices,
/// because a log is never rolled back while its process runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct PeerAcks {
    earlier: AckPosition,
    /// The process that acknowledged `this_start`.
    start: Option<StoreStart>,
    this_start: AckPosition,
}

impl PeerAcks {
    fn all(&self) -> AckPosition {
        let mut all = self.earlier.clone();
        all.merge(&self.this_start);
        all
    }
}

#[derive(Default)]
struct KnownPeers {
    /// The one process that speaks for each node.
    starts: BTreeMap<u64, StoreStart>,
    logs: BTreeMap<u64, PeerAcks>,
    /// For each node, the last process whose refusal caused `logs` to be saved.
    saved_for: BTreeMap<u64, StoreStart>,
}

/// Remembers each peer's current process and acknowledged entries.
pub struct PeerMemory {
    /// Stores `KnownPeers::logs` as of the last refusal. The lock serializes writes to the file.
    file: parking_lot::Mutex<PathBuf>,
    known: Mutex<KnownPeers>,
}

impl KnownPeers {
    /// Fails with the proof if the sender of `hello` has lost data.
    fn validate(&self, hello: &Hello, registered: Option<&StoreStart>) -> Result<(), String> {
        if let Some(registered) = registered {
            validate_start(registered, hello)?;
        }

        if let Some(log) = self.logs.get(&hello.node.0) {
            let is_same_process = log.start.as_ref() == Some(&hello.start);
            let acknowledged = if is_same_process { log.earlier.clone() } else { log.all() };
            validate_log(&acknowledged, hello)?;
        }

        if hello.is_excluded {
            return Err("a peer has found that its store was set back or copied".to_owned());
        }
        Ok(())
    }

    /// Makes the sender of `hello` its node's current process, unless it or the `occupant` of the address forbids that.
    fn admit(&mut self, hello: &Hello, registered: Option<&StoreStart>, occupant: Option<Hello>) -> Result<(), String> {
        let node = hello.node;
        self.validate(hello, registered).map_err(|proof| final_refusal(node, &proof))?;

        if let Some(occupant) = occupant
            && occupant.start != hello.start
            && self.validate(&occupant, registered).is_ok()
        {
            // A folder's lock allows no start while an earlier one runs.
            if hello.nonce_of(occupant.start.counter) == Some(occupant.start.nonce) {
                return Err(final_refusal(node, &format!("it is a clone of node {node}, which still runs")));
            }
            // Either may be the real one, because the known address may be out of date.
            return Err(format!("another process answers at the address of node {node}: stop the one that is a copy"));
        }

        self.starts.insert(node.0, hello.start.clone());
        Ok(())
    }
}

impl PeerMemory {
    pub fn open(file: &Path) -> Result<Self, FolderError> {
        let logs = folder::read_value(file)?.unwrap_or_default();
        let known = KnownPeers { logs, ..KnownPeers::default() };
        Ok(PeerMemory { file: file.to_owned().into(), known: Mutex::new(known) })
    }

    fn known(&self) -> MutexGuard<'_, KnownPeers> {
        self.known.lock().expect("no panic while the peers' memory is locked")
    }

    /// Validates a peer's handshake message. `registered` is the node's last start in the log.
    ///
    /// `occupant` yields the hello of the process at the node's known address. It is awaited only for a new process.
    pub async fn admit(
        self: &Arc<Self>,
        hello: &Hello,
        registered: Option<&StoreStart>,
        occupant: impl Future<Output = Option<Hello>>,
    ) -> Result<(), String> {
        let is_known = registered == Some(&hello.start) || self.is_current(hello.node, &hello.start);
        let occupant = if is_known { None } else { occupant.await };

        let admitted = self.known().admit(hello, registered, occupant);
        if admitted.is_err() {
            self.save_acks(hello).await;
        }
        admitted
    }

    /// Returns whether `start` is the last process of `node` that was admitted.
    pub fn is_current(&self, node: NodeId, start: &StoreStart) -> bool {
        self.known().starts.get(&node.0) == Some(start)
    }

    /// Saves the acknowledgements, once for each refused process. The same copy may be put back after this node has
    /// restarted.
    async fn save_acks(self: &Arc<Self>, refused: &Hello) {
        let last = self.known().saved_for.insert(refused.node.0, refused.start.clone());
        if last.as_ref() == Some(&refused.start) {
            return;
        }

        let memory = Arc::clone(self);
        let written = blocking::run(move || {
            let file = memory.file.lock();
            let logs = memory.known().logs.clone();
            folder::write_value(&file, &logs).map_err(io::Error::other)
        });
        if let Err(error) = written.await {
            tracing::warn!(%error, "the peers' acknowledgements cannot be saved");
        }
    }

    /// Records that a peer acknowledged entries up to `index` in this leader's term. `committed` is the cluster's
    /// commit index.
    ///
    /// Fails unless `start` identifies the peer's current process. A late acknowledgement from before a restart must
    /// not count, because the restarted peer's log was not checked for those entries.
    pub fn record_ack(
        &self,
        node: NodeId,
        start: &StoreStart,
        term: u64,
        index: u64,
        committed: u64,
    ) -> Result<(), String> {
        let mut known = self.known();
        if known.starts.get(&node.0) != Some(start) {
            return Err(format!("node {node} has another start than {}, which acknowledged {index}", start.counter));
        }

        let log = known.logs.entry(node.0).or_default();
        if log.start.as_ref() != Some(start) {
            *log = PeerAcks { earlier: log.all(), start: Some(start.clone()), this_start: AckPosition::default() };
        }
        log.this_start.merge(&AckPosition { term, index, committed: committed.min(index) });
        Ok(())
    }
}

/// Checks that the `registered` start was made on the data folder of the sender of `hello`.
fn validate_start(registered: &StoreStart, hello: &Hello) -> Result<(), String> {
    if registered.identity != hello.start.identity {
        return Err("its store has another identity than the one known: it was wiped or replaced".to_owned());
    }
    if registered.counter > hello.start.counter {
        return Err(format!(
            "its store shows start {}, but start {} is known: it was set back",
            hello.start.counter, registered.counter
        ));
    }
    if hello.nonce_of(registered.counter).is_some_and(|nonce| nonce != registered.nonce) {
        return Err(format!("its store shows a second start {}: it was set back or copied", registered.counter));
    }
    Ok(())
}

/// Refuses an only voter that has lost entries. It acknowledges to nobody, so [`validate_log`] cannot see that.
pub(super) fn validate_only_voter(hello: &Hello, commit: Option<OnlyVoterCommit>) -> Result<(), String> {
    let Some(OnlyVoterCommit { voter, index }) = commit else { return Ok(()) };
    if voter != hello.node || hello.last_index >= index {
        return Ok(());
    }

    let proof = format!("its log ends at {}, but it committed {index} alone: it lost entries", hello.last_index);
    Err(final_refusal(voter, &proof))
}

fn validate_log(acknowledged: &AckPosition, hello: &Hello) -> Result<(), String> {
    if hello.last_index < acknowledged.committed {
        return Err(format!(
            "its log ends at {}, but it acknowledged {}, which is committed: it lost entries",
            hello.last_index, acknowledged.committed
        ));
    }
    if hello.vote_term < acknowledged.term {
        return Err(format!("its vote is of term {}, but it has voted in {}", hello.vote_term, acknowledged.term));
    }
    // In a later term a new leader may have truncated uncommitted entries.
    if hello.vote_term == acknowledged.term && hello.last_index < acknowledged.index {
        return Err(format!("its log ends at {}, but it acknowledged {}", hello.last_index, acknowledged.index));
    }
    Ok(())
}
