//! One listing tells which names are free while a client fills a folder (`docs/protocol.md` 13.10).

use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use flotilla_vfs::GuardRef;
use tokio::time::Instant;

use crate::path::VPath;
use crate::session::Session;

/// This upload of a series lists the folder. A shorter series would not repay the listing.
const LISTING_UPLOAD: u64 = 4;
/// A series ends at so many names.
const MOST_NAMES: usize = 25_000;

pub(super) struct Filling {
    /// Tells this series from a later one.
    number: u64,
    folder: VPath,
    uploads: u64,
    /// Of the last OPEN.
    at: Instant,
    /// Hashes of the names that were listed, or published in this series.
    taken: HashSet<u64>,
    is_listed: bool,
}

impl Filling {
    fn is_free(&self, name: &[u8]) -> bool {
        self.is_listed && !self.taken.contains(&hash(name))
    }
}

fn hash(name: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(name)
}

impl Session {
    /// At the OPEN of a whole upload. `false`: the caller has to look at the name.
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

    /// Returns the number of the series if its folder is to be listed now.
    fn note_upload(&self, folder: VPath) -> Option<u64> {
        let series = &mut self.series().uploads;
        let before = series.take().filter(|before| before.folder == folder && self.follows(before.at));
        self.activity_if_alone()?;
        let at = Instant::now();
        let filling = series.insert(before.unwrap_or_else(|| Filling {
            number: self.next_handle(),
            folder,
            uploads: 0,
            at,
            taken: HashSet::new(),
            is_listed: false,
        }));
        (filling.uploads, filling.at) = (filling.uploads + 1, at);
        (filling.uploads == LISTING_UPLOAD).then_some(filling.number)
    }

    /// Behind each attempt to publish. A file further down may have made a folder.
    pub(crate) fn note_taken(&self, path: &VPath) {
        let series = &mut self.series().uploads;
        match series {
            Some(filling) if filling.folder == path.parent() && filling.taken.len() < MOST_NAMES => {
                filling.taken.insert(hash(path.name()));
            }
            _ => *series = None,
        }
    }

    /// Behind each attempt to make a name in another way.
    pub(crate) fn end_upload_series(&self) {
        self.series().uploads = None;
    }
}
