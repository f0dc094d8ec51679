//! A node's memory budget for upload parts and read-ahead blocks.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, oneshot};

/// The longest time that a slow upload can hold the [`OverBudgetPermit`].
const PERMIT_TIMEOUT: Duration = Duration::from_millis(250);

/// Counts the bytes that a node's transfers buffer, against a soft limit.
pub struct MemoryBudget {
    budget: usize,
    held: AtomicUsize,
    turn: Arc<Mutex<()>>,
}

/// A number of bytes that count against the budget until this is dropped.
pub struct MemoryReservation {
    memory: Arc<MemoryBudget>,
    bytes: usize,
}

/// A permit for one upload to exceed the node's memory budget. The permit is a channel sender, and the channel closes
/// when the permit expires.
pub type OverBudgetPermit = oneshot::Sender<()>;

impl MemoryBudget {
    pub fn new(budget: usize) -> Arc<Self> {
        Arc::new(MemoryBudget { budget, held: AtomicUsize::new(0), turn: Arc::default() })
    }

    pub(crate) fn is_full(&self) -> bool {
        self.held.load(Ordering::Relaxed) >= self.budget
    }

    pub(crate) fn reserve(self: &Arc<Self>, bytes: usize) -> MemoryReservation {
        let mut reservation = MemoryReservation { memory: Arc::clone(self), bytes: 0 };
        reservation.raise_to(bytes);
        reservation
    }

    /// Waits for permission to exceed the memory budget, which one upload gets at a time. Returns `None` if the budget
    /// is no longer full.
    ///
    /// An upload frees memory only by filling a part and sending it. If none could exceed the budget, uploads with
    /// half-filled parts would wait for each other forever.
    ///
    /// An upload whose client stalls keeps the memory of its unsent parts, even beyond the budget.
    pub(crate) async fn acquire_permit(&self) -> Option<OverBudgetPermit> {
        let (alone, (turn, ended)) = (Arc::clone(&self.turn).lock_owned().await, oneshot::channel());
        self.is_full().then(|| {
            tokio::spawn(async move {
                let _ = tokio::time::timeout(PERMIT_TIMEOUT, ended).await;
                drop(alone);
            });
            turn
        })
    }
}

impl MemoryReservation {
    pub fn raise_to(&mut self, bytes: usize) {
        let more = bytes.saturating_sub(self.bytes);
        self.bytes += more;
        self.memory.held.fetch_add(more, Ordering::Relaxed);
        metrics::gauge!("flotilla_store_memory_bytes").increment(more as f64);
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.memory.held.fetch_sub(self.bytes, Ordering::Relaxed);
        metrics::gauge!("flotilla_store_memory_bytes").decrement(self.bytes as f64);
    }
}
