//! The simulated network: a queue of packets, each with its arrival time in milliseconds.
//!
//! A packet may be delayed, lost, or duplicated where the protocol allows it. A link may be cut in one or both
//! directions. Append streams keep their order, as a connection does. Other calls may overtake each other.

mod client;
mod hellos;
mod stream;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
pub use client::{Factory, PeerCalls};
use flotilla_model::LogIndex;
use flotilla_raft::testing::simulation::{CallError, ForwardedCommands, Outcome, Renewal, SnapshotMeta};
use flotilla_raft::testing::{TypeConfig, Vote};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendResult, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
pub use stream::Streams;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::rng::Rng;

#[derive(Clone)]
pub enum Question {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<TypeConfig>),
    PreVote(VoteRequest<TypeConfig>),
    Snapshot(Vote, SnapshotMeta, Bytes),
    Transfer(TransferLeaderRequest<TypeConfig>),
    Propose(ForwardedCommands),
    Renew(Renewal),
    ReadIndex,
}

pub enum Answer {
    Append(StreamAppendResult<TypeConfig>),
    Vote(VoteResponse<TypeConfig>),
    Snapshot(SnapshotResponse<TypeConfig>),
    Transfer(TransferLeaderResponse<TypeConfig>),
    Proposed(Vec<Outcome>),
    Renewed(bool),
    ReadIndex(Result<LogIndex, String>),
    /// The target's process is running, but its Raft instance has stopped.
    Failed(String),
}

pub enum Packet {
    Ask {
        from: u64,
        call: u64,
        question: Question,
    },
    /// The target has no running process.
    Refused {
        call: u64,
    },
    /// The process at the other end is gone.
    Reset {
        call: u64,
    },
    Reply {
        call: u64,
        answer: Box<Answer>,
    },
    /// A request on an append stream. `number` is its position in the stream.
    StreamAsk {
        from: u64,
        stream: u64,
        number: u64,
        request: Box<AppendEntriesRequest<TypeConfig>>,
    },
    StreamReply {
        stream: u64,
        number: u64,
        result: Box<StreamAppendResult<TypeConfig>>,
    },
    StreamReset {
        stream: u64,
    },
    /// Notifies the follower that the leader has closed an append stream.
    StreamClose {
        stream: u64,
    },
}

/// The faults of the network from one node to another.
#[derive(Clone, Copy, Default)]
pub struct Link {
    pub cut: bool,
    /// The loss rate, per thousand packets.
    pub lost: u64,
    /// The maximum extra delay of a packet on this link, in ms.
    pub slow_ms: u64,
}

struct Waiting {
    from: u64,
    to: u64,
    answer: oneshot::Sender<Result<Answer, CallError>>,
}

struct Inner {
    now: u64,
    rng: Rng,
    links: BTreeMap<(u64, u64), Link>,
    /// The packets in flight, by receiver and then by arrival time and send order.
    flying: BTreeMap<u64, BTreeMap<(u64, u64), Packet>>,
    waiting: BTreeMap<u64, Waiting>,
    sent: u64,
    calls: u64,
    /// The duplication rate, per thousand calls that may be duplicated.
    twice: u64,
    pub streams: Streams,
    hellos: hellos::Hellos,
}

#[derive(Clone)]
pub struct Net {
    inner: Arc<Mutex<Inner>>,
}

impl Net {
    pub fn new(rng: Rng, twice: u64) -> Self {
        let inner = Inner {
            now: 0,
            rng,
            links: BTreeMap::new(),
            flying: BTreeMap::new(),
            waiting: BTreeMap::new(),
            sent: 0,
            calls: 0,
            twice,
            streams: Streams::default(),
            hellos: hellos::Hellos::default(),
        };
        Net { inner: Arc::new(Mutex::new(inner)) }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no panic while the network is locked")
    }

    pub fn set_now(&self, now: u64) {
        self.inner().now = now;
    }

    pub fn set_link(&self, from: u64, to: u64, link: Link) {
        self.inner().links.insert((from, to), link);
    }

    pub fn heal(&self) {
        self.inner().links.clear();
    }

    pub fn packets(&self) -> u64 {
        self.inner().sent
    }

    /// Removes and returns the packets that have reached a node, in order.
    pub fn arrivals(&self, node: u64) -> Vec<Packet> {
        let inner = &mut *self.inner();
        let Some(flying) = inner.flying.get_mut(&node) else { return Vec::new() };
        let later = flying.split_off(&(inner.now + 1, 0));
        std::mem::replace(flying, later).into_values().collect()
    }

