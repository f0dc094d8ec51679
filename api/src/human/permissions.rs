//! The usual sets of permissions, by the names that people give them.

use flotilla_model::Permission::{
    self, Any, Chtimes, CreateDirs, Delete, DeleteFiles, Download, List, Overwrite, Rename, RenameFiles, Upload,
};

/// A named set of permissions for one folder.
#[derive(Clone, Copy)]
pub struct Level {
    pub name: &'static str,
    pub title: &'static str,
    pub permissions: &'static [Permission],
}

const fn level(name: &'static str, title: &'static str, permissions: &'static [Permission]) -> Level {
    Level { name, title, permissions }
}

pub const READ: Level = level("read", "Download", &[List, Download]);
/// Many clients upload under a temporary name, set the time and check the size.
pub const DROP: Level = level("drop", "Upload new files", &[List, Upload, RenameFiles, Chtimes]);
pub const PICK_UP: Level = level("pick-up", "Download and delete", &[List, Download, DeleteFiles]);
pub const WRITE: Level =
    level("write", "Read and write", &[List, Download, Upload, Overwrite, Delete, Rename, CreateDirs, Chtimes]);
pub const LEVELS: [Level; 7] = [
    level("none", "Nothing", &[]),
    level("list", "Only list", &[List]),
    READ,
    DROP,
    PICK_UP,
    WRITE,
    level("all", "Everything", &[Any]),
];

impl Level {
    /// Returns the level with exactly these permissions.
    pub fn of(held: &[Permission]) -> Option<Level> {
        let within = |some: &[Permission], all: &[Permission]| some.iter().all(|one| all.contains(one));
        LEVELS.into_iter().find(|level| within(level.permissions, held) && within(held, level.permissions))
    }
}

/// Returns the operations that `held` allows and `other` does not.
pub fn beyond(held: &[Permission], other: &[Permission]) -> Vec<Permission> {
    let allows =
        |list: &[Permission], wanted| list.iter().any(|one| flotilla_session::rules::rights::covers(*one, wanted));
    operations().filter(|wanted| allows(held, *wanted) && !allows(other, *wanted)).collect()
}

/// Lists permissions by their names.
pub fn display(held: &[Permission]) -> String {
    if held.is_empty() { "nothing".to_owned() } else { Vec::from_iter(held.iter().map(|one| one.name())).join(",") }
}

/// Returns the permissions that an operation can need. The others stand for several of these, or have no effect.
pub fn operations() -> impl Iterator<Item = Permission> {
    use Permission::{Any, Copy, Delete, Rename};
    Permission::NAMES.into_iter().map(|(one, _)| one).filter(|one| !matches!(one, Any | Delete | Rename | Copy))
}
