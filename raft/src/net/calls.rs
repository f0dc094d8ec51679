//! The peer calls outside Raft itself: forwarding commands, renewing leases, requesting a read index, and checking
//! whether sessions have ended or are alive.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flotilla_cluster::ProbeAnswer;
use flotilla_model::{LogIndex, NodeId, SessionId};
use futures::future::join_all;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use tonic::{Response, Status};

use super::messages::{CutsRequest, ManageRequest, ManageResponse, ProbeRequest, body, frame};
use super::peers::Peers;
use super::wire::Frame;
use crate::lease::Renewal;
use crate::propose::{ForwardedCommands, Outcome};
use crate::roster::RosterStore;

/// Why a call has no answer.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The peer never saw the request.
    #[error("{0}")]
    NotSent(String),
    /// No response arrived, but the peer may have acted on the request.
    #[error("{0}")]
    Unanswered(String),
}

/// Sends a request and decodes its response, with a timeout.
pub async fn call<Q, A, F, C>(request: &Q, within: Duration, send: F) -> Result<A, CallError>
where
    Q: Serialize,
    A: DeserializeOwned,
    F: FnOnce(Frame) -> C,
    C: Future<Output = Result<Response<Frame>, Status>>,
{
    call_with_metadata(request, within, send).await.map(Response::into_inner)
}

/// Like [`call`], but also returns the response's metadata.
pub async fn call_with_metadata<Q, A, F, C>(request: &Q, within: Duration, send: F) -> Result<Response<A>, CallError>
where
    Q: Serialize,
    A: DeserializeOwned,
    F: FnOnce(Frame) -> C,
    C: Future<Output = Result<Response<Frame>, Status>>,
{
    let answer = match timeout(within, send(frame(request))).await {
        Err(_) => return Err(CallError::Unanswered(format!("no answer within {} ms", within.as_millis()))),
        Ok(Err(status)) => return Err(classify(&status)),
        Ok(Ok(answer)) => answer,
    };
    let decoded = body(answer.get_ref()).map_err(|error| CallError::Unanswered(error.to_string()))?;
    Ok(answer.map(|_| decoded))
}

/// Converts a gRPC error. Only a failure to connect proves that the peer never saw the request.
pub fn classify(status: &Status) -> CallError {
    let mut source = status.source();
    let mut text = status.message().to_owned();
    let mut connecting = false;
    while let Some(error) = source {
        connecting |= error.is::<tonic::ConnectError>();
        text = error.to_string();
        source = error.source();
    }
    if connecting { CallError::NotSent(text) } else { CallError::Unanswered(text) }
}

/// The peer calls that the core makes for commands, its lease and reads. openraft has its own network.
#[async_trait]
pub trait PeerRpc: Send + Sync + 'static {
    /// Forwards commands to the leader. Returns one outcome for each.
    async fn propose(
        &self,
        node: NodeId,
        group: &ForwardedCommands,
        within: Duration,
    ) -> Result<Vec<Outcome>, CallError>;
    /// Sends a renewal. Returns whether the peer accepted it as the leader.
    async fn renew(&self, node: NodeId, renewal: &Renewal, within: Duration) -> Result<bool, CallError>;
    /// Runs one ReadIndex round at the leader.
    async fn read_index(&self, node: NodeId, within: Duration) -> Result<LogIndex, CallError>;
}

#[async_trait]
impl PeerRpc for Peers {
    async fn propose(
        &self,
        node: NodeId,
        group: &ForwardedCommands,
        within: Duration,
    ) -> Result<Vec<Outcome>, CallError> {
        let mut client = self.channels(node).map_err(CallError::NotSent)?.bulk;
        call(group, within, |frame| async move { client.propose(frame).await }).await
    }

    async fn renew(&self, node: NodeId, renewal: &Renewal, within: Duration) -> Result<bool, CallError> {
        let mut client = self.channels(node).map_err(CallError::NotSent)?.control;
        call(renewal, within, |frame| async move { client.renew(frame).await }).await
    }

    async fn read_index(&self, node: NodeId, within: Duration) -> Result<LogIndex, CallError> {
        let mut client = self.channels(node).map_err(CallError::NotSent)?.bulk;
        let answer: Result<LogIndex, String> =
            call(&(), within, |frame| async move { client.read_index(frame).await }).await?;
        answer.map_err(CallError::NotSent)
    }
}

/// The interval and the timeout of the checks in [`Peers::keep_connected`].
const CHECK_INTERVAL: Duration = Duration::from_millis(1_500);

impl Peers {
    /// Keeps the control connection to every member open, and never returns.
    ///
    /// A command that revokes access waits at most 1 s for peers to confirm that they have ended the affected sessions
    /// (protocol rule 3.3). That is too short to connect on demand, which takes TCP, TLS, our handshake and possibly a
    /// connection in the other direction.
    pub async fn keep_connected(self: Arc<Self>, rosters: Arc<RosterStore>) {
        loop {
            let others: Vec<NodeId> =
                rosters.current().members.keys().copied().filter(|node| *node != self.us().node).collect();
            self.outages().retain(&others);
            let checks = others.iter().map(|node| self.cuts_effective(*node, 0, CHECK_INTERVAL));
            for (node, check) in others.iter().zip(join_all(checks).await) {
                self.outages().report(*node, check.err().map(|error| error.to_string()));
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns whether the peer confirms in time that it has applied the log up to `index`, and so has ended the
    /// sessions that those entries revoke.
    pub async fn cuts_effective(&self, node: NodeId, index: LogIndex, within: Duration) -> Result<bool, CallError> {
        let mut client = self.channels(node).map_err(CallError::NotSent)?.control;
        let request = CutsRequest { index, within_ms: within.as_millis() as u64 };
        call(&request, within, |frame| async move { client.cuts_effective(frame).await }).await
    }

    pub async fn manage(
        &self,
        node: NodeId,
        request: &ManageRequest,
        within: Duration,
    ) -> Result<ManageResponse, CallError> {
        let mut client = self.channels(node).map_err(CallError::NotSent)?.bulk;
        call(request, within, |frame| async move { client.manage(frame).await }).await
    }

    pub async fn probe(
        &self,
        node: NodeId,
        sessions: Vec<SessionId>,
        within: Duration,
    ) -> Result<Option<Vec<ProbeAnswer>>, CallError> {
        let mut client = self.channels(node).map_err(CallError::NotSent)?.bulk;
        call(&ProbeRequest { sessions }, within, |frame| async move { client.probe(frame).await }).await
    }
}
