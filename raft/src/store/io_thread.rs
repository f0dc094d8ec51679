//! The only thread that writes the log. It writes all queued operations as one group, syncs once, and completes them in
//! order.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::backend::{LogBackend, Op};
use crate::{metric, priority};

/// The capacity of the queue. Further requests are refused, but openraft keeps far fewer in flight.
const QUEUE: usize = 16_384;
/// The maximum number of queue items that are written as one batch.
const MAX_GROUP: usize = 512;
/// The back end's maintenance runs at least once per this many batches of writes.
const MAINTAIN_EVERY: u64 = 64;
/// The pause between maintenance steps while no request arrives.
const MAINTENANCE_DELAY: Duration = Duration::from_millis(5);
/// A batch of writes that takes longer is logged as slow, because it delays elections and lease renewals.
const SLOW_WRITE: Duration = Duration::from_millis(500);

/// A callback that runs on the IO thread once the operation is written, and synced if required.
pub type WriteCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

struct Request {
    op: Op,
    done: WriteCallback,
}

/// A queue of operations for the back end.
pub trait Writer: Send + Sync + 'static {
    /// Queues an operation. Operations are written and answered in the order of these calls. An [`Op::Committed`] may
    /// be replaced by the next one, and then gets no answer.
    fn push(&self, op: Op, done: WriteCallback) -> io::Result<()>;
}

pub struct IoThread {
    queue: SyncSender<Vec<Request>>,
    /// The newest commit index, until it is queued with the next operation. Only that one's sync would make it durable,
    /// so an earlier write would wake the thread in vain.
    committed: Mutex<Option<Request>>,
}

impl IoThread {
    /// Starts the thread that writes the Raft log. The thread holds `guard`, such as the data folder's lock, until
    /// `backend` is closed.
    pub fn spawn(backend: impl LogBackend, guard: impl Send + 'static) -> io::Result<Self> {
        let (queue, requests) = sync_channel(QUEUE);
        std::thread::Builder::new().name("flotilla-log".to_owned()).spawn(move || {
            priority::raise();
            run(backend, &requests);
            drop(guard);
        })?;
        Ok(IoThread { queue, committed: Mutex::default() })
    }
}

impl Writer for IoThread {
    fn push(&self, op: Op, done: WriteCallback) -> io::Result<()> {
        let (mut committed, request) = (self.committed.lock(), Request { op, done });
        if matches!(request.op, Op::Committed(_)) {
            *committed = Some(request);
            return Ok(());
        }
        self.queue.try_send(committed.take().into_iter().chain([request]).collect()).map_err(|error| match error {
            TrySendError::Full(_) => io::Error::other("the log's write queue is full"),
            TrySendError::Disconnected(_) => io::Error::other("the log's writer has ended"),
        })
    }
}

impl Drop for IoThread {
    fn drop(&mut self) {
        let _ = self.queue.try_send(Vec::from_iter(self.committed.get_mut().take()));
    }
}

fn run(mut backend: impl LogBackend, requests: &Receiver<Vec<Request>>) {
    let mut untidy = true;
    let mut groups = 0_u64;
    loop {
        let first = if untidy {
            match requests.recv_timeout(MAINTENANCE_DELAY) {
                Ok(request) => Some(request),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => break,
            }
        } else {
            match requests.recv() {
                Ok(request) => Some(request),
                Err(_) => break,
            }
        };
        if let Some(first) = first {
            let group: Vec<Request> =
                std::iter::once(first).chain(requests.try_iter().take(MAX_GROUP - 1)).flatten().collect();
            groups += 1;
            untidy |= groups.is_multiple_of(MAINTAIN_EVERY)
                || group.iter().any(|request| matches!(request.op, Op::Purged(_)));
            if let Err(error) = write_group(&mut backend, group) {
                return refuse_all(requests, &error);
            }
        }
        if untidy {
            match backend.maintain() {
                Ok(more) => untidy = more,
                Err(error) => return refuse_all(requests, &error),
            }
        }
    }
    // On a clean stop, also sync the writes that needed no sync, such as the commit index.
    let _ = backend.sync();
}

fn write_group(backend: &mut impl LogBackend, group: Vec<Request>) -> io::Result<()> {
    let (ops, dones): (Vec<Op>, Vec<WriteCallback>) =
        group.into_iter().map(|request| (request.op, request.done)).unzip();
    let sync = ops.iter().any(Op::needs_sync);
    let began = Instant::now();
    let result = backend.write(&ops).and_then(|()| if sync { backend.sync() } else { Ok(()) });
    let took = began.elapsed();
    metric::log_write(took);
    if took > SLOW_WRITE {
        let (ms, group) = (took.as_millis() as u64, ops.len());
        tracing::warn!(event = "slow_disk", ms, group, "writing the log took long");
    }
    for done in dones {
        done(result.as_ref().map(|_| ()).map_err(clone_error));
    }
    result
}

/// Fails all further requests. After a failed write the disk's content is unknown.
fn refuse_all(requests: &Receiver<Vec<Request>>, error: &io::Error) {
    tracing::error!(%error, "log store failed; this node stops writing");
    for request in requests.iter().flatten() {
        (request.done)(Err(clone_error(error)));
    }
}

fn clone_error(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}
