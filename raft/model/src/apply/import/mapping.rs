//! Records which fields a source writes, and which directories its rows name (protocol rule 19.8).

use std::collections::BTreeSet;

use crate::apply::{Scope, validate};
use crate::level::FIELD_WRITERS;
use crate::{CommandOutput, Entry, Name, Reply, SourceMapping, State, WallTime};

/// The maximum size of all names in a [`SourceMapping`].
const MAX_NAME_BYTES: usize = 8_192;

impl State {
    pub fn has_field_writers(&self) -> bool {
        self.feature_level() >= FIELD_WRITERS
    }

    pub fn source_mapping(&self, source: &Name) -> Option<&SourceMapping> {
        self.source_mappings.get(source).map(AsRef::as_ref)
    }

    /// Returns whether a source writes this field of its users.
    pub fn maps(&self, source: &Name, field: &str) -> bool {
        self.source_mapping(source).is_none_or(|mapping| mapping.fields.contains(field))
    }

    /// Returns whether `import unfollow` has ended a source.
    pub fn is_retired(&self, source: &Name) -> bool {
        match self.source_mapping(source) {
            Some(mapping) => mapping.is_retired,
            // An earlier feature level shows that only by what `unfollow` has removed.
            None => {
                let names_directory = self.source_directory(source).is_some_and(|row| !row.directory.is_empty());
                !names_directory && !self.owns_users(source) && self.followed_source(source).is_none()
            }
        }
    }

    /// Returns the directories that check the users of a source.
    pub fn directories_of<'a>(&'a self, source: &Name) -> impl Iterator<Item = &'a str> + use<'a> {
        let mapping = self.source_mapping(source).filter(|mapping| !mapping.is_retired);
        let of_rows = mapping.into_iter().flat_map(|mapping| &mapping.directories);
        let of_all = self.source_directory(source).map(|row| &row.directory);

        of_rows.chain(of_all).map(String::as_str).filter(|name| !name.is_empty())
    }

    /// Gives a source these fields in the planner's own copy of the state.
    pub fn assume_mapping(&mut self, source: &Name, fields: &BTreeSet<String>, wall: WallTime) {
        let entry = Entry { time: self.meta.time, wall, commands: Vec::new() };
        let index = self.applied_index();
        store(&mut Scope::begin(self, index, &entry), source.clone(), fields, &BTreeSet::new());
    }
}

pub(super) fn note(
    scope: &mut Scope<'_>,
    source: Name,
    fields: &BTreeSet<String>,
    directories: &BTreeSet<String>,
) -> Reply {
    let bytes: usize = fields.iter().chain(directories).map(|name| name.len() + 1).sum();
    if bytes > MAX_NAME_BYTES {
        return Err(validate::invalid("mapped_fields", format_args!("more than {MAX_NAME_BYTES} bytes")));
    }

    store(scope, source, fields, directories);
    Ok(CommandOutput::Nothing)
}

fn store(scope: &mut Scope<'_>, source: Name, fields: &BTreeSet<String>, directories: &BTreeSet<String>) {
    let since = scope.state.source_mapping(&source).map_or(scope.index, |mapping| mapping.since);
    let fields = fields.clone();
    scope.put(SourceMapping { source, fields, directories: directories.clone(), since, is_retired: false });
}

pub(super) fn retire(scope: &mut Scope<'_>, source: &Name) -> CommandOutput {
    if let Some(mapping) = scope.state.source_mapping(source).cloned() {
        scope.put(SourceMapping { is_retired: true, ..mapping });
    }
    CommandOutput::Nothing
}
