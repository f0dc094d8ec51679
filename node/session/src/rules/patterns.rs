//! Decides which names a user's file patterns allow, with SFTPGo's results. All paths are the client's full paths.

use flotilla_model::rights::fits;
use flotilla_model::{FilePatterns, Permission, User};
use flotilla_vfs::split_side_name;

use crate::{FileError, VPath};

/// The way in which an operation uses a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameAccess {
    /// Reads attributes. Only hidden names are refused.
    Look,
    /// Reads, changes or removes what has the name. A hidden name seems to be missing.
    Use,
    /// Stores something under the name.
    Create,
}

impl NameAccess {
    /// Returns the access of an operation that needs these permissions.
    pub fn of(needed: &[Permission]) -> Self {
        use Permission::{CreateDirs, CreateSymlinks, List, Overwrite, Upload};
        match needed {
            [List] => NameAccess::Look,
            [Upload | Overwrite | CreateDirs | CreateSymlinks, ..] => NameAccess::Create,
            _ => NameAccess::Use,
        }
    }
}

#[derive(Clone, Copy)]
pub struct Patterns<'a> {
    entries: &'a [FilePatterns],
    /// Whether the storage ignores the case of folders. Patterns always ignore case.
    case_folding: bool,
}

impl<'a> Patterns<'a> {
    pub fn new(user: &'a User, case_folding: bool) -> Self {
        Patterns { entries: &user.rules.file_patterns, case_folding }
    }

    /// Checks a name in a folder. An empty name stands for the folder's listing.
    pub fn check(self, folder: &VPath, name: &[u8], access: NameAccess) -> Result<(), FileError> {
        let Some(entry) = self.refusing_entry(folder, name, access) else { return Ok(()) };
        let seems_missing = entry.hides && access != NameAccess::Create;
        Err(if seems_missing { FileError::NotFound } else { FileError::NotAllowed("this name") })
    }

    pub fn refusing_entry(self, folder: &VPath, name: &[u8], access: NameAccess) -> Option<&'a FilePatterns> {
        let denying = || self.entry_in(folder).filter(|entry| !name.is_empty() && !allows(entry, name));
        self.hiding_entry(folder).or_else(denying).filter(|entry| entry.hides || access != NameAccess::Look)
    }

    /// Returns the entry that applies to the names in a folder. That is the nearest one at or above it.
    pub fn entry_in(self, folder: &VPath) -> Option<&'a FilePatterns> {
        let (entry, rest) = self.nearest(folder)?;
        (!leaves_free(entry, rest)).then_some(entry)
    }

    /// Returns the nearest entry at or above a folder, and the folder's path below that entry.
    fn nearest<'p>(self, folder: &'p VPath) -> Option<(&'a FilePatterns, &'p [u8])> {
        let above = self.entries.iter().filter_map(|entry| Some((entry, self.below(entry, folder)?)));
        above.min_by_key(|(_, rest)| rest.len())
    }

    /// Returns the entry that hides a folder or one of its ancestors. A folder with its own entry is not hidden itself.
    fn hiding_entry(self, folder: &VPath) -> Option<&'a FilePatterns> {
        self.entries.iter().find(|entry| entry.hides)?;

        // Each entry judges all names down to the next entry at once, so that no name is matched again at each depth.
        let mut folder = folder.clone();
        while !folder.is_root() {
            let (entry, rest) = self.nearest(&folder)?;
            if entry.hides && !leaves_free(entry, rest) && components(rest).any(|name| !allows(entry, name)) {
                return Some(entry);
            }

            let depth = components(rest).count();
            for _ in 0..=depth {
                folder = folder.parent();
            }
        }
        None
    }

    fn below<'p>(self, entry: &FilePatterns, folder: &'p VPath) -> Option<&'p [u8]> {
        path_below(entry.path.as_bytes(), folder.as_bytes(), self.case_folding)
    }

    /// Returns whether an entry names `path` or a folder below it.
    pub(crate) fn pins(self, path: &VPath) -> bool {
        self.entries.iter().any(|entry| path_below(path.as_bytes(), entry.path.as_bytes(), self.case_folding).is_some())
    }
}

