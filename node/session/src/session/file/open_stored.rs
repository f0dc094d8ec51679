//! The stored files that a session has open in a mount. They follow the session's own renames.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use flotilla_vfs::InodeName;

use super::StoredFile;
use crate::files::path::VPath;
use crate::session::Work;
use crate::session::mount::Mount;

impl Mount {
    pub(super) fn add_open_stored(&self, file: &Arc<StoredFile>) {
        let mut all = self.file.open_stored.lock();
        all.retain(|known| known.strong_count() > 0);
        all.push(Arc::downgrade(file));
    }

    fn all_open_stored(&self) -> Vec<Arc<StoredFile>> {
        self.file.open_stored.lock().iter().filter_map(Weak::upgrade).filter(|stored| stored.is_open()).collect()
    }

    pub(crate) fn open_stored_with(&self, inode: InodeName) -> impl Iterator<Item = Arc<StoredFile>> {
        self.all_open_stored().into_iter().filter(move |stored| stored.file.inode() == inode)
    }

    /// Returns the files that the job has open for writing under this path.
    pub(crate) fn written_at(&self, path: &VPath) -> Vec<Arc<StoredFile>> {
        let mut all = self.all_open_stored();
        all.retain(|stored| {
            stored.is_writable() && stored.channel.shares_job_with(self.channel) && stored.path() == *path
        });
        all
    }

    /// Returns whether the file holds an upload whose event is still to come.
    pub(crate) fn is_unreported(&self, inode: InodeName) -> bool {
        self.open_stored_with(inode).any(|stored| stored.is_unreported.load(Ordering::Acquire))
    }

    /// Like [`Self::is_unreported`], but not for an exclusive creation.
    pub(crate) fn is_unreported_draft(&self, inode: InodeName) -> bool {
        self.is_unreported(inode) && self.open_stored_with(inode).any(|stored| stored.was_draft.load(Ordering::Acquire))
    }

    /// Updates the paths of the open files that a rename has moved.
    pub(crate) async fn follow_rename(&self, work: &Work, from: &VPath, to: &VPath) {
        let written = Vec::from_iter(self.all_open_stored().into_iter().filter(|stored| stored.is_writable()));
        if written.is_empty() {
            return;
        }

        // The OPEN and the rename may have reached the file through different symlinks.
        let moved = self.stored_at(work, to, false).await.ok().flatten();
        let to = self.real_path(work, &to.parent()).await.map_or_else(|_| to.clone(), |folder| folder.join(to.name()));
        for stored in written {
            if moved.as_ref().is_some_and(|moved| moved.inode == stored.file.inode()) {
                stored.set_path(to.clone());
                continue;
            }

            match stored.path().as_bytes().strip_prefix(from.as_bytes()) {
                Some([]) => stored.set_path(to.clone()),
                Some([b'/', below @ ..]) => stored.set_path(to.join(below)),
                _ => {}
            }
        }
    }
}
