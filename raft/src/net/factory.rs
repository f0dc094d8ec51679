//! openraft's network traits over the peer connections. Heartbeats and votes share one connection. Appends use a
//! second, and snapshots a third.

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::NodeId;
use futures::Stream;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::impls::BasicNode;
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use tokio::io::AsyncReadExt;
use tokio_stream::wrappers::ReceiverStream;

use super::append_stream;
use super::calls::{CallError, call, call_with_metadata};
use super::messages::{SnapshotHead, body, frame, start_of};
use super::peers::{Client, PeerChannels, Peers};
use super::raft_messages::AppendResponse;
use super::wire::Frame;
use crate::folder::StoreStart;
use crate::snapshot::SnapshotFile;
use crate::types::{LogId, Snapshot, TypeConfig, Vote};

/// Bytes of the snapshot file per frame.
const CHUNK: usize = 1 << 20;

pub struct NetworkFactory {
    pub peers: Arc<Peers>,
    pub call_timeout: Duration,
}

/// The connection that a client sends its appends on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ChannelKind {
    Control,
    Append,
}

/// openraft's client for one peer.
pub struct Network {
    peers: Arc<Peers>,
    node: NodeId,
    channel_kind: ChannelKind,
    call_timeout: Duration,
}

impl NetworkFactory {
    fn network(&self, target: u64, node: &BasicNode, channel_kind: ChannelKind) -> Network {
        self.peers.set_address(NodeId(target), &node.addr);
        Network { peers: Arc::clone(&self.peers), node: NodeId(target), channel_kind, call_timeout: self.call_timeout }
    }
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = Network;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Network {
        self.network(target, node, ChannelKind::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &BasicNode) -> Network {
        self.network(target, node, ChannelKind::Control)
    }
}

pub fn rpc_error(error: CallError) -> RPCError<TypeConfig> {
    match error {
        CallError::NotSent(why) => RPCError::Unreachable(Unreachable::from_string(why)),
        CallError::Unanswered(why) => RPCError::Network(NetworkError::from_string(why)),
    }
}

impl Network {
    fn channels(&self) -> Result<PeerChannels, RPCError<TypeConfig>> {
        self.peers.channels(self.node).map_err(|why| RPCError::Unreachable(Unreachable::from_string(why)))
    }

    fn control(&self) -> Result<Client, RPCError<TypeConfig>> {
        self.channels().map(|channels| channels.control)
    }

    /// Records which entries the peer has acknowledged, so that it is refused if it later restarts without them.
    fn record_ack(
        &self,
        start: &StoreStart,
        vote: &Vote,
        last: Option<LogId>,
        committed: Option<LogId>,
    ) -> Result<(), String> {
        let Some(last) = last else { return Ok(()) };
        let committed = committed.map_or(0, |id| id.index);
        self.peers.us().memory.record_ack(self.node, start, vote.leader_id.term, last.index, committed)
    }
}

impl RaftNetworkV2<TypeConfig> for Network {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let channels = self.channels()?;
        // openraft's timeout is the heartbeat interval in both cases. Entries wait for a disk, so they get longer.
        let (mut client, within) = match self.channel_kind {
            ChannelKind::Control => (channels.control, option.hard_ttl()),
            ChannelKind::Append => (channels.append, self.call_timeout),
        };
        let answer = call_with_metadata(&request, within, |frame| async move { client.append(frame).await }).await;
        let answer: tonic::Response<AppendResponse> = answer.map_err(rpc_error)?;

        let network = |why: String| RPCError::Network(NetworkError::from_string(why));
        let start = start_of(&answer).map_err(network)?;
        let result = answer.into_inner().result_of(&request).map_err(network)?;
        if let Ok(last) = result {
            self.record_ack(&start, &request.vote, last, request.leader_commit).map_err(network)?;
        }
        Ok(result)
    }

    /// Sends append requests to the peer on one stream, without waiting for each response.
    ///
    /// A client for heartbeats makes one call per request instead. It uses the control connection, which carries no
    /// large messages.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, append_stream::Answer>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + openraft::OptionalSend + Unpin + 'static,
    {
        if self.channel_kind == ChannelKind::Control {
            return stream_append_sequential(self, input, option);
        }
        Box::pin(async move {
            let client = self.channels()?.append;
            append_stream::open(client, Arc::clone(&self.peers), self.node, input, self.call_timeout).await
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.control()?;
        call(&request, option.hard_ttl(), |frame| async move { client.vote(frame).await }).await.map_err(rpc_error)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.control()?;
        call(&request, option.hard_ttl(), |frame| async move { client.pre_vote(frame).await }).await.map_err(rpc_error)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + openraft::OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let network = |why: String| StreamingError::Network(NetworkError::from_string(why));
        let unreachable = |why: String| StreamingError::Unreachable(Unreachable::from_string(why));
        let mut client = self.peers.channels(self.node).map_err(unreachable)?.bulk;
        let (frames, stream) = tokio::sync::mpsc::channel(4);
        let head = frame(&SnapshotHead { vote, meta: snapshot.meta.clone() });
        let feeding = tokio::spawn(feed(head, snapshot.snapshot, frames));
        let sending = tokio::time::timeout(option.hard_ttl(), client.snapshot(ReceiverStream::new(stream)));
        let answer = tokio::select! {
            closed = cancel => return Err(StreamingError::Closed(closed)),
            answer = sending => answer,
        };
        feeding.abort();
        match answer {
            Err(_) => Err(network("the snapshot took too long".to_owned())),
            Ok(Err(status)) => Err(network(status.to_string())),
            Ok(Ok(answer)) => body(answer.get_ref()).map_err(|error| network(error.to_string())),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.control()?;
        call(&request, self.call_timeout, |frame| async move { client.transfer_leader(frame).await })
            .await
            .map_err(rpc_error)
    }
}

/// Streams the snapshot file in chunks. After an error the stream ends, and the receiver refuses the partial file.
async fn feed(head: Frame, snapshot: SnapshotFile, frames: tokio::sync::mpsc::Sender<Frame>) {
    if let Err(error) = feed_file(head, &snapshot, &frames).await {
        tracing::warn!(%error, file = %snapshot.path.display(), "reading a snapshot to send failed");
    }
}

async fn feed_file(
    head: Frame,
    snapshot: &SnapshotFile,
    frames: &tokio::sync::mpsc::Sender<Frame>,
) -> std::io::Result<()> {
    // Open the file before sending anything. A newer snapshot may unlink it, but an open file stays readable.
    let mut file = tokio::fs::File::open(&snapshot.path).await?;
    if frames.send(head).await.is_err() {
        return Ok(());
    }
    loop {
        let mut chunk = Vec::with_capacity(CHUNK);
        (&mut file).take(CHUNK as u64).read_to_end(&mut chunk).await?;
        if chunk.is_empty() || frames.send(Frame { body: chunk }).await.is_err() {
            return Ok(());
        }
    }
}
