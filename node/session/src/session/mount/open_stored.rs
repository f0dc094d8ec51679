//! The stored files that a session has open in a mount. They follow the session's own renames.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use flotilla_vfs::InodeName;
use parking_lot::Mutex;

use crate::files::path::VPath;
use crate::session::file::StoredFile;

#[derive(Default)]
pub(crate) struct OpenStoredFiles(Mutex<Vec<Weak<StoredFile>>>);

impl OpenStoredFiles {
    pub fn add(&self, file: &Arc<StoredFile>) {
        let mut all = self.0.lock();
        all.retain(|known| known.strong_count() > 0);
        all.push(Arc::downgrade(file));
    }

    fn all(&self) -> Vec<Arc<StoredFile>> {
        self.0.lock().iter().filter_map(Weak::upgrade).filter(|stored| stored.is_open()).collect()
    }

    pub fn with_inode(&self, inode: InodeName) -> impl Iterator<Item = Arc<StoredFile>> {
        self.all().into_iter().filter(move |stored| stored.file.inode() == inode)
    }

    /// Returns whether the file holds an upload whose event is still to come.
    pub fn is_unreported(&self, inode: InodeName) -> bool {
        self.with_inode(inode).any(|stored| stored.is_unreported.load(Ordering::Acquire))
    }

    /// Like [`Self::is_unreported`], but not for an exclusive creation.
    pub fn is_unreported_draft(&self, inode: InodeName) -> bool {
        self.is_unreported(inode) && self.with_inode(inode).any(|stored| stored.was_draft.load(Ordering::Acquire))
    }

    pub fn follow_rename(&self, from: &VPath, to: &VPath) {
        for stored in self.all() {
            match stored.path().as_bytes().strip_prefix(from.as_bytes()) {
                Some([]) => stored.set_path(to.clone()),
                Some([b'/', below @ ..]) => stored.set_path(to.join(below)),
                _ => {}
            }
        }
    }
}
