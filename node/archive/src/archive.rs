//! A node's running archive: a queue of applied events, and the thread that writes them.
//!
//! Writes are batched for seconds. Meanwhile readers find the events in the state's window, and the Raft log can
//! produce them again after a crash.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use flotilla_cluster::EventArchive;
use flotilla_model::{Event, codec};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

use crate::error::blocking;
use crate::request::{Answer, Request};
use crate::{ChainedEvent, Store};

const WRITE_INTERVAL: Duration = Duration::from_secs(5);
/// The number of queued events that starts a write early, before they leave the state's window.
const EARLY_EVENTS: usize = 5_000;
const MAX_BATCH_EVENTS: usize = 20_000;
/// The estimated size of a full queue. Further events become a gap, which is filled from the window or from a peer.
const MAX_QUEUED_BYTES: usize = 64 << 20;
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_READERS: usize = 4;
/// The time after which a read counts as failed, so that a search turns to a peer.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Archive {
    pub(crate) store: Arc<Store>,
    queue: Mutex<Queue>,
    wake: SyncSender<()>,
    progress: watch::Sender<Progress>,
    readers: Arc<Semaphore>,
}

#[derive(Default)]
struct Queue {
    events: VecDeque<ChainedEvent>,
    bytes: usize,
    /// The number of events ever queued.
    added: usize,
}

#[derive(Default)]
struct Progress {
    /// The number of events ever written.
    written: usize,
    /// The error of the last write, if it failed.
    problem: Option<String>,
}

impl std::fmt::Debug for Archive {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Archive")
    }
}

impl Archive {
    /// Opens the archive in `folder`, and starts its thread. A folder that cannot be used shows in
    /// [`Archive::problem`]. The thread ends when the archive is dropped.
    pub fn start(folder: &Path) -> std::io::Result<Arc<Archive>> {
        let (wake, woken) = sync_channel(1);
        let (store, readers) = (Arc::new(Store::open(folder)), Arc::new(Semaphore::new(MAX_READERS)));
        let archive = Arc::new(Archive { store, queue: Mutex::default(), wake, progress: Default::default(), readers });
        let weak = Arc::downgrade(&archive);
        std::thread::Builder::new().name("flotilla-archive".into()).spawn(move || write_queued(&weak, &woken))?;
        Ok(archive)
    }

    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns why the archive cannot be written at the moment.
    pub fn problem(&self) -> Option<String> {
        self.progress.borrow().problem.clone()
    }

    /// Returns the number of the event that has waited longest to be written.
    pub(crate) fn first_queued(&self) -> Option<u64> {
        self.queue.lock().events.front().map(|event| event.number)
    }

    /// Answers a request from the disk. Returns `None` if the events cannot be read in time.
    pub(crate) async fn read(&self, request: Request) -> Option<Answer> {
        if matches!(request, Request::Runs) {
            return self.store.answer(&request).ok();
        }
        let reading = async {
            let (turn, store) = (Arc::clone(&self.readers).acquire_owned().await, Arc::clone(&self.store));
            blocking(move || store.answer(&request).inspect(|_| drop(turn))).await.ok()
        };
        timeout(READ_TIMEOUT, reading).await.ok()?
    }

    /// Writes the oldest queued events, and returns whether more must follow at once. After an error they stay queued.
    fn write_batch(&self) -> bool {
        let batch = Vec::from_iter(self.queue.lock().events.iter().take(MAX_BATCH_EVENTS).cloned());
        let problem = self.store.append(&batch).err().map(|error| error.to_string());
        match (self.problem(), &problem) {
            (None, Some(error)) => tracing::error!(sender = "history", error, "the archive cannot be written"),
            (Some(_), None) => tracing::info!(sender = "history", "the archive can be written again"),
            _ => {}
        }
        metrics::gauge!("flotilla_history_failing").set(f64::from(u8::from(problem.is_some())));
        let count = if problem.is_none() { batch.len() } else { 0 };
        let mut queue = self.queue.lock();
        queue.bytes -= queue.events.drain(..count).map(|event| event.weight()).sum::<usize>();
        self.progress.send_replace(Progress { written: queue.added - queue.events.len(), problem });
        count == MAX_BATCH_EVENTS || count > 0 && queue.events.len() >= EARLY_EVENTS
    }
}

fn write_queued(archive: &Weak<Archive>, woken: &Receiver<()>) {
    while woken.recv_timeout(WRITE_INTERVAL) != Err(RecvTimeoutError::Disconnected) {
        while archive.upgrade().is_some_and(|archive| archive.write_batch()) {}
    }
}

#[async_trait]
impl EventArchive for Archive {
    fn append(&self, mut previous: [u8; 32], events: Vec<Arc<Event>>) {
        let mut queue = self.queue.lock();
        for event in events {
            let event = ChainedEvent { previous: Some(std::mem::replace(&mut previous, event.hash)), event };
            if queue.bytes >= MAX_QUEUED_BYTES {
                return;
            }
            queue.bytes += event.weight();
            queue.added += 1;
            queue.events.push_back(event);
            if queue.events.len() == EARLY_EVENTS {
                let _ = self.wake.try_send(());
            }
        }
    }

    async fn sync(&self) -> bool {
        let (added, mut progress) = (self.queue.lock().added, self.progress.subscribe());
        let _ = self.wake.try_send(());
        let written = async {
            while progress.borrow().written < added && progress.changed().await.is_ok() && self.problem().is_none() {}
        };
        let _ = timeout(SYNC_TIMEOUT, written).await;
        self.progress.borrow().written >= added
    }

    async fn answer(&self, request: Vec<u8>) -> Vec<u8> {
        codec::encode(&match codec::decode(&request) {
            Ok(request) => self.read(request).await,
            Err(_) => None,
        })
    }
}
