//! Decides which request may start next. It has no tasks, waits or clocks.
//!
//! - Requests on a handle start in order, as soon as they conflict with nothing that runs on that handle.
//! - Path operations run one at a time. Each waits for earlier changes of open files at or below its paths.
//! - A request waits for the memory that its reply needs. The request whose reply is due next does not, because later
//!   replies may hold all the memory.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use flotilla_session::OpenFile;

use super::{
    Config,
    budget::BudgetPermit,
    conflict::{Access, canonical_from, is_within},
    handles::{Handle, Handles},
    work::{HandleWork, PathWork, Target},
};

/// The memory reserved for a request's bytes until the request completes.
#[derive(Debug)]
pub(super) struct Payload {
    bytes: usize,
    _taken: BudgetPermit,
}

/// The memory reserved for a reply until it is sent.
#[derive(Debug)]
pub(super) struct ReplyMemory {
    bytes: usize,
    taken: BudgetPermit,
}

struct Job<W> {
    id: u32,
    /// The request's sequence number, in order of arrival.
    sequence: u64,
    work: W,
    payload: Option<Payload>,
}

struct RunningJob {
    sequence: u64,
    access: Access,
}

struct OpenHandle {
    target: Target,
    /// The path as the client sent it.
    path: Arc<[u8]>,
    /// The normalized path, for comparisons.
    canonical: Vec<u8>,
    closing: bool,
    waiting: VecDeque<Job<HandleWork>>,
    running: Vec<RunningJob>,
    /// The sequence numbers of this file's unfinished requests other than READs. Later operations on the file's path
    /// wait for them.
    changes: BTreeSet<u64>,
}

/// Identifies a running job, and holds the memory to release when it completes.
#[derive(Debug)]
pub(super) struct Ticket {
    pub id: u32,
    pub sequence: u64,
    pub handle: Option<Handle>,
    payload: Option<Payload>,
    memory: Option<ReplyMemory>,
}

pub(super) struct StartedJob {
    pub ticket: Ticket,
    pub work: Work,
}

pub(super) enum Work {
    Path(PathWork),
    Handle { target: Target, path: Arc<[u8]>, work: HandleWork },
}

#[derive(Default)]
pub(super) struct Schedule {
    /// The folder in which relative paths begin.
    pub start: Vec<u8>,
    handles: Handles<OpenHandle>,
    paths: VecDeque<Job<PathWork>>,
    is_path_running: bool,
    /// The handles with queued requests, keyed by the sequence number of the oldest.
    waiting_handles: BTreeMap<u64, Handle>,
    /// The sequence numbers of unfinished copies. A copy touches two files, so it runs alone, after all earlier
    /// requests and before all later ones.
    copies: BTreeSet<u64>,
    running: usize,
    waiting: usize,
    payload_bytes: usize,
    /// The reply memory held by running jobs and unsent replies.
    reply_bytes: usize,
    /// The part of `reply_bytes` held by replies that are ready to send, and wait only for the client to read.
    unsent_bytes: usize,
}

impl Schedule {
    pub fn running(&self) -> usize {
        self.running
    }

    pub fn outstanding(&self) -> usize {
        self.running + self.waiting
    }

    pub fn open_handles(&self) -> usize {
        self.handles.len()
    }

    /// Returns a handle's file or directory. Returns `None` if the handle is unknown or its CLOSE has arrived.
    pub fn target(&self, handle: Handle) -> Option<&Target> {
        self.handles.get(handle).filter(|open| !open.closing).map(|open| &open.target)
    }

    /// Returns the writable handles whose CLOSE has not arrived.
    pub fn open_uploads(&self) -> Vec<Handle> {
        let is_upload =
            |open: &OpenHandle| !open.closing && matches!(open.target, Target::File { progress: Some(_), .. });
        self.handles.iter().filter(|(_, open)| is_upload(open)).map(|(handle, _)| handle).collect()
    }

    pub fn add_handle(&mut self, target: Target, path: Vec<u8>) -> Handle {
        self.handles.insert(OpenHandle {
            target,
            canonical: canonical_from(&self.start, &path),
            path: path.into(),
            closing: false,
            waiting: VecDeque::new(),
            running: Vec::new(),
            changes: BTreeSet::new(),
        })
    }

    /// Tries to reserve memory for a request's WRITE data or paths. It always succeeds if the session holds no such
    /// memory yet.
    pub fn try_payload(&mut self, bytes: usize, config: &Config) -> Option<Payload> {
        let taken = if self.payload_bytes == 0 {
            config.node_payloads.try_take(bytes).unwrap_or_else(BudgetPermit::unbudgeted)
        } else if self.payload_bytes + bytes <= config.payload_bytes {
            config.node_payloads.try_take(bytes)?
        } else {
            return None;
        };
        self.payload_bytes += bytes;
        Some(Payload { bytes, _taken: taken })
    }

