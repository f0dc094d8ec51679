//! A node's budget for parts and for blocks that are read ahead.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, oneshot};

/// So long a slow upload keeps others from their turn.
const TURN: Duration = Duration::from_millis(250);

pub struct Memory {
    budget: usize,
    held: AtomicUsize,
    turn: Arc<Mutex<()>>,
}

/// Bytes that count until it is dropped.
pub struct Held {
    memory: Arc<Memory>,
    bytes: usize,
}

/// The right to go beyond the budget. It closes by itself.
pub type Turn = oneshot::Sender<()>;

impl Memory {
    pub fn new(budget: usize) -> Arc<Self> {
        Arc::new(Memory { budget, held: AtomicUsize::new(0), turn: Arc::default() })
    }

    pub(crate) fn is_full(&self) -> bool {
        self.held.load(Ordering::Relaxed) >= self.budget
    }

    pub(crate) fn hold(self: &Arc<Self>, bytes: usize) -> Held {
        let mut held = Held { memory: Arc::clone(self), bytes: 0 };
        held.raise_to(bytes);
        held
    }

    /// Only a full part can be sent. So one upload at a time goes on, or all would wait for each other.
    pub(crate) async fn take_turn(&self) -> Option<Turn> {
        let (alone, (turn, ended)) = (Arc::clone(&self.turn).lock_owned().await, oneshot::channel());
        self.is_full().then(|| {
            tokio::spawn(async move {
                let _ = tokio::time::timeout(TURN, ended).await;
                drop(alone);
            });
            turn
        })
    }
}

impl Held {
    pub fn raise_to(&mut self, bytes: usize) {
        let more = bytes.saturating_sub(self.bytes);
        self.bytes += more;
        self.memory.held.fetch_add(more, Ordering::Relaxed);
        metrics::gauge!("flotilla_store_memory_bytes").increment(more as f64);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.memory.held.fetch_sub(self.bytes, Ordering::Relaxed);
        metrics::gauge!("flotilla_store_memory_bytes").decrement(self.bytes as f64);
    }
}
