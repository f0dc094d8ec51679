//! Pipelined appends. Requests are sent on one stream without waiting, and responses return in the same order.
//!
//! After a failure, openraft may resume replication at an entry that has since been purged. The stream then ends, which
//! makes openraft plan the replication again.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flotilla_model::NodeId;
use futures::{Stream, StreamExt};
use openraft::base::BoxStream;
use openraft::errors::{NetworkError, RPCError};
use openraft::raft::{AppendEntriesRequest, AppendResult, StreamAppendResult};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};
use tonic::Streaming;

use super::calls::classify;
use super::factory::rpc_error;
use super::messages::{body, frame, start_of};
use super::peers::{Client, Peers};
use super::wire::Frame;
use crate::folder::StoreStart;
use crate::types::TypeConfig;

/// The maximum number of requests in flight, here and in the follower's queue. Each holds up to 2 MiB of entries.
const IN_FLIGHT: usize = 64;

pub type Answer = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// A request in flight, with the data needed to interpret its response.
struct SentRequest {
    at: Instant,
    term: u64,
    committed: u64,
    _permit: OwnedSemaphorePermit,
}

type InFlight = Arc<Mutex<VecDeque<SentRequest>>>;

fn lock(sent: &InFlight) -> std::sync::MutexGuard<'_, VecDeque<SentRequest>> {
    sent.lock().expect("no panic while the requests under way are locked")
}

/// Opens a stream of append requests to `node`, once `requests` yields its first item.
///
/// After a failure, openraft delays that first request. Its backoff therefore also limits how often an unreachable peer
/// is dialled.
///
/// `within` is the timeout for opening the stream and for each response. An idle stream stays open.
pub async fn open(
    mut client: Client,
    peers: Arc<Peers>,
    node: NodeId,
    requests: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    within: Duration,
) -> Result<BoxStream<'static, Answer>, RPCError<TypeConfig>> {
    // Ending the stream makes openraft plan the replication again.
    let us = Arc::clone(&peers);
    let mut requests = requests.take_while(move |request| {
        let us = us.us();
        std::future::ready(us.exclusion.check().is_ok() && us.check_release(node).is_ok() && us.log.may_send(request))
    });
    let Some(first) = requests.next().await else { return Ok(Box::pin(futures::stream::empty())) };
    let requests = futures::stream::once(std::future::ready(first)).chain(requests);
    let sent = InFlight::default();
    let frames = request_frames(requests, Arc::clone(&sent));
    let answers = match tokio::time::timeout(within, client.stream_append(frames)).await {
        Err(_) => return Err(timeout_error(within)),
        Ok(Err(status)) => return Err(rpc_error(classify(&status))),
        Ok(Ok(answers)) => answers,
    };
    let start = start_of(&answers).map_err(|why| RPCError::Network(NetworkError::from_string(why)))?;
    Ok(Box::pin(response_stream(ResponseReader { answers: answers.into_inner(), start, sent, peers, node, within })))
}

fn timeout_error(within: Duration) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::from_string(format!("an append has no answer within {} ms", within.as_millis())))
}

/// Encodes the requests, with at most [`IN_FLIGHT`] unanswered. A slow follower thus throttles the reading of the log.
fn request_frames(
    requests: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    sent: InFlight,
) -> impl Stream<Item = Frame> + Send + 'static {
    let room = Arc::new(Semaphore::new(IN_FLIGHT));
    futures::stream::unfold((requests, room, sent), |(mut requests, room, sent)| async move {
        let permit = Arc::clone(&room).acquire_owned().await.ok()?;
        let request = requests.next().await?;
        let term = request.vote.leader_id.term;
        let committed = request.leader_commit.map_or(0, |id| id.index);
        lock(&sent).push_back(SentRequest { at: Instant::now(), term, committed, _permit: permit });
        Some((frame(&request), (requests, room, sent)))
    })
}

struct ResponseReader {
    answers: Streaming<Frame>,
    /// Identifies the peer's data folder and the process that sends this stream's responses.
    start: StoreStart,
    sent: InFlight,
    peers: Arc<Peers>,
    node: NodeId,
    within: Duration,
}

/// Yields a follower's responses to append requests. The stream ends after the first rejection or error.
fn response_stream(receiving: ResponseReader) -> impl Stream<Item = Answer> + Send + 'static {
    futures::stream::unfold(Some(receiving), |receiving| async move {
        let mut receiving = receiving?;
        let answer = receiving.next().await?;
        let goes_on = matches!(answer, Ok(Ok(_)));
        Some((answer, goes_on.then_some(receiving)))
    })
}

impl ResponseReader {
    async fn next(&mut self) -> Option<Answer> {
        let answer = match self.next_frame().await? {
            Ok(answer) => answer,
            Err(error) => return Some(Err(error)),
        };
        let result: StreamAppendResult<TypeConfig> = match body(&answer) {
            Ok(result) => result,
            Err(error) => return Some(Err(RPCError::Network(NetworkError::from_string(error.to_string())))),
        };
        let sent = lock(&self.sent).pop_front();
        if let (Ok(Some(matched)), Some(sent)) = (&result, sent) {
            // Record the acknowledgement, so that a store that later lacks these entries is refused.
            let memory = &self.peers.us().memory;
            if let Err(why) = memory.record_ack(self.node, &self.start, sent.term, matched.index, sent.committed) {
                return Some(Err(RPCError::Network(NetworkError::from_string(why))));
            }
        }
        Some(Ok(result.map_err(Into::into)))
    }

    /// Returns the next response. Times out only when the oldest request in flight has waited for `within`.
    async fn next_frame(&mut self) -> Option<Result<Frame, RPCError<TypeConfig>>> {
        loop {
            let oldest = lock(&self.sent).front().map(|sent| sent.at);
            let until = oldest.unwrap_or_else(Instant::now) + self.within;
            match timeout_at(until, self.answers.message()).await {
                Ok(Ok(frame)) => return frame.map(Ok),
                Ok(Err(status)) => return Some(Err(rpc_error(classify(&status)))),
                Err(_) if lock(&self.sent).front().is_some_and(|sent| sent.at.elapsed() >= self.within) => {
                    return Some(Err(timeout_error(self.within)));
                }
                Err(_) => {}
            }
        }
    }
}
