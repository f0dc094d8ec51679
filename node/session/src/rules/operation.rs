//! Names the mount, the permission entry and the patterns that decide an operation. The verdicts come from the functions
//! that guard the storage.

use std::sync::Arc;

use flotilla_model::{Permission, State, User, UserSpec};

use super::patterns::{NameAccess, Patterns, lowercase};
use super::{Ruling, Source, rights};
use crate::VPath;

/// One operation of a user, with paths as the client sees them. Symlinks are not followed.
pub struct Operation<'a> {
    pub state: &'a State,
    pub user: &'a Arc<User>,
    pub wanted: Permission,
    pub folder: &'a VPath,
    /// A name in the folder, or empty.
    pub name: &'a [u8],
    /// Whether the folder's storage ignores case.
    pub case_folding: bool,
}

impl Operation<'_> {
    /// Returns the first rule that refuses the operation.
    pub fn refusal(&self) -> Option<Ruling> {
        [self.mount(), Some(self.permission()), self.pattern()].into_iter().flatten().find(|ruling| !ruling.allows)
    }

    /// Returns `None` for a folder in the home.
    pub fn mount(&self) -> Option<Ruling> {
        let (mount, _) = self.user.rules.mount_of(&self.folder.absolute())?;
        let source = self.source(|spec| spec.rules.mounts.contains(mount));
        let mounted = format!("folder {} is mounted at {}", mount.folder, mount.virtual_path);
        Some(match mount.read_only && rights::is_change(self.wanted) {
            true => source.refuses(format!("{mounted} for reading only")),
            false => source.allows(mounted),
        })
    }

    pub fn permission(&self) -> Ruling {
        let (allows, entry) = rights::explain(Arc::clone(self.user), self.case_folding, self.folder, self.wanted);
        let is_entry =
            |path: &str| path == entry || self.case_folding && lowercase(path.as_bytes()) == entry.as_bytes();
        let held = |spec: &UserSpec| spec.permissions.iter().find(|(path, _)| is_entry(path)).map(|row| row.1.clone());
        // A primary group's entry for `/` replaces the user's, even if both are the same.
        let source = match self.source(held) {
            Source::User if entry == "/" => self.state.group_at_top(self.user).map_or(Source::User, Source::Group),
            source => source,
        };
        let verb = if allows { "allows" } else { "does not allow" };
        Ruling { allows, rule: format!("the entry for {entry} {verb} {}", self.wanted.name()), source }
    }

    /// Returns `None` if the user has no file patterns.
    pub fn pattern(&self) -> Option<Ruling> {
        self.user.rules.file_patterns.first()?;
        let patterns = Patterns::new(self.user, self.case_folding);
        let Some(entry) = patterns.refusing_entry(self.folder, self.name, NameAccess::of(&[self.wanted])) else {
            let applying = patterns.entry_in(self.folder);
            let source = self.source(|spec| applying.is_some_and(|entry| spec.rules.file_patterns.contains(entry)));
            return Some(source.allows(match self.name {
                [] => "user has file patterns: give a file name to check them",
                _ => "no pattern refuses this name",
            }));
        };
        let effect = if entry.hides { "hide it" } else { "deny this name" };
        let source = self.source(|spec| spec.rules.file_patterns.contains(entry));
        Some(source.refuses(format!("the patterns for {} {effect}", entry.path)))
    }

    fn source<T: PartialEq>(&self, value: impl Fn(&UserSpec) -> T) -> Source {
        Source::of(self.state, self.user, value)
    }
}