    pub fn release(&mut self, payload: Option<Payload>) {
        self.payload_bytes -= payload.map_or(0, |payload| payload.bytes);
    }

    pub fn push_path(&mut self, id: u32, sequence: u64, work: PathWork, payload: Payload) {
        self.waiting += 1;
        self.paths.push_back(Job { id, sequence, work, payload: Some(payload) });
    }

    /// Queues a request on a handle, which must be open (see [`Schedule::target`]).
    pub fn push_handle(&mut self, id: u32, sequence: u64, handle: Handle, work: HandleWork, payload: Option<Payload>) {
        let Some(open) = self.handles.get_mut(handle) else { return };
        if work.access(&open.target).is_change() && matches!(open.target, Target::File { .. }) {
            open.changes.insert(sequence);
        }
        self.copies.extend(matches!(work, HandleWork::Copy { .. }).then_some(sequence));
        open.closing |= matches!(work, HandleWork::Close);
        if open.waiting.is_empty() {
            self.waiting_handles.insert(sequence, handle);
        }
        open.waiting.push_back(Job { id, sequence, work, payload });
        self.waiting += 1;
    }

    /// Dequeues a job that may start now. `awaited` is the sequence number of the request whose reply must be sent
    /// next.
    pub fn start_next(&mut self, awaited: Option<u64>, config: &Config) -> Option<StartedJob> {
        if self.running >= config.running_jobs {
            return None;
        }
        let started = self.start_path(awaited, config).or_else(|| self.start_on_some_handle(awaited, config))?;
        self.running += 1;
        self.waiting -= 1;
        Some(started)
    }

    fn start_path(&mut self, awaited: Option<u64>, config: &Config) -> Option<StartedJob> {
        let job = self.paths.front()?;
        if self.is_path_running || self.waits_for_copy(job.sequence) || self.has_earlier_change(job) {
            return None;
        }
        let memory = self.reply_memory_for(job.work.reply_bytes(), awaited == Some(job.sequence), config)?;
        self.is_path_running = true;
        let job = self.paths.pop_front()?;
        let ticket = Ticket { id: job.id, sequence: job.sequence, handle: None, payload: job.payload, memory };
        Some(StartedJob { ticket, work: Work::Path(job.work) })
    }

    fn waits_for_copy(&self, sequence: u64) -> bool {
        let Some(&copy) = self.copies.first() else { return false };
        let mut firsts = self.waiting_handles.keys().take(1).chain(self.paths.front().map(|job| &job.sequence));
        sequence > copy || (sequence == copy && (self.running > 0 || firsts.any(|first| *first < copy)))
    }

    fn has_earlier_change(&self, job: &Job<PathWork>) -> bool {
        let touches = job.work.touches(&self.start);
        self.handles.iter().any(|(_, open)| {
            open.changes.first().is_some_and(|first| *first < job.sequence)
                && touches.iter().any(|path| is_within(&open.canonical, path))
        })
    }

    /// Starts one queued request on an open handle. It picks the oldest request that can start, because replies are
    /// sent in request order.
    fn start_on_some_handle(&mut self, awaited: Option<u64>, config: &Config) -> Option<StartedJob> {
        let mut from = 0;
        while let Some((&sequence, &handle)) = self.waiting_handles.range(from..).next() {
            if let Some(started) = self.start_on(handle, awaited, config) {
                self.waiting_handles.remove(&sequence);
                if let Some(job) = self.handles.get(handle).and_then(|open| open.waiting.front()) {
                    self.waiting_handles.insert(job.sequence, handle);
                }
                return Some(started);
            }
            from = sequence + 1;
        }
        None
    }

    fn start_on(&mut self, handle: Handle, awaited: Option<u64>, config: &Config) -> Option<StartedJob> {
        let open = self.handles.get(handle)?;
        let Job { work, sequence, .. } = open.waiting.front()?;
        let is_awaited = awaited == Some(*sequence);
        let access = work.access(&open.target);
        if self.waits_for_copy(*sequence) || open.running.iter().any(|running| running.access.conflicts(&access)) {
            return None;
        }
        let memory = self.reply_memory_for(work.reply_bytes(), is_awaited, config)?;
        let open = self.handles.get_mut(handle)?;
        let Job { id, sequence, work, payload } = open.waiting.pop_front()?;
        open.running.push(RunningJob { sequence, access });
        let ticket = Ticket { id, sequence, handle: Some(handle), payload, memory };
        let work = Work::Handle { target: open.target.clone(), path: open.path.clone(), work };
        Some(StartedJob { ticket, work })
    }

