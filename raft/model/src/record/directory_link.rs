//! Links a user's name to the stable id of a directory's entry (protocol rule 19.5).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::index::Indices;
use crate::{State, User, Username};

/// The entry that owns a name. The link outlasts the user, because the files do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryLink {
    pub username: Username,
    pub directory: String,
    /// The entry's id, such as its `entryUUID`.
    pub entry: String,
}

impl DirectoryLink {
    pub(crate) fn index(indices: &mut Indices, before: Option<&Self>, after: Option<&Self>) {
        let key = |row: &Self| (row.directory.clone(), row.entry.clone());
        if let Some(row) = before {
            indices.names_by_entry.remove(&key(row));
        }
        if let Some(row) = after {
            indices.names_by_entry.insert(key(row), row.username.clone());
        }
    }
}

impl State {
    /// Returns the name that an entry of `directory` owns.
    pub fn linked_name(&self, directory: &str, entry: &str) -> Option<&Username> {
        self.indices.names_by_entry.get(&(directory.to_owned(), entry.to_owned()))
    }

    /// Returns the id of the entry of `directory` that owns a name.
    pub fn linked_entry(&self, directory: &str, username: &Username) -> Option<&str> {
        self.directory_links.get(username).filter(|row| row.directory == directory).map(|row| row.entry.as_str())
    }

    /// Returns the users whose names have one of the two `cases` at each place.
    pub fn users_spelled(&self, cases: &[[char; 2]]) -> Vec<&Arc<User>> {
        let names = spellings(cases, |begun| self.has_name_with_prefix(begun));
        names.iter().filter_map(|name| self.user(name)).collect()
    }

    /// Like [`Self::users_spelled`], for the names that an import has brought. Their users may have been removed.
    pub fn imported_names_spelled(&self, cases: &[[char; 2]]) -> Vec<Username> {
        let has_prefix = |begun: &str| {
            let first = self.origins.range(Username::from_prefix(begun)..).next();
            first.is_some_and(|origin| origin.username.as_str().starts_with(begun))
        };

        let mut names = spellings(cases, has_prefix);
        names.retain(|name| self.origin(name).is_some());
        names
    }
}

/// Builds the spellings letter by letter and drops those that begin no name, so it needs few lookups.
fn spellings(cases: &[[char; 2]], has_prefix: impl Fn(&str) -> bool) -> Vec<Username> {
    let mut beginnings = vec![String::new()];
    for pair in cases {
        let letters = if pair[0] == pair[1] { &pair[..1] } else { &pair[..] };
        let longer = beginnings.iter().flat_map(|begun| letters.iter().map(move |next| format!("{begun}{next}")));
        beginnings = longer.filter(|begun| letters.len() == 1 || has_prefix(begun)).collect();
    }
    beginnings.iter().filter_map(|name| Username::parse(name).ok()).collect()
}
