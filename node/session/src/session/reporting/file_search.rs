//! Lists the files in and below a folder, for the automations that have not seen them arrive.

use flotilla_model::FileVersion;
use flotilla_vfs::{FileKind, FileStat, GuardRef, InodeName, Root, VfsError, VfsResult};

use crate::VPath;
use crate::session::mount::ReadOnly;

/// The most files that one search returns.
pub(crate) const MAX_FOUND_FILES: usize = 10_000;
/// The most entries that one search looks at.
const MAX_ENTRIES: usize = 1_000_000;
const MAX_DEPTH: usize = 48;
const ENTRIES_PER_BATCH: usize = 256;

#[derive(Default)]
pub(crate) struct FoundFiles {
    /// The paths are relative to the root.
    pub files: Vec<(VPath, FileStat)>,
    /// Whether the search has ended at one of its bounds.
    pub is_cut_short: bool,
}

/// Returns the regular files that `is_wanted` takes. Their listed attributes may lack the inode, but those in the
/// result have it. The search follows no symlink below `top`. `guard_for` gives the guard for a folder.
pub(crate) async fn find_files(
    root: &ReadOnly<dyn Root>,
    top: &VPath,
    guard_for: &(dyn Fn(&VPath) -> GuardRef + Sync),
    is_wanted: &(dyn Fn(&VPath) -> bool + Sync),
) -> VfsResult<FoundFiles> {
    let mut found = FoundFiles::default();
    let mut folders = vec![(top.clone(), 0)];
    let mut seen = 0;

    while let Some((folder, depth)) = folders.pop() {
        let guard = &guard_for(&folder);
        let mut listing = match root.open_dir(folder.as_bytes(), guard).await {
            Err(VfsError::NotFound | VfsError::NotDirectory) => continue,
            opened => opened?,
        };

        loop {
            let entries = listing.next(ENTRIES_PER_BATCH, guard).await?;
            if entries.is_empty() {
                break;
            }

            for entry in entries {
                seen += 1;
                if seen > MAX_ENTRIES || found.files.len() == MAX_FOUND_FILES {
                    found.is_cut_short = true;
                    return Ok(found);
                }

                let path = folder.join(&entry.name);
                match entry.stat.kind {
                    FileKind::Directory if depth == MAX_DEPTH => found.is_cut_short = true,
                    FileKind::Directory => folders.push((path, depth + 1)),
                    FileKind::File if is_wanted(&path) => match root.stat(path.as_bytes(), false, guard).await {
                        Ok(file) if file.kind == FileKind::File => found.files.push((path, file)),
                        Ok(_) | Err(VfsError::NotFound) => {}
                        Err(error) => return Err(error),
                    },
                    _ => {}
                }
            }
        }
    }
    Ok(found)
}

/// Describes a file for an event. `is_new` says that the event's user has sent all of its bytes.
pub(crate) fn version_of(file: &FileStat, is_new: bool) -> FileVersion {
    let InodeName { inode, birth_ns } = file.inode;
    FileVersion { inode, birth_ns, size: file.size, is_file: file.kind == FileKind::File, is_new }
}