    /// Reserves reply memory. Returns `None` if the request must wait, and `Some(None)` if its reply needs none.
    fn reply_memory_for(
        &mut self,
        reply_bytes: usize,
        is_awaited: bool,
        config: &Config,
    ) -> Option<Option<ReplyMemory>> {
        if reply_bytes == 0 { Some(None) } else { self.try_reply_memory(reply_bytes, is_awaited, config).map(Some) }
    }

    /// Tries to reserve memory for a reply.
    ///
    /// It ignores the limits if the session holds no reply memory, or if this reply must be sent next (`is_awaited`).
    /// No other reply gets that exemption until this one is sent, so at most one reply exceeds the limits.
    fn try_reply_memory(&mut self, bytes: usize, is_awaited: bool, config: &Config) -> Option<ReplyMemory> {
        let taken = if self.reply_bytes == 0 || is_awaited {
            config.node_replies.try_take(bytes).unwrap_or_else(BudgetPermit::unbudgeted)
        } else if self.reply_bytes + bytes <= config.reply_bytes && self.unsent_bytes < config.unsent_bytes {
            config.node_replies.try_take(bytes)?
        } else {
            return None;
        };
        self.reply_bytes += bytes;
        Some(ReplyMemory { bytes, taken })
    }

    /// Records that a job has ended with a reply of `reply_bytes` bytes. Returns the memory reserved for that reply, if
    /// any. The caller holds the reservation until the reply is sent or discarded.
    pub fn done(&mut self, ticket: Ticket, reply_bytes: usize) -> Option<ReplyMemory> {
        self.running -= 1;
        self.copies.remove(&ticket.sequence);
        self.release(ticket.payload);
        match ticket.handle {
            None => self.is_path_running = false,
            Some(handle) => self.done_on(handle, ticket.sequence),
        }
        let mut memory = ticket.memory?;
        // Release the memory that the reply did not use. For a status, that is nearly all of it.
        let kept = reply_bytes.min(memory.bytes);
        self.reply_bytes -= memory.bytes - kept;
        memory.bytes = kept;
        memory.taken.shrink_to(kept);
        Some(memory)
    }

    fn done_on(&mut self, handle: Handle, sequence: u64) {
        let Some(open) = self.handles.get_mut(handle) else { return };
        open.running.retain(|running| running.sequence != sequence);
        open.changes.remove(&sequence);
    }

    /// Records that a reply is ready to send and waits only for the client.
    pub fn due(&mut self, memory: &ReplyMemory) {
        self.unsent_bytes += memory.bytes;
    }

    /// Releases the memory of a reply that was ready to send.
    pub fn sent(&mut self, memory: ReplyMemory) {
        self.reply_bytes -= memory.bytes;
        self.unsent_bytes -= memory.bytes;
    }

    /// Releases the memory of a reply that was discarded before it was ready to send.
    pub fn discarded(&mut self, memory: ReplyMemory) {
        self.reply_bytes -= memory.bytes;
    }

    pub fn remove_handle(&mut self, handle: Handle) -> Option<Target> {
        self.handles.remove(handle).map(|open| open.target)
    }

    /// Drops all queued requests.
    pub fn clear(&mut self) {
        self.retain(|_| false);
    }

    /// Drops queued path operations, and requests that only fetch data or listings, after the client has left.
    pub fn on_client_gone(&mut self) {
        self.retain(|work| work.reply_bytes() == 0);
    }

    /// Drops all queued requests except the handle requests that match the predicate.
    fn retain(&mut self, keeps: impl Fn(&HandleWork) -> bool) {
        let mut forgotten: Vec<Option<Payload>> = self.paths.drain(..).map(|job| job.payload).collect();
        for handle in std::mem::take(&mut self.waiting_handles).into_values() {
            let Some(open) = self.handles.get_mut(handle) else { continue };
            open.waiting.retain_mut(|job| {
                let is_kept = keeps(&job.work);
                if !is_kept {
                    self.copies.remove(&job.sequence);
                    forgotten.push(job.payload.take());
                }
                is_kept
            });
            if let Some(job) = open.waiting.front() {
                self.waiting_handles.insert(job.sequence, handle);
            }
        }
        self.waiting -= forgotten.len();
        forgotten.into_iter().for_each(|payload| self.release(payload));
    }

    /// Removes the handles that have no running job, and returns their files.
    pub fn take_idle_files(&mut self) -> Vec<Arc<dyn OpenFile>> {
        let idle: Vec<Handle> =
            self.handles.iter().filter(|(_, open)| open.running.is_empty()).map(|(handle, _)| handle).collect();
        let targets = idle.into_iter().filter_map(|handle| self.remove_handle(handle));
        targets
            .filter_map(|target| match target {
                Target::File { file, .. } => Some(file),
                Target::Directory(_) => None,
            })
            .collect()
    }
}