    /// Resets the calls and streams of a node whose process has ended. The resets can be lost like any packet.
    pub fn process_ended(&self, node: u64) {
        let inner = &mut *self.inner();
        let reset: Vec<(u64, u64)> =
            inner.waiting.iter().filter(|(_, one)| one.to == node).map(|(call, one)| (*call, one.from)).collect();
        inner.waiting.retain(|_, one| one.from != node);
        for (call, from) in reset {
            inner.send(node, from, Packet::Reset { call });
        }
        for (stream, from) in inner.streams.process_ended(node) {
            inner.send(node, from, Packet::StreamReset { stream });
        }
        inner.flying.remove(&node);
        inner.hellos.process_ended(node);
    }

    /// Refuses a packet for a node without a process, and notifies its sender.
    pub fn refuse(&self, node: u64, packet: Packet) {
        self.inner().refuse(node, packet);
    }

    /// Asks another node and waits for its answer.
    pub async fn ask(&self, from: u64, to: u64, question: Question, within: Duration) -> Result<Answer, CallError> {
        let answer = self.inner().ask(from, to, question);
        match timeout(within, answer).await {
            Err(_) => Err(CallError::Unanswered(format!("no answer within {} ms", within.as_millis()))),
            Ok(Err(_)) => Err(CallError::Unanswered("the connection broke".to_owned())),
            Ok(Ok(answer)) => answer,
        }
    }

    pub fn reply(&self, from: u64, to: u64, call: u64, answer: Answer) {
        self.inner().send(from, to, Packet::Reply { call, answer: Box::new(answer) });
    }

    /// Delivers a response or a failure to the waiting caller.
    pub fn take(&self, packet: Packet) {
        let (call, answer) = match packet {
            Packet::Reply { call, answer } => match *answer {
                Answer::Failed(why) => (call, Err(CallError::Unanswered(why))),
                answer => (call, Ok(answer)),
            },
            Packet::Refused { call } => (call, Err(CallError::NotSent("nobody listens there".to_owned()))),
            Packet::Reset { call } => (call, Err(CallError::Unanswered("the connection was reset".to_owned()))),
            Packet::StreamReply { stream, number, result } => {
                return self.inner().streams.answered(stream, number, *result);
            }
            Packet::StreamReset { stream } => return self.inner().streams.reset(stream),
            Packet::StreamClose { stream } => return self.inner().streams.close(stream),
            Packet::Ask { .. } | Packet::StreamAsk { .. } => return,
        };
        let waiting = self.inner().waiting.remove(&call);
        if let Some(waiting) = waiting {
            let _ = waiting.answer.send(answer);
        }
    }
}

impl Inner {
    fn refuse(&mut self, node: u64, packet: Packet) {
        match packet {
            Packet::Ask { from, call, .. } => self.send(node, from, Packet::Refused { call }),
            Packet::StreamAsk { from, stream, .. } => self.send(node, from, Packet::StreamReset { stream }),
            _ => {}
        }
    }

    fn ask(&mut self, from: u64, to: u64, question: Question) -> oneshot::Receiver<Result<Answer, CallError>> {
        self.calls += 1;
        let call = self.calls;
        if call.is_multiple_of(1_024) {
            self.waiting.retain(|_, one| !one.answer.is_closed());
        }
        let (answer, answered) = oneshot::channel();
        self.waiting.insert(call, Waiting { from, to, answer });
        if may_come_twice(&question) && self.rng.permille(self.twice) {
            self.send(from, to, Packet::Ask { from, call, question: question.clone() });
        }
        self.send(from, to, Packet::Ask { from, call, question });
        answered
    }

    fn send(&mut self, from: u64, to: u64, packet: Packet) {
        let link = self.links.get(&(from, to)).copied().unwrap_or_default();
        self.sent += 1;
        if link.cut || self.rng.permille(link.lost) {
            return;
        }
        if matches!(packet, Packet::Ask { .. } | Packet::StreamAsk { .. }) && !self.hellos.connect(from, to) {
            return self.refuse(to, packet);
        }
        let usual = if self.rng.permille(20) { self.rng.between(3, 40) } else { self.rng.between(1, 3) };
        let extra = if link.slow_ms == 0 { 0 } else { self.rng.below(link.slow_ms + 1) };
        let size = if matches!(&packet, Packet::Ask { question: Question::Snapshot(..), .. }) { 20 } else { 0 };
        let due = self.now + usual + extra + size;
        let due = self.streams.in_order(&packet, due);
        self.flying.entry(to).or_default().insert((due, self.sent), packet);
    }
}

/// Returns whether the simulated network may deliver a call twice.
///
/// Forwarded commands are never duplicated. A real connection delivers a call only once, and a `NotAppended` response
/// promises that the call will have no effect. If no response arrives, the sender itself retries the commands under the
/// same ids.
fn may_come_twice(question: &Question) -> bool {
    match question {
        Question::Append(_) | Question::Vote(_) | Question::PreVote(_) | Question::Renew(_) | Question::ReadIndex => {
            true
        }
        Question::Propose(_) | Question::Snapshot(..) | Question::Transfer(_) => false,
    }
}
