//! Names a file by its place on a storage, which is the same for all users who see the file.

use flotilla_model::{FileEvent, Root};

/// Returns `STORAGE/HOME/PATH` for a path in a user's home.
pub(crate) fn of(home: &Root, path: &[u8]) -> Vec<u8> {
    let parts = [home.storage.as_str().as_bytes(), home.path().as_bytes(), path];
    Vec::from_iter(parts.into_iter().flat_map(names)).join(&b'/')
}

/// Returns the place of a client's path at the time of an operation.
pub(crate) fn in_event(file: &FileEvent, path: &[u8]) -> Vec<u8> {
    let (root, path) = file.locate(path);
    of(root, path)
}

/// Splits a path into its names.
pub(crate) fn names(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !name.is_empty())
}

/// Returns the operation's path and target, as far as it has them.
pub(crate) fn paths(file: &FileEvent) -> impl Iterator<Item = &[u8]> {
    [&file.path[..], &file.target].into_iter().filter(|path| !path.is_empty())
}
