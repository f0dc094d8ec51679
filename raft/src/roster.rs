//! The roster: the cluster's members and their keys, against which peers are authenticated.
//!
//! The roster is derived from the replicated state. It is cached in a file, because a starting node contacts its peers
//! before it has replayed its Raft log.
//!
//! A node counts as removed if its id was assigned (it is at most `Settings::last_node`) but is no longer listed.

mod outdated;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use flotilla_model::{LogIndex, NodeId, State};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use self::outdated::Outdated;
use crate::folder::{self, FolderError, StoreStart};
use crate::pki;
use crate::types::Membership;

/// The delay before a failed write of the roster file is retried.
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// A member of the cluster, as recorded in the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The `host:port` at which the member accepts peer connections.
    pub address: String,
    /// The DER SubjectPublicKeyInfo. If empty, any key that the cluster's CA signed is accepted (tests only).
    pub public_key: Vec<u8>,
    /// The data folder id and start counter with which the member last registered, if it ever has.
    pub start: Option<StoreStart>,
}

/// A member's signed statement that a node has joined, for peers that do not know that node yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voucher {
    pub by: NodeId,
    pub signature: Vec<u8>,
}

/// Returns the message that a voucher signs.
pub fn voucher_message(cluster_id: &str, node: NodeId, public_key: &[u8]) -> Vec<u8> {
    [format!("flotilla member {cluster_id} {node} ").as_bytes(), public_key].concat()
}

/// All members at an index of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    pub index: LogIndex,
    /// The highest node id assigned so far. An assigned id that is missing from `members` belongs to a removed node.
    pub last_node: NodeId,
    pub members: BTreeMap<NodeId, Member>,
}

impl Roster {
    pub(crate) fn of(state: &State) -> Roster {
        let member = |row: &Arc<flotilla_model::Node>| {
            let start = StoreStart { identity: row.store, counter: row.start, nonce: row.nonce };
            let start = (row.store != 0).then_some(start);
            (row.id, Member { address: row.peer_address.clone(), public_key: row.public_key.clone(), start })
        };
        let members = state.nodes().filter(|row| !row.leaving).map(member).collect();
        Roster { index: state.applied_index(), last_node: state.last_node(), members }
    }

    /// Returns the start with which `node` last registered for a lease.
    pub fn registered_start(&self, node: NodeId) -> Option<&StoreStart> {
        self.members.get(&node)?.start.as_ref()
    }

    /// Checks that a peer with `public_key` may connect as `node`. If the node is not a known member yet, returns the
    /// member that signed its proof of membership. The error text is for the peer's operator.
    pub fn admits(
        &self,
        cluster_id: &str,
        node: NodeId,
        public_key: &[u8],
        voucher: Option<&Voucher>,
    ) -> Result<Option<NodeId>, String> {
        if let Some(member) = self.members.get(&node) {
            if member.public_key.is_empty() || member.public_key == public_key {
                return Ok(None);
            }
            return Err(format!("the key of its certificate is not the one that the log holds for node {node}"));
        }
        if node <= self.last_node {
            return Err(format!(
                "{} and never comes back under that number: \
                 empty its data folder and join with a new token (`flotilla cluster token`)",
                removal_message(node)
            ));
        }
        let vouches = |voucher: &&Voucher| {
            let by = self.members.get(&voucher.by);
            by.is_some_and(|by| {
                pki::verify(&by.public_key, &voucher_message(cluster_id, node, public_key), &voucher.signature)
            })
        };
        match voucher.filter(vouches) {
            Some(voucher) => Ok(Some(voucher.by)),
            None => Err(format!("node {node} is not known here and no member vouches for it")),
        }
    }
}

impl Roster {
    /// Returns whether a connected peer may stay connected. It is called for each request, socket read and socket
    /// write.
    ///
    /// For a peer that is not in the member list yet, `vouched_by` is the member that signed its proof of membership
    /// (see [`Self::admits`]). The proof is valid while the signer is a member.
    pub fn still_admits(&self, node: NodeId, public_key: &[u8], vouched_by: Option<NodeId>) -> bool {
        match self.members.get(&node) {
            Some(member) => member.public_key.is_empty() || member.public_key == public_key,
            None => node > self.last_node && vouched_by.is_some_and(|by| self.members.contains_key(&by)),
        }
    }
}

