//! Remembers the private names that a failing storage has kept this process from emptying, and tries them again.

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::recover::recover;
use crate::local::Shared;
use crate::local::place::unlink_if_present;
use crate::local::real_path::join;
use crate::{NoGuard, VfsResult};

/// Further names wait for the end of the node's lease.
const MAX_NAMES: usize = 4096;

/// What a private name holds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Leftover {
    /// A file that may have no other name.
    File,
    /// A file that has got another name, or was replaced. It must not come back.
    SpareName,
}

#[derive(Clone)]
pub(super) struct StrandedName {
    pub folder: Arc<OwnedFd>,
    pub name: Vec<u8>,
    /// The file's former path in the storage.
    pub origin: Vec<u8>,
    pub leftover: Leftover,
}

#[derive(Default)]
pub(in crate::local) struct Stranded {
    names: Mutex<Vec<StrandedName>>,
    is_retrying: AtomicBool,
}

impl Stranded {
    pub(super) fn add(&self, name: StrandedName) {
        let mut names = self.names.lock();
        if names.len() < MAX_NAMES {
            names.push(name);
        }
    }

    /// Returns whether a file waits to come back to `path` in the root at `root`.
    pub fn has_file_for(&self, root: &str, path: &[u8]) -> bool {
        self.names.lock().iter().any(|name| name.leftover == Leftover::File && name.origin == join(root.into(), path))
    }

    /// Tries once more to empty each name, in the background.
    pub fn retry(shared: &Arc<Shared>) {
        if shared.stranded.names.lock().is_empty() || shared.stranded.is_retrying.swap(true, Ordering::AcqRel) {
            return;
        }

        let shared = Arc::clone(shared);
        tokio::task::spawn_blocking(move || {
            let names = shared.stranded.names.lock().clone();
            for stranded in names {
                if stranded.empty(&shared).is_ok() {
                    shared.stranded.names.lock().retain(|other| other.name != stranded.name);
                }
            }
            shared.stranded.is_retrying.store(false, Ordering::Release);
        });
    }
}

impl StrandedName {
    fn empty(&self, shared: &Shared) -> VfsResult<()> {
        let guard = &NoGuard::shared();
        if self.leftover == Leftover::SpareName {
            unlink_if_present(guard, (&self.folder, &self.name))?;
        }
        recover(shared, (&self.folder, &self.name), guard)
    }
}
