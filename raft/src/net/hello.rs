//! The hello, a handshake that both sides send on every connection before any Raft message.
//!
//! Each side sends its node id, its data folder's id and start counter, and its last log index. The receiver refuses
//! the peer, with a reason, if the folder's id has changed, the counter has gone back, or the log lacks entries that
//! the peer has acknowledged.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::NodeId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::timeout;

use super::clock_conflicts::ClockConflicts;
use super::memory::{PeerMemory, validate_start};
use super::{codec, tls};
use crate::folder::StoreStart;
use crate::roster::{self, RosterStore, Voucher};
use crate::store::LogView;

/// The version of the peer protocol.
const RPC_VERSION: u32 = codec::VERSION as u32;
/// The maximum size of a hello or its response. A hello has about 100 bytes.
const MAX_HELLO_BYTES: usize = 4 << 10;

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
    pub start: StoreStart,
    pub log: LogView,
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
    /// Returns the message with which a peer last refused this node, if it says that this node was removed from the
    /// cluster.
    pub fn removal(&self) -> Option<String> {
        self.refused.borrow().clone().filter(|why| why.contains(&roster::removal_message(self.node)))
    }

    fn hello(&self) -> io::Result<Hello> {
        let closed = || io::Error::other("this node's store is closed");
        let (vote_term, last_index) = self.log.position().ok_or_else(closed)?;
        Ok(Hello {
            rpc_version: RPC_VERSION,
            cluster_id: self.cluster_id.clone(),
            node: self.node,
            start: self.start.clone(),
            vote_term,
            last_index,
            voucher: self.voucher.clone(),
        })
    }

    /// Performs the hello handshake with a peer that TLS has authenticated. Both sides run the same steps. If the peer
    /// is not a known member yet, returns the member that signed its proof of membership.
    pub async fn exchange<S>(
        &self,
        stream: &mut S,
        peer: &tls::PeerIdentity,
        within: Duration,
    ) -> io::Result<Option<NodeId>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        timeout(within, self.steps(stream, peer)).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
    }

    async fn steps<S>(&self, stream: &mut S, peer: &tls::PeerIdentity) -> io::Result<Option<NodeId>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        send(stream, &self.hello()?).await?;
        let theirs: Hello = receive(stream, MAX_HELLO_BYTES).await?;
        let validated = self.validate(&theirs, peer).await;
        let answer =
            validated.as_ref().map_or_else(|why| HelloResponse::Refused(why.clone()), |_| HelloResponse::Welcome);
        send(stream, &answer).await?;
        let refused = |why: String| io::Error::new(io::ErrorKind::PermissionDenied, why);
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
                self.logged.forget(peer.node);
                self.refused
                    .send_if_modified(|refused| refused.take_if(|why| why.starts_with(&refusal(peer.node))).is_some());
                Ok(vouched_by)
            }
            HelloResponse::Refused(why) => {
                let text = format!("{} {why}", refusal(peer.node));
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

    async fn validate(&self, theirs: &Hello, peer: &tls::PeerIdentity) -> Result<Option<NodeId>, String> {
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
        if let Some(known) = self.rosters.current().members.get(&peer.node).and_then(|member| member.start.clone()) {
            validate_start(peer.node, &known, &theirs.start)?;
        }
        self.memory.admit(theirs).await?;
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