/// Returns the prefix of the error message that a removed node gets when it connects. The node recognises its removal
/// by this prefix, so it must be the same in all releases.
pub(crate) fn removal_message(node: NodeId) -> String {
    format!("node {node} was removed from the cluster")
}

/// An applied entry that a cluster with one voter has committed. That voter's log must reach it from then on.
#[derive(Clone, Copy, Debug)]
pub struct OnlyVoterCommit {
    pub voter: NodeId,
    pub index: LogIndex,
}

/// The current roster and its file. Reads are cheap, because every request needs one.
pub struct RosterStore {
    pub cluster_id: String,
    file: PathBuf,
    current: ArcSwap<Roster>,
    changed: watch::Sender<LogIndex>,
    only_voter_commit: Mutex<Option<OnlyVoterCommit>>,
    outdated: ArcSwap<BTreeMap<NodeId, Outdated>>,
}

impl RosterStore {
    /// Loads the cluster's member list from `file`. If the file does not exist, uses `first`, which comes from the
    /// configuration or was received when this node joined.
    pub fn open(cluster_id: &str, file: &Path, first: Roster) -> Result<Arc<Self>, FolderError> {
        let kept: Option<Roster> = folder::read_value(file)?;
        let now = kept.unwrap_or(first);
        let changed = watch::Sender::new(now.index);
        let cluster_id = cluster_id.to_owned();
        Ok(Arc::new(RosterStore {
            cluster_id,
            file: file.to_owned(),
            current: ArcSwap::from_pointee(now),
            changed,
            only_voter_commit: Mutex::default(),
            outdated: ArcSwap::default(),
        }))
    }

    /// Returns an empty roster without a file.
    pub fn empty() -> Arc<Self> {
        let current = ArcSwap::from_pointee(Roster::default());
        Arc::new(RosterStore {
            cluster_id: String::new(),
            file: PathBuf::new(),
            current,
            changed: watch::Sender::new(0),
            only_voter_commit: Mutex::default(),
            outdated: ArcSwap::default(),
        })
    }

    pub fn current(&self) -> Arc<Roster> {
        self.current.load_full()
    }

    pub fn changes(&self) -> watch::Receiver<LogIndex> {
        self.changed.subscribe()
    }

    pub fn admits(&self, node: NodeId, public_key: &[u8], voucher: Option<&Voucher>) -> Result<Option<NodeId>, String> {
        self.current.load().admits(&self.cluster_id, node, public_key, voucher)
    }

    /// Checks that an admitted peer is still allowed.
    pub fn still_admits(&self, node: NodeId, public_key: &[u8], vouched_by: Option<NodeId>) -> bool {
        self.current.load().still_admits(node, public_key, vouched_by)
    }

    /// Returns the process of `node` that has registered too low a feature level, if there is one.
    pub(crate) fn outdated(&self, node: NodeId) -> Option<Outdated> {
        self.outdated.load().get(&node).cloned()
    }

    /// Returns the last entry that this node has applied while the cluster had one voter.
    pub fn only_voter_commit(&self) -> Option<OnlyVoterCommit> {
        *self.only_voter_commit.lock()
    }

    /// Records that the log is applied up to `index`, where it has this membership.
    pub(crate) fn follow_voters(&self, membership: &Membership, index: LogIndex) {
        let mut voters = membership.voter_ids();
        if let (Some(voter), None) = (voters.next(), voters.next()) {
            *self.only_voter_commit.lock() = Some(OnlyVoterCommit { voter: NodeId(voter), index });
        }
    }

    /// Updates the roster from the state. Ignores an older state, which occurs while the log is replayed.
    pub fn follow(&self, state: &State) {
        if state.settings().is_none() {
            return;
        }
        self.outdated.store(Arc::new(outdated::find(state)));

        let (known, mut new) = (self.current.load(), Roster::of(state));
        // Retain members from the join response that this log has not reached yet.
        let ahead = known.members.iter().filter(|(node, _)| **node > new.last_node);
        new.members.extend(ahead.map(|(node, member)| (*node, member.clone())));
        let same = known.members == new.members && known.last_node == new.last_node;
        if new.index < known.index || same || new.members.is_empty() {
            return;
        }
        let index = new.index;
        self.current.store(Arc::new(new));
        self.changed.send_replace(index);
    }

