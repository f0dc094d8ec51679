//! A memory budget that many sessions share. Reserving from it never blocks. If a reservation fails, the session waits
//! for its own earlier requests to free memory.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use super::memory;

/// The process's memory is divided by this number to size a budget, so requests and replies get an eighth each. The
/// rest is for the cluster's state, the SSH library's send buffers and the page cache.
const SHARE: usize = 8;
/// The minimum and maximum size of a budget, in bytes. The minimum lets one session run at full speed, and the maximum
/// suffices for any number of sessions.
const BOUNDS: (usize, usize) = (32 << 20, 1 << 30);

/// A shared count of the bytes that may still be reserved.
#[derive(Clone, Debug)]
pub struct Budget {
    free: Arc<AtomicUsize>,
}

impl Budget {
    pub fn new(bytes: usize) -> Self {
        Self { free: Arc::new(AtomicUsize::new(bytes)) }
    }

    pub fn of_this_process() -> Self {
        Self::new(share_of(memory::available()))
    }

    pub fn free(&self) -> usize {
        self.free.load(Ordering::Relaxed)
    }

    pub(super) fn try_take(&self, bytes: usize) -> Option<BudgetPermit> {
        let taken = self.free.try_update(Ordering::Relaxed, Ordering::Relaxed, |free| free.checked_sub(bytes));
        taken.is_ok().then(|| BudgetPermit { bytes, from: Some(self.clone()) })
    }
}

fn share_of(memory: usize) -> usize {
    (memory / SHARE).clamp(BOUNDS.0, BOUNDS.1)
}

/// Bytes reserved from a budget. Dropping the value returns them.
#[derive(Debug)]
pub(super) struct BudgetPermit {
    bytes: usize,
    from: Option<Budget>,
}

impl BudgetPermit {
    /// Returns a reservation outside any budget, for a request that must proceed even if the node's budget is used up.
    pub fn unbudgeted() -> Self {
        Self { bytes: 0, from: None }
    }

    /// Shrinks the reservation to `bytes`, and gives the rest back to the budget.
    pub fn shrink_to(&mut self, bytes: usize) {
        if let (Some(budget), Some(excess)) = (&self.from, self.bytes.checked_sub(bytes)) {
            budget.free.fetch_add(excess, Ordering::Relaxed);
            self.bytes = bytes;
        }
    }
}

impl Drop for BudgetPermit {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_is_an_eighth_of_the_memory_within_bounds() {
        let shares = [128 << 20, 2 << 30, 64 << 30].map(share_of);
        assert_eq!(shares, [32 << 20, 256 << 20, 1 << 30]);
    }

    #[test]
    fn what_was_taken_comes_back_once() {
        let budget = Budget::new(10);
        let mut taken = budget.try_take(8).unwrap();
        assert!(budget.try_take(3).is_none());
        taken.shrink_to(5);
        assert_eq!(budget.free(), 5);
        drop(taken);
        drop(BudgetPermit::unbudgeted());
        assert_eq!(budget.free(), 10);
    }
}
