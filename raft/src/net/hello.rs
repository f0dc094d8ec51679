//! The hello, a handshake that both sides send on every connection before any Raft message.
//!
//! Each side sends its node id, its data folder's id and starts, and its last log index. The receiver refuses the peer,
//! with a reason, if it is no member, if `memory.rs` finds that it is a copy, or if its release is too old.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use flotilla_model::NodeId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;

use super::clock_conflicts::ClockConflicts;
use super::exclusion::Exclusion;
use super::memory::{PeerMemory, validate_only_voter};
use super::{codec, tls};
use crate::config::Config;
use crate::folder::{FolderError, Lineage, START_FILE, StoreStart, appended};
use crate::roster::{self, OnlyVoterCommit, RosterStore, Voucher};
use crate::store::LogView;

/// The version of the peer protocol.
const RPC_VERSION: u32 = codec::VERSION as u32;
/// The maximum size of a hello or its response. A hello has about 100 bytes, and 20 more for each earlier start.
pub(super) const MAX_HELLO_BYTES: usize = 4 << 10;

/// The first message in each direction of a peer connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub rpc_version: u32,
    pub cluster_id: String,
    pub node: NodeId,
    pub start: StoreStart,
    /// The term of the sender's durable vote. `last_index` is the index of the sender's last durable log entry.
    pub vote_term: u64,
    pub last_index: u64,
    /// Proof of membership, for peers that do not know this node yet.
    pub voucher: Option<Voucher>,
    /// The sender's [`Lineage::earlier`]. Releases up to 0.2.0 end their hello before this field. It must be read all
    /// the same, or such a member would not learn why it is refused.
    #[serde(deserialize_with = "appended")]
    pub earlier_starts: BTreeMap<u64, u128>,
    /// Whether a peer has refused the sender's data folder for good.
    #[serde(deserialize_with = "appended")]
    pub is_excluded: bool,
}

impl Hello {
    /// Returns the nonce that the start with this counter had on the sender's folder, if the sender lists it.
    pub(super) fn nonce_of(&self, counter: u64) -> Option<u128> {
        if counter == self.start.counter {
            return Some(self.start.nonce);
        }
        self.earlier_starts.get(&counter).copied()
    }
}

/// The process at the other end of a successful handshake.
pub struct Admitted {
    pub start: StoreStart,
    /// The member that signed the peer's proof of membership. `None` if the peer was already a known member.
    pub vouched_by: Option<NodeId>,
}

/// Accepts or refuses a peer's handshake message ([`Hello`]).
#[derive(Clone, Debug, Serialize, Deserialize)]
enum HelloResponse {
    Welcome,
    Refused(String),
}

/// The data that this node needs to send its own handshake message and to validate a peer's.
pub struct HelloContext {
    pub cluster_id: String,
    pub node: NodeId,
    pub lineage: Lineage,
    pub exclusion: Exclusion,
    pub log: LogView,
    /// The log's last index when this process started.
    index_at_start: u64,
    pub memory: Arc<PeerMemory>,
    pub rosters: Arc<RosterStore>,
    pub voucher: Option<Voucher>,
    /// The reason that a peer last gave for refusing this node's handshake. It is shown to operators and in `/readyz`.
    pub refused: watch::Sender<Option<String>>,
    pub logged: LoggedRefusals,
    pub clock_conflicts: ClockConflicts,
}

/// The last logged reason for a refused handshake, for each peer. A refusal repeats many times a second, so it is
/// logged only once until a handshake with that peer succeeds.
#[derive(Default)]
pub struct LoggedRefusals(Mutex<BTreeMap<NodeId, String>>);

impl LoggedRefusals {
    fn is_new(&self, peer: NodeId, why: &str) -> bool {
        let mut logged = self.0.lock();
        logged.insert(peer, why.to_owned()).as_deref() != Some(why)
    }

    fn forget(&self, peer: NodeId) {
        self.0.lock().remove(&peer);
    }
}

impl HelloContext {
    /// The caller must hold the lock of `config.data_dir`.
    pub fn open(
        config: &Config,
        lineage: Lineage,
        log: LogView,
        rosters: Arc<RosterStore>,
    ) -> Result<Self, FolderError> {
        if let Some(why) = &lineage.refusal {
            tracing::error!(event = "refused_by_peer", why, "a peer refuses this node");
        }

        Ok(HelloContext {
            cluster_id: config.cluster_id.clone(),
            node: config.node,
            exclusion: Exclusion::new(config.data_dir.join(START_FILE), &lineage),
            refused: watch::Sender::new(lineage.refusal.clone()),
            lineage,
            index_at_start: log.position().map_or(0, |(_, index)| index),
            log,
            memory: Arc::new(PeerMemory::open(&config.data_dir.join("ACKS"))?),
            rosters,
            voucher: config.voucher.clone(),
            logged: LoggedRefusals::default(),
            clock_conflicts: ClockConflicts::default(),
        })
    }

    /// Fails if a connection from this process of `peer` must end, because one of its sides may be a copy, or because
    /// the peer's release is too old.
    pub fn check_connection(&self, peer: NodeId, start: &StoreStart) -> Result<(), String> {
        self.exclusion.check()?;
        if !self.memory.is_current(peer, start) {
            return Err(format!("another process speaks for node {peer} now"));
        }
        self.check_release(peer)
    }

    /// Fails if the process of `peer` that this node has last met runs too old a release.
    pub fn check_release(&self, peer: NodeId) -> Result<(), String> {
        match self.rosters.outdated(peer) {
            Some(outdated) if self.memory.is_current(peer, &outdated.start) => Err(outdated.why),
            _ => Ok(()),
        }
    }

