//! Remembers the session's last uploads under temporary names. A removal may make way for one (protocol rule 23.9).

use flotilla_model::{final_name, is_temporary};

use crate::VPath;
use crate::session::mount::Mount;

const MAX_REMEMBERED_UPLOADS: usize = 64;
/// Spring Integration uploads under a name with this ending. Unlike a temporary name, such a name can arrive.
const SPRING_ENDING: &str = ".writing";

impl Mount {
    /// Remembers an upload that may replace another file by a rename.
    pub(crate) fn note_uploaded(&self, path: &VPath) {
        if next_name(path).is_none() {
            return;
        }

        let mut recent = self.reporting.last_uploaded.lock();
        if recent.len() == MAX_REMEMBERED_UPLOADS {
            recent.pop_front();
        }
        recent.push_back(path.clone());
    }

    /// Returns the latest remembered upload whose temporary name shows that its client will rename it to `path`.
    pub(crate) fn successor_of(&self, path: &VPath) -> Option<VPath> {
        let name = String::from_utf8_lossy(path.name()).to_lowercase();
        let is_successor =
            |last: &&VPath| *last != path && last.parent() == path.parent() && next_name(last).as_ref() == Some(&name);

        self.reporting.last_uploaded.lock().iter().rev().find(is_successor).cloned()
    }
}

/// Returns, in lower case, the name that an upload's client is about to give it, if its present name shows that.
fn next_name(upload: &VPath) -> Option<String> {
    let name = String::from_utf8_lossy(upload.name()).to_lowercase();
    if is_temporary(&name) {
        return Some(final_name(&name));
    }
    name.strip_suffix(SPRING_ENDING).map(str::to_owned)
}
