//! Looks up a batch of a listing's names, on one thread or on several.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::Statx;

use crate::local::descriptor::Descriptor;
use crate::local::system::lstat_cached;
use crate::{GuardRef, VfsResult};

/// After this time the workers take no further name, so that a client hears from a slow share.
const MAX_TIME: Duration = Duration::from_secs(1);

pub(super) struct Batch {
    folder: Arc<Descriptor>,
    names: Vec<Vec<u8>>,
    guard: GuardRef,
    /// The index of the first name that no worker has taken. Each name that is taken gets a result.
    next: AtomicUsize,
    results: Mutex<BTreeMap<usize, VfsResult<Option<Statx>>>>,
}

impl Batch {
    pub fn new(folder: &Arc<Descriptor>, names: Vec<Vec<u8>>, guard: &GuardRef) -> Arc<Self> {
        Arc::new(Batch {
            folder: Arc::clone(folder),
            names,
            guard: Arc::clone(guard),
            next: AtomicUsize::new(0),
            results: Mutex::default(),
        })
    }

    /// Returns the work of one thread.
    pub fn worker(self: &Arc<Self>) -> impl FnOnce() + Send + use<> {
        let batch = Arc::clone(self);
        move || batch.work()
    }

    fn work(&self) {
        let began = Instant::now();
        loop {
            let index = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(name) = self.names.get(index) else { return };

            let found = lstat_cached(&self.guard, &**self.folder, name);
            let has_failed = found.is_err();
            self.results.lock().insert(index, found);

            if has_failed || began.elapsed() >= MAX_TIME {
                return;
            }
        }
    }

    /// Returns what was found at the first names, in their order. All workers must have ended.
    pub fn take_results(&self) -> VfsResult<Vec<Option<Statx>>> {
        std::mem::take(&mut *self.results.lock()).into_values().collect()
    }
}