    /// Returns the message with which a peer last refused this node, if it says that this node was removed from the
    /// cluster.
    pub fn removal(&self) -> Option<String> {
        self.refused.borrow().clone().filter(|why| why.contains(&roster::removal_message(self.node)))
    }

    pub fn hello(&self) -> io::Result<Hello> {
        let closed = || io::Error::other("this node's store is closed");
        let (vote_term, last_index) = self.log.position().ok_or_else(closed)?;
        Ok(Hello {
            rpc_version: RPC_VERSION,
            cluster_id: self.cluster_id.clone(),
            node: self.node,
            start: self.lineage.start.clone(),
            vote_term,
            // openraft may shorten the log just before it installs a snapshot. That must not look like lost entries.
            last_index: last_index.max(self.index_at_start),
            voucher: self.voucher.clone(),
            earlier_starts: self.lineage.earlier.clone(),
            is_excluded: self.exclusion.check().is_err(),
        })
    }

    /// Performs the hello handshake with a peer that TLS has authenticated. Both sides run the same steps. The caller
    /// supplies the timeout.
    ///
    /// `occupant` yields the hello of the process at the peer's known address. The side that has dialled that address
    /// needs none.
    ///
    /// The caller must read `commit` before the TLS handshake. Otherwise it may be newer than an intact peer's hello.
    pub async fn exchange(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        peer: &tls::PeerIdentity,
        commit: Option<OnlyVoterCommit>,
        occupant: impl Future<Output = Option<Hello>>,
    ) -> io::Result<Admitted> {
        let refused = |why: String| io::Error::new(io::ErrorKind::PermissionDenied, why);
        send(stream, &self.hello()?).await?;
        let theirs: Hello = receive(stream, MAX_HELLO_BYTES).await?;

        // A copy gives no response. A welcome would let it in, and a refusal would make the intact peer unready.
        if let Err(why) = self.exclusion.check() {
            let _ = receive::<HelloResponse>(stream, MAX_HELLO_BYTES).await;
            return Err(refused(why));
        }

        let validated = self.validate(&theirs, peer, commit, occupant).await;
        let answer =
            validated.as_ref().map_or_else(|why| HelloResponse::Refused(why.clone()), |_| HelloResponse::Welcome);
        send(stream, &answer).await?;
        let vouched_by = match validated {
            Ok(vouched_by) => vouched_by,
            Err(why) => {
                if self.logged.is_new(peer.node, &why) {
                    tracing::error!(event = "peer_refused", peer = peer.node.0, why, "refusing a peer");
                }
                // Read the peer's response, or closing would reset the connection and discard our refusal.
                let _ = receive::<HelloResponse>(stream, MAX_HELLO_BYTES).await;
                return Err(refused(why));
            }
        };
        match receive(stream, MAX_HELLO_BYTES).await? {
            HelloResponse::Welcome => {
                self.exclusion.check().map_err(refused)?;
                self.logged.forget(peer.node);
                self.refused
                    .send_if_modified(|refused| refused.take_if(|why| why.starts_with(&refusal(peer.node))).is_some());
                Ok(Admitted { start: theirs.start, vouched_by })
            }
            HelloResponse::Refused(why) => {
                let text = format!("{} {why}", refusal(peer.node));
                self.exclusion.record(&text, &self.lineage).await;
                // Several peers may give the same reason in turn. The text keeps naming the first.
                let is_known = |refused: &Option<String>| refused.as_ref().is_some_and(|logged| logged.ends_with(&why));
                self.refused.send_if_modified(|refused| {
                    let is_news = !is_known(refused);
                    if is_news {
                        *refused = Some(text.clone());
                    }
                    is_news
                });
                if self.logged.is_new(peer.node, &text) {
                    tracing::error!(event = "refused_by_peer", peer = peer.node.0, why, "a peer refuses this node");
                }
                Err(refused(text))
            }
        }
    }

    async fn validate(
        &self,
        theirs: &Hello,
        peer: &tls::PeerIdentity,
        commit: Option<OnlyVoterCommit>,
        occupant: impl Future<Output = Option<Hello>>,
    ) -> Result<Option<NodeId>, String> {
        if theirs.rpc_version != RPC_VERSION {
            return Err(format!("it speaks version {} of the peer calls, not {RPC_VERSION}", theirs.rpc_version));
        }
        if theirs.cluster_id != self.cluster_id {
            return Err(format!("it belongs to cluster {}", theirs.cluster_id));
        }
        if theirs.node != peer.node {
            return Err(format!("it says that it is node {}, its certificate says {}", theirs.node, peer.node));
        }
        let vouched_by = self.rosters.admits(peer.node, &peer.public_key, theirs.voucher.as_ref())?;
        validate_only_voter(theirs, commit)?;
        self.memory.admit(theirs, self.rosters.current().registered_start(peer.node), occupant).await?;
        self.check_release(peer.node)?;
        Ok(vouched_by)
    }
}

fn refusal(peer: NodeId) -> String {
    format!("node {peer} refuses this node:")
}

pub(super) async fn send<T: Serialize>(stream: &mut (impl AsyncWrite + Unpin), value: &T) -> io::Result<()> {
    let body = codec::encode(value);
    stream.write_u32(body.len() as u32).await?;
    stream.write_all(&body).await?;
    stream.flush().await
}

pub(super) async fn receive<T: serde::de::DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
    max_bytes: usize,
) -> io::Result<T> {
    let length = stream.read_u32().await? as usize;
    if length > max_bytes {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a message is too long"));
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    codec::decode(&body).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
