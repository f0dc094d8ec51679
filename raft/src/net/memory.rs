//! Remembers each peer's data folder, in order to refuse a peer whose folder was wiped or rolled back.
//!
//! Each folder's id, start counter and nonce are saved in a file. The log positions that peers have acknowledged are
//! held only in memory, because they matter only to the running leader that relies on them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use flotilla_model::NodeId;

use super::hello::Hello;
use crate::folder::{self, FolderError, StoreStart};

#[derive(Clone, Debug, Default)]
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
#[derive(Clone, Debug, Default)]
struct PeerAcks {
    earlier: AckPosition,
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
    starts: BTreeMap<u64, StoreStart>,
    logs: BTreeMap<u64, PeerAcks>,
}

/// Remembers each peer's data folder id, start counter and acknowledged entries, to detect a peer that has lost data.
pub struct PeerMemory {
    file: PathBuf,
    known: Mutex<KnownPeers>,
    /// Serializes writes to `file`, which stores `KnownPeers::starts`. That map changes only under this lock.
    writing: Arc<tokio::sync::Mutex<()>>,
}

impl KnownPeers {
    /// Validates a peer's handshake message. Returns whether that peer process has connected before, or the reason to
    /// refuse it.
    fn validate(&self, hello: &Hello) -> Result<bool, String> {
        let node = hello.node.0;
        let seen = self.starts.get(&node);
        let started = seen.map_or(Ok(()), |seen| compare_starts(seen, &hello.start));
        let same = seen == Some(&hello.start);
        let acknowledged = self.logs.get(&node).map(|log| if same { log.earlier.clone() } else { log.all() });
        let judged = started.and_then(|()| acknowledged.map_or(Ok(()), |log| validate_log(&log, hello)));
        judged.map_err(|why| with_remedy(hello.node, &why))?;
        Ok(same)
    }
}

impl PeerMemory {
    pub fn open(file: &Path) -> Result<Self, FolderError> {
        let starts = folder::read_value(file)?.unwrap_or_default();
        let known = KnownPeers { starts, logs: BTreeMap::new() };
        Ok(PeerMemory { file: file.to_owned(), known: Mutex::new(known), writing: Arc::default() })
    }

    fn known(&self) -> MutexGuard<'_, KnownPeers> {
        self.known.lock().expect("no panic while the peers' memory is locked")
    }

    /// Validates a peer's handshake message. If the peer is new or has restarted, saves its [`StoreStart`] before
    /// returning. The write runs on the blocking pool, and completes even if this future is dropped.
    pub async fn admit(self: &Arc<Self>, hello: &Hello) -> Result<(), String> {
        if self.known().validate(hello)? {
            return Ok(());
        }
        let writing = Arc::clone(&self.writing).lock_owned().await;
        let (memory, hello) = (Arc::clone(self), hello.clone());
        let remembered = tokio::task::spawn_blocking(move || {
            let _writing = writing;
            memory.remember(&hello)
        });
        remembered.await.map_err(|error| format!("the record of its start cannot be written: {error}"))?
    }

    /// Saves the [`StoreStart`] of a new or restarted peer, to the file first and then in memory. Validates `hello`
    /// again, because another connection may have updated the record meanwhile.
    fn remember(&self, hello: &Hello) -> Result<(), String> {
        let mut starts = {
            let known = self.known();
            if known.validate(hello)? {
                return Ok(());
            }
            known.starts.clone()
        };
        starts.insert(hello.node.0, hello.start.clone());
        folder::write_value(&self.file, &starts)
            .map_err(|error| format!("the record of its start cannot be written: {error}"))?;
        let mut known = self.known();
        known.starts = starts;
        let log = known.logs.entry(hello.node.0).or_default();
        *log = PeerAcks { earlier: log.all(), this_start: AckPosition::default() };
        Ok(())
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
        let committed = committed.min(index);
        known.logs.entry(node.0).or_default().this_start.merge(&AckPosition { term, index, committed });
        Ok(())
    }
}

/// Checks that a peer's data folder was not wiped, rolled back or copied. Compares the id and start counter that the
/// peer presents (`shown`) with those recorded earlier (`seen`).
pub(super) fn validate_start(node: NodeId, seen: &StoreStart, shown: &StoreStart) -> Result<(), String> {
    compare_starts(seen, shown).map_err(|why| with_remedy(node, &why))
}

fn with_remedy(node: NodeId, why: &str) -> String {
    format!("{why}; remove the node (flotilla cluster remove {node}), and join it afresh with an empty data folder")
}

