//! Remembers the sizes that a client was given for names with an unfinished upload. A client resumes from such a size,
//! or ends a download there (protocol rules 11.9 and 11.10).

use std::collections::VecDeque;
use std::time::Duration;

use flotilla_model::UploadTarget;
use flotilla_vfs::InodeName;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// How long the session remembers a file size that it reported to the client. A client requests the size just before it
/// resumes an upload.
const SHOWN_FOR: Duration = Duration::from_secs(600);
/// The maximum number of reported file sizes that a session remembers. It equals the limit on an account's records of
/// unfinished uploads.
const MAX_SHOWN: usize = 1_024;

/// The last size that the client was given for a name.
#[derive(Clone)]
pub(super) enum ShownSize {
    /// The number of bytes that are kept of the upload `file`. It is 0 if nothing is kept.
    OfPart {
        file: String,
        length: u64,
        /// The stored file whose size the client may take this length for.
        hides: Option<InodeName>,
    },
    /// The stored file's size, from a STAT.
    OfStored(u64),
    /// The stored file's size, from a listing. Most clients ask again before they resume.
    Listed(u64),
}

#[derive(Default)]
pub(super) struct ShownSizes(Mutex<VecDeque<(UploadTarget, ShownSize, Instant)>>);

impl ShownSizes {
    fn all(&self) -> MutexGuard<'_, VecDeque<(UploadTarget, ShownSize, Instant)>> {
        let mut all = self.0.lock();
        all.retain(|(.., since)| since.elapsed() < SHOWN_FOR);
        all
    }

    pub fn any(&self, at: impl Fn(&UploadTarget) -> bool) -> bool {
        self.all().iter().any(|(target, ..)| at(target))
    }

    pub fn forget(&self, at: impl Fn(&UploadTarget) -> bool) {
        self.all().retain(|(target, ..)| !at(target));
    }

    pub fn get(&self, target: &UploadTarget) -> Option<ShownSize> {
        self.all().iter().find(|(other, ..)| other == target).map(|(_, size, _)| size.clone())
    }

    /// Replaces the size of `target`. `None` forgets it.
    pub fn set(&self, target: &UploadTarget, size: Option<ShownSize>) {
        let mut all = self.all();
        all.retain(|(other, ..)| other != target);
        if let Some(size) = size {
            all.push_front((target.clone(), size, Instant::now()));
            all.truncate(MAX_SHOWN);
        }
    }
}
