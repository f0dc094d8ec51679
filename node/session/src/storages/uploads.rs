//! Watches whether each configured storage takes uploads. The result is only reported, and decides nothing.
//!
//! Some faults show only after an upload has failed, such as that of an object store, a quota on the file server, or a
//! disk error. Users' own stores are not watched.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use flotilla_vfs::VfsError;
use parking_lot::Mutex;

use super::StorageState;

const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// What this node knows about uploads to one storage.
#[derive(Default)]
pub(crate) struct UploadHealth {
    /// Whether the storage has refused a request since the last check.
    is_suspect: AtomicBool,
    problem: Mutex<Option<String>>,
}

impl UploadHealth {
    /// Makes the next check try a write, if `error` may mean that the storage takes none. One user's error proves
    /// nothing, because it may concern only that user's folder.
    pub fn note_failure(&self, error: &VfsError) {
        if error.may_stop_uploads() {
            self.is_suspect.store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }
}

/// Checks a storage periodically, and never returns.
pub(super) async fn watch(place: &ArcSwap<StorageState>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;

        // A folder that may belong to another cluster gets no write.
        let state = place.load_full();
        if state.why_refused().is_none() {
            check(&state).await;
        }
    }
}

async fn check(state: &StorageState) {
    let before = state.uploads.problem();
    let is_suspect = state.uploads.is_suspect.swap(false, Ordering::Relaxed) || before.is_some();

    let problem = match state.storage.check_uploads(is_suspect).await {
        Ok(()) => None,
        Err(error) if error.lacks_descriptors() => return,
        Err(VfsError::StorageRefused(why)) => Some(why),
        Err(error) => Some(error.to_string()),
    };

    match (&before, &problem) {
        (None, Some(why)) => tracing::error!(sender = "storage", storage = %state.name, why, "storage takes no upload"),
        (Some(_), None) => tracing::info!(sender = "storage", storage = %state.name, "storage takes uploads again"),
        _ => {}
    }
    *state.uploads.problem.lock() = problem;
}