/// Returns whether the path `rest` below an entry lies in a selected subfolder. An entry that denies `*` and allows some
/// names selects subfolders, and leaves their contents free.
fn leaves_free(entry: &FilePatterns, rest: &[u8]) -> bool {
    let selects = entry.denied.first().is_some_and(|first| first == "*");
    selects && components(rest).next().is_some_and(|name| allows(entry, name))
}

/// Returns whether an entry allows a name. A denied file stays denied while it is renamed aside.
///
/// Matching takes at most one step for each pair of a pattern's byte and the name's byte. So hundreds of long patterns
/// can slow down the work on long names.
fn allows(entry: &FilePatterns, name: &[u8]) -> bool {
    if split_side_name(name).is_some_and(|(_, former)| !allows(entry, former)) {
        return false;
    }
    let name = lowercase(name);
    let any_fits = |patterns: &[String]| patterns.iter().any(|pattern| fits(pattern, &name));
    any_fits(&entry.allowed) || entry.allowed.is_empty() && !any_fits(&entry.denied)
}

fn components(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !name.is_empty())
}

/// Returns the rest of a canonical `path` that is `folder` or lies below it. Either may start with `/`.
pub(crate) fn path_below<'a>(folder: &[u8], path: &'a [u8], case_folding: bool) -> Option<&'a [u8]> {
    components(folder).try_fold(path.strip_prefix(b"/").unwrap_or(path), |rest, wanted| {
        let name = components(rest).next()?;
        let is_same = name == wanted || case_folding && lowercase(name) == lowercase(wanted);
        is_same.then(|| rest.get(name.len() + 1..).unwrap_or_default())
    })
}

/// Lowercases the valid UTF-8 of a name or a path.
pub(crate) fn lowercase(bytes: &[u8]) -> Vec<u8> {
    bytes.utf8_chunks().flat_map(|part| [part.valid().to_lowercase().as_bytes(), part.invalid()].concat()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(path: &str, allowed: &str, denied: &str, hides: bool) -> FilePatterns {
        let list = |text: &str| text.split_whitespace().map(str::to_owned).collect();
        FilePatterns { path: path.into(), allowed: list(allowed), denied: list(denied), hides }
    }

    fn verdict(entries: &[FilePatterns], case_folding: bool, path: &str) -> &'static str {
        let path = VPath::parse(path.as_bytes()).unwrap();
        match (Patterns { entries, case_folding }).check(&path.parent(), path.name(), NameAccess::Use) {
            Ok(()) => "allowed",
            Err(FileError::NotFound) => "hidden",
            Err(_) => "denied",
        }
    }

    #[test]
    fn the_nearest_entry_decides_and_allowed_patterns_come_first() {
        let entries = [
            entry("/", "", "*.exe secret*", false),
            entry("/in", "*.csv setup.exe", "*.exe", false),
            entry("/out", "", ".*", true),
            entry("/out/.own", "", "*.tmp", false),
            entry("/pick", "a*", "*", true),
        ];
        for (path, wanted) in [
            ("/x.EXE", "denied"),
            ("/.aside-0123456789abcdef-secret.txt", "denied"),
            ("/.aside-0123456789abcdef-x.txt", "allowed"),
            ("/inbox/x.txt", "allowed"),
            ("/in/x.txt", "denied"),
            ("/in/setup.exe", "allowed"),
            ("/in/deep/x.CSV", "allowed"),
            ("/IN/x.txt", "allowed"),
            ("/out/x.exe", "allowed"),
            ("/out/.git", "hidden"),
            ("/out/.git/deep/x", "hidden"),
            ("/out/.own/x", "allowed"),
            ("/pick/april/deep/x.exe", "allowed"),
            ("/pick/may/april", "hidden"),
        ] {
            assert_eq!(verdict(&entries, false, path), wanted, "{path}");
        }
        assert_eq!(verdict(&entries, true, "/IN/x.txt"), "denied");
    }
}