fn compare_starts(seen: &StoreStart, shown: &StoreStart) -> Result<(), String> {
    if seen.identity != shown.identity {
        return Err("its store has another identity than the one known: it was wiped or replaced".to_owned());
    }
    if seen.counter > shown.counter {
        return Err(format!(
            "its store shows start {}, but start {} is known: it was set back",
            shown.counter, seen.counter
        ));
    }
    if seen.counter == shown.counter && seen.nonce != shown.nonce {
        return Err(format!("its store shows a second start {}: it was set back or copied", shown.counter));
    }
    Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    fn memory() -> (tempfile::TempDir, Arc<PeerMemory>) {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let memory = PeerMemory::open(&dir.path().join("PEERS")).expect("an empty memory");
        (dir, Arc::new(memory))
    }

    fn start(counter: u64, nonce: u128) -> StoreStart {
        StoreStart { identity: 7, counter, nonce }
    }

    fn hello(identity: u128, counter: u64, nonce: u128, vote_term: u64, last_index: u64) -> Hello {
        let start = StoreStart { identity, counter, nonce };
        Hello { rpc_version: 1, cluster_id: "c".into(), node: NodeId(2), start, vote_term, last_index, voucher: None }
    }

    #[tokio::test]
    async fn a_wiped_or_set_back_store_is_refused_also_after_a_restart() {
        let (dir, memory) = memory();
        memory.admit(&hello(7, 3, 30, 1, 0)).await.expect("the first meeting");
        let memory = Arc::new(PeerMemory::open(&dir.path().join("PEERS")).expect("the memory again"));
        assert!(memory.admit(&hello(8, 4, 40, 1, 0)).await.unwrap_err().contains("identity"));
        assert!(memory.admit(&hello(7, 2, 20, 1, 0)).await.unwrap_err().contains("set back"));
        assert!(memory.admit(&hello(7, 3, 31, 1, 0)).await.unwrap_err().contains("second start"));
        memory.admit(&hello(7, 3, 30, 1, 0)).await.expect("the same start again");
        memory.admit(&hello(7, 4, 40, 1, 0)).await.expect("a later start");
    }

    #[tokio::test]
    async fn a_log_that_lost_what_it_acknowledged_is_refused() {
        let (_dir, memory) = memory();
        memory.admit(&hello(7, 1, 1, 5, 0)).await.expect("the first meeting");
        memory.record_ack(NodeId(2), &start(1, 1), 5, 100, 90).expect("its start");
        assert!(memory.admit(&hello(7, 2, 2, 6, 89)).await.unwrap_err().contains("lost entries"));
        assert!(memory.admit(&hello(7, 2, 2, 5, 99)).await.unwrap_err().contains("acknowledged 100"));
        assert!(memory.admit(&hello(7, 2, 2, 4, 100)).await.unwrap_err().contains("voted"));
        memory.admit(&hello(7, 2, 2, 6, 95)).await.expect("a later leader may have removed what was not committed");
        memory.admit(&hello(7, 2, 2, 5, 100)).await.expect("all that it acknowledged");
    }

    #[tokio::test]
    async fn a_hello_may_be_older_than_what_came_by_another_connection_but_not_than_an_earlier_start() {
        let (_dir, memory) = memory();
        memory.admit(&hello(7, 1, 1, 4, 0)).await.expect("the first connection");
        memory.record_ack(NodeId(2), &start(1, 1), 5, 14, 14).expect("its start");
        memory
            .admit(&hello(7, 1, 1, 4, 0))
            .await
            .expect("a second one of the same start, whose hello was written before");
        assert!(memory.admit(&hello(7, 2, 2, 5, 13)).await.unwrap_err().contains("lost entries"));
        memory.admit(&hello(7, 2, 2, 5, 14)).await.expect("a later start with all that was acknowledged");
        assert!(memory.admit(&hello(7, 2, 2, 5, 13)).await.unwrap_err().contains("lost entries"));
    }

    /// A peer restarts with a log that ends at 10. Then its old process's acknowledgement of index 14 arrives, which
    /// must be rejected.
    #[tokio::test]
    async fn what_an_earlier_start_acknowledged_does_not_count_once_the_next_is_known() {
        let (_dir, memory) = memory();
        memory.admit(&hello(7, 1, 1, 5, 10)).await.expect("the first start");
        memory.admit(&hello(7, 2, 2, 5, 10)).await.expect("the next one, whose log ends there");
        assert!(memory.record_ack(NodeId(2), &start(1, 1), 5, 14, 14).unwrap_err().contains("another start than 1"));
        memory.admit(&hello(7, 2, 2, 5, 10)).await.expect("nothing was acknowledged");
        assert!(memory.record_ack(NodeId(3), &start(1, 1), 5, 14, 14).is_err(), "nobody knows it");
        memory.record_ack(NodeId(2), &start(2, 2), 5, 14, 14).expect("its start");
        assert!(memory.admit(&hello(7, 3, 3, 5, 13)).await.unwrap_err().contains("lost entries"));
    }

    #[tokio::test]
    async fn a_start_that_could_not_be_written_is_not_known() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let folder = dir.path().join("later");
        let memory = Arc::new(PeerMemory::open(&folder.join("PEERS")).expect("an empty memory"));
        for connection in ["the first", "the second"] {
            let refused = memory.admit(&hello(7, 3, 30, 1, 0)).await;
            assert!(refused.is_err_and(|why| why.contains("cannot be written")), "{connection}");
        }
        std::fs::create_dir(&folder).expect("the folder");
        memory.admit(&hello(7, 3, 30, 1, 0)).await.expect("it can be written now");
    }

    #[tokio::test]
    async fn peers_that_are_met_at_once_are_all_known_afterwards() {
        let (dir, memory) = memory();
        let hellos: Vec<Hello> =
            (1..=20).map(|node| Hello { node: NodeId(node), ..hello(u128::from(node), 3, 30, 1, 0) }).collect();
        let met = futures::future::join_all(hellos.iter().map(|hello| memory.admit(hello))).await;
        assert!(met.iter().all(Result::is_ok), "{met:?}");
        let starts: BTreeMap<u64, StoreStart> =
            folder::read_value(&dir.path().join("PEERS")).expect("the file").expect("it is there");
        assert_eq!(starts.len(), 20);
    }
}
