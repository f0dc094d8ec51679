//! Replaces one stat per upload with a single listing, while a client uploads many files to one folder (protocol rule
//! 13.10).

use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use flotilla_vfs::GuardRef;
use tokio::time::Instant;

use crate::files::path::VPath;
use crate::session::mount::Mount;

/// The number of consecutive uploads to a folder at which it is listed, to save a stat for each later upload. For fewer
/// uploads the listing would cost more than it saves.
const LISTING_UPLOAD: u64 = 4;
/// The number of cached file names at which the session drops its cached listing of the upload folder.
const MAX_NAMES: usize = 25_000;

pub(super) struct UploadSeries {
    /// The id of this series of consecutive uploads to one folder.
    number: u64,
    folder: VPath,
    uploads: u64,
    /// The time at which the latest upload to the folder was opened.
    at: Instant,
    /// Hashes of the names known to exist in the folder, from its listing or from this session's uploads.
    taken: HashSet<u64>,
    is_listed: bool,
}

impl UploadSeries {
    fn is_free(&self, name: &[u8]) -> bool {
        self.is_listed && !self.taken.contains(&hash(name))
    }
}

fn hash(name: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(name)
}

impl Mount {
    /// Records an OPEN that uploads a whole file, and returns whether the cached listing shows that `path` does not
    /// exist. After `false`, the caller must stat the path.
    pub(crate) async fn is_known_free(&self, path: &VPath, guard: &GuardRef) -> bool {
        if !self.has_series() {
            return false;
        }
        if let Some(number) = self.note_upload(path.parent()) {
            let Ok(Some(names)) = self.root.names_in(path.parent().as_bytes(), guard).await else { return false };
            if let Some(filling) = self.series().uploads.as_mut().filter(|filling| filling.number == number) {
                filling.taken.extend(names.iter().map(|name| hash(name)));
                filling.is_listed = true;
            }
        }
        self.series().uploads.as_ref().is_some_and(|all| all.folder == path.parent() && all.is_free(path.name()))
    }

    /// Counts one more in a series of consecutive uploads to `folder`. Returns the id of the series if the folder must
    /// be listed now.
    fn note_upload(&self, folder: VPath) -> Option<u64> {
        let series = &mut self.series().uploads;
        let before = series.take().filter(|before| before.folder == folder && self.follows(before.at));
        self.activity_if_alone()?;
        let at = Instant::now();
        let filling = series.insert(before.unwrap_or_else(|| UploadSeries {
            number: self.session.next_handle(),
            folder,
            uploads: 0,
            at,
            taken: HashSet::new(),
            is_listed: false,
        }));
        (filling.uploads, filling.at) = (filling.uploads + 1, at);
        (filling.uploads == LISTING_UPLOAD).then_some(filling.number)
    }

    /// Adds a name to the cached listing, after each attempt to publish an upload. An upload to another folder drops
    /// the cache instead, because it may have created a subfolder.
    pub(crate) fn note_taken(&self, path: &VPath) {
        let series = &mut self.series().uploads;
        match series {
            Some(filling) if filling.folder == path.parent() && filling.taken.len() < MAX_NAMES => {
                filling.taken.insert(hash(path.name()));
            }
            _ => *series = None,
        }
    }

    /// Drops the folder listing that is cached for a series of uploads. Call it after each MKDIR or rename, which may
    /// add a name that the listing lacks.
    pub(crate) fn end_upload_series(&self) {
        self.series().uploads = None;
    }
}
