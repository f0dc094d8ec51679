//! The server side of the peer calls.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::StreamAppendError;
use openraft::storage::Snapshot as RaftSnapshot;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};

use super::messages::{CutsRequest, ProbeRequest, SnapshotHead, body, frame, with_start};
use super::raft_messages::{AppendResponse, decode_vote_request};
use super::server::PeerNode;
use super::wire::Frame;
use super::wire::peer_server::Peer;
use crate::core::Core;
use crate::folder::StoreStart;
use crate::lease::Renewal;
use crate::manage::Manager;
use crate::snapshot::SnapshotFile;
use crate::types::SnapshotMeta;

/// The longest time that a `CutsEffective` request may wait for this node to end revoked sessions.
const MAX_CUTS_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for checking whether sessions are alive. The check itself takes up to 2 s (protocol rule 2.5).
const PROBE_TIMEOUT: Duration = Duration::from_millis(2_500);
/// A sanity limit on the size of a received snapshot. The practical limit is the free disk space.
const SNAPSHOT_MAX: u64 = 64 << 30;

#[derive(Clone)]
pub struct PeerService {
    pub core: Core,
    pub start: StoreStart,
    pub snapshot_dir: PathBuf,
    pub received: Arc<AtomicU64>,
    pub manager: Manager,
}

type FrameResult = Result<Response<Frame>, Status>;

fn decode_request<T: DeserializeOwned>(request: &Request<Frame>) -> Result<T, Status> {
    body(request.get_ref()).map_err(|error| Status::invalid_argument(error.to_string()))
}

fn answer<T: Serialize>(value: &T) -> FrameResult {
    Ok(Response::new(frame(value)))
}

fn failed(error: impl std::fmt::Display) -> Status {
    Status::internal(error.to_string())
}

/// Returns the node whose certificate authenticated this call.
fn caller<T>(request: &Request<T>) -> Result<flotilla_model::NodeId, Status> {
    let peer = request.extensions().get::<PeerNode>().map(|peer| peer.identity.node);
    peer.ok_or_else(|| Status::unauthenticated("no peer certificate"))
}

impl PeerService {
    /// Writes the stream to a synced file in the snapshot folder, and validates it. The file is removed if anything
    /// fails or the sender disconnects.
    ///
    /// A stream that ends cleanly may still be incomplete, because its sender may have cancelled or failed to read.
    async fn receive(&self, meta: &SnapshotMeta, stream: &mut Streaming<Frame>) -> Result<SnapshotFile, Status> {
        // This is not fatal. Nothing was acknowledged, and the leader resends the snapshot into a new file.
        let failed = |error: std::io::Error| {
            tracing::error!(event = "snapshot_not_received", %error, "a snapshot that was sent cannot be written to the data folder");
            failed(error)
        };
        let number = self.received.fetch_add(1, Ordering::Relaxed);
        let snapshot = SnapshotFile::receiving(&self.snapshot_dir, number);
        // Create the file synchronously. Another thread could create it after a cancelled call has cleaned up.
        let mut file = tokio::fs::File::from_std(std::fs::File::create(&snapshot.path).map_err(failed)?);
        let (mut size, mut chunks) = (0, 0);
        while let Some(chunk) = stream.message().await? {
            (size, chunks) = (size + chunk.body.len() as u64, chunks + 1);
            if size > SNAPSHOT_MAX {
                return Err(Status::resource_exhausted("the snapshot is too large"));
            }
            file.write_all(&chunk.body).await.map_err(failed)?;
        }
        file.flush().await.map_err(failed)?;
        file.sync_all().await.map_err(failed)?;
        snapshot.check(meta).await.map_err(|error| {
            tracing::error!(event = "snapshot_not_received", %error, bytes = size, "what a peer sent is no whole snapshot");
            Status::data_loss(format!("the received snapshot is incomplete or damaged: {error}"))
        })?;
        tracing::info!(event = "snapshot_received", bytes = size, chunks);
        Ok(snapshot)
    }
}