    /// Writes each change to the file, retrying until it succeeds. Runs until its runtime stops.
    pub async fn persist_changes(self: Arc<Self>) {
        let mut changes = self.changes();
        // A change may have come before this task was first polled.
        changes.mark_changed();
        while changes.changed().await.is_ok() {
            let roster = self.current();
            // Do not save a roster that comes from the configuration, which may still be edited.
            if roster.index == 0 {
                continue;
            }
            let file = self.file.clone();
            let written = tokio::task::spawn_blocking(move || folder::write_value(&file, &*roster)).await;
            let failed = match written {
                Ok(Ok(())) => continue,
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            };
            tracing::warn!(error = failed, "the members' file could not be written: trying again");
            tokio::time::sleep(WRITE_RETRY_DELAY).await;
            changes.mark_changed();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(key: &[u8]) -> Member {
        Member { address: "127.0.0.1:1".into(), public_key: key.to_vec(), start: None }
    }

    #[test]
    fn only_the_logs_key_speaks_for_a_member_and_nothing_for_a_removed_node() {
        let members = BTreeMap::from([(NodeId(1), member(b"one"))]);
        let roster = Roster { index: 9, last_node: NodeId(2), members };
        roster.admits("c", NodeId(1), b"one", None).unwrap();
        assert!(roster.admits("c", NodeId(1), b"other", None).unwrap_err().contains("key"));
        assert!(roster.admits("c", NodeId(2), b"two", None).unwrap_err().contains("was removed"));
        assert!(roster.admits("c", NodeId(3), b"three", None).unwrap_err().contains("vouches"));
    }

    #[test]
    fn an_id_not_known_yet_is_taken_on_a_members_word() {
        let (member_key, new_key) = (pki::make_key().unwrap(), pki::make_key().unwrap());
        let public = |key: &str| pki::public_key(key).unwrap();
        let members = BTreeMap::from([(NodeId(1), member(&public(&member_key)))]);
        let roster = Roster { index: 9, last_node: NodeId(1), members };
        let signature = pki::sign(&member_key, &voucher_message("c", NodeId(2), &public(&new_key))).unwrap();
        let voucher = Voucher { by: NodeId(1), signature: signature.clone() };
        let by = roster.admits("c", NodeId(2), &public(&new_key), Some(&voucher)).unwrap();
        assert_eq!(by, Some(NodeId(1)));
        assert!(roster.admits("c", NodeId(3), &public(&new_key), Some(&voucher)).is_err(), "another id");
        assert!(roster.admits("d", NodeId(2), &public(&new_key), Some(&voucher)).is_err(), "another cluster");
        let stranger = Voucher { by: NodeId(7), signature };
        assert!(roster.admits("c", NodeId(2), &public(&new_key), Some(&stranger)).is_err(), "no member");
    }

    #[test]
    fn a_word_counts_no_longer_than_its_giver_is_a_member() {
        let members = BTreeMap::from([(NodeId(1), member(b"one")), (NodeId(3), member(b"three"))]);
        let mut roster = Roster { index: 9, last_node: NodeId(3), members };
        assert!(roster.still_admits(NodeId(99), b"key", Some(NodeId(3))));
        assert!(!roster.still_admits(NodeId(99), b"key", None), "nobody vouches");
        roster.members.remove(&NodeId(3));
        assert!(!roster.still_admits(NodeId(99), b"key", Some(NodeId(3))));
        roster.members.insert(NodeId(99), member(b"key"));
        assert!(roster.still_admits(NodeId(99), b"key", Some(NodeId(3))), "a member needs nobody's word");
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_from_before_is_written_too_and_a_failed_write_is_tried_again() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("later");
        let file = folder.join("ROSTER");
        let rosters = RosterStore::open("c", &file, Roster::default()).unwrap();
        let members = BTreeMap::from([(NodeId(1), member(b"one"))]);
        let roster = Roster { index: 9, last_node: NodeId(1), members };
        rosters.current.store(Arc::new(roster.clone()));
        rosters.changed.send_replace(9);
        tokio::spawn(Arc::clone(&rosters).persist_changes());
        // The paused clock does not advance during a write.
        tokio::time::sleep(WRITE_RETRY_DELAY / 2).await;
        std::fs::create_dir(&folder).unwrap();
        tokio::time::sleep(WRITE_RETRY_DELAY).await;
        assert_eq!(folder::read_value::<Roster>(&file).unwrap(), Some(roster));
    }
}