/// Decodes a stream of frames. An unreadable frame ends it, and the sender then opens a new stream.
fn decoded<T: DeserializeOwned + Send>(frames: Streaming<Frame>) -> impl Stream<Item = T> + Send {
    futures::stream::unfold(frames, |mut frames| async move {
        let decoded = match frames.message().await {
            Ok(frame) => body(&frame?).map_err(|error| error.to_string()),
            Err(status) => Err(status.message().to_owned()),
        };
        let decoded = decoded.map_err(|why| tracing::debug!(why, "a stream of appends ended")).ok()?;
        Some((decoded, frames))
    })
}

#[tonic::async_trait]
impl Peer for PeerService {
    type StreamAppendStream = BoxStream<'static, Result<Frame, Status>>;

    async fn stream_append(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<Self::StreamAppendStream>, Status> {
        let answers = self.core.raft.stream_append(decoded(request.into_inner()));
        let frames =
            answers.map(|answer| answer.map(|result| frame(&result.map_err(StreamAppendError::from))).map_err(failed));
        Ok(with_start(&self.start, Response::new(Box::pin(frames))))
    }

    async fn vote(&self, request: Request<Frame>) -> FrameResult {
        let own_vote = self.core.raft.metrics().borrow_watched().vote;
        let request = decode_vote_request(&request.get_ref().body, own_vote);
        let request = request.map_err(|error| Status::invalid_argument(error.to_string()))?;
        answer(&self.core.raft.vote(request).await.map_err(failed)?)
    }

    async fn pre_vote(&self, request: Request<Frame>) -> FrameResult {
        answer(&self.core.raft.pre_vote(decode_request(&request)?).await.map_err(failed)?)
    }

    async fn append(&self, request: Request<Frame>) -> FrameResult {
        let answered = self.core.raft.append_entries(decode_request(&request)?).await.map_err(failed)?;
        answer(&AppendResponse::from(answered)).map(|response| with_start(&self.start, response))
    }

    async fn snapshot(&self, request: Request<Streaming<Frame>>) -> FrameResult {
        let mut stream = request.into_inner();
        let first = stream.message().await?.ok_or_else(|| Status::invalid_argument("an empty snapshot stream"))?;
        let head: SnapshotHead = body(&first).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let snapshot = self.receive(&head.meta, &mut stream).await?;
        let snapshot = RaftSnapshot { meta: head.meta, snapshot };
        answer(&self.core.raft.install_full_snapshot(head.vote, snapshot).await.map_err(failed)?)
    }

    async fn transfer_leader(&self, request: Request<Frame>) -> FrameResult {
        answer(&self.core.raft.handle_transfer_leader(decode_request(&request)?).await.map_err(failed)?)
    }

    async fn propose(&self, request: Request<Frame>) -> FrameResult {
        answer(&self.core.propose(decode_request(&request)?).await)
    }

    async fn renew(&self, request: Request<Frame>) -> FrameResult {
        let renewal: Renewal = decode_request(&request)?;
        if renewal.node != caller(&request)? {
            return Err(Status::permission_denied("a node renews its own lease only"));
        }
        answer(&self.core.renew(renewal))
    }

    async fn read_index(&self, request: Request<Frame>) -> FrameResult {
        let () = decode_request(&request)?;
        answer(&self.core.read_index().await)
    }

    async fn cuts_effective(&self, request: Request<Frame>) -> FrameResult {
        let asked: CutsRequest = decode_request(&request)?;
        let mut applied = self.core.shared.applied();
        let within = Duration::from_millis(asked.within_ms).min(MAX_CUTS_TIMEOUT);
        let reached = timeout(within, applied.wait_for(|applied| *applied >= asked.index)).await;
        answer(&matches!(reached, Ok(Ok(_))))
    }

    async fn probe(&self, request: Request<Frame>) -> FrameResult {
        let asked: ProbeRequest = decode_request(&request)?;
        let answers = match self.core.shared.callbacks() {
            Some(callbacks) => timeout(PROBE_TIMEOUT, callbacks.probe(asked.sessions)).await.ok(),
            None => None,
        };
        answer(&answers)
    }

    async fn manage(&self, request: Request<Frame>) -> FrameResult {
        let asked = decode_request(&request)?;
        answer(&self.manager.handle(caller(&request)?, asked).await)
    }
}
