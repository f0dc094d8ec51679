//! Keeps a directory from creating a user whose row is refused, deleted or may be still to come (protocol rule 19.11).
//!
//! The new user would have the row's name and home, and none of its restrictions.

use std::collections::BTreeSet;

use crate::apply::directory::MAX_NAME;
use crate::apply::{Scope, validate};
use crate::level::SEPARATE_SOURCES;
use crate::{CommandOutput, DeletedRows, LogIndex, Name, Refusal, Reply, Source, SourceDirectory, State, Username};

impl State {
    pub fn source_directory(&self, source: &Name) -> Option<&SourceDirectory> {
        self.source_directories.get(source).map(AsRef::as_ref)
    }

    pub fn deleted_rows(&self, source: &Name) -> Option<&DeletedRows> {
        self.deleted_rows.get(source).map(AsRef::as_ref)
    }

    /// Returns the source of `directory` that has marked a row of this lowercase name as deleted.
    pub fn source_of_deleted_row(&self, directory: &str, after_import: Option<&Name>, folded: &str) -> Option<&Name> {
        let digest = DeletedRows::digest(folded);

        let mut own =
            self.deleted_rows.rows().filter(|rows| rows.directory == directory || after_import == Some(&rows.source));
        own.find(|rows| rows.names.contains(&digest)).map(|rows| &rows.source)
    }

    /// Fails if `directory` must not create this user. `after_import` is the source that its section names.
    pub fn check_no_row_waits(
        &self,
        directory: &str,
        after_import: Option<&Name>,
        username: &Username,
    ) -> Result<(), Refusal> {
        let refusal = |source: &Name, why: &str| {
            validate::invalid("username", format_args!("no user is created, because the import {source} {why}"))
        };
        if let Some(name) = after_import
            && self.source(name).is_none_or(|source| source.effective_run() == 0)
        {
            return Err(refusal(name, "has yet to run: run it, or remove after_import"));
        }

        for source in self.sources() {
            let is_checked = self.source_directory(&source.name).is_some_and(|row| row.directory == directory);
            if (is_checked || after_import == Some(&source.name))
                && let Some(why) = self.why_row_may_wait(source, username)
            {
                return Err(refusal(&source.name, why));
            }
        }
        Ok(())
    }

    fn why_row_may_wait(&self, source: &Source, username: &Username) -> Option<&'static str> {
        if self.origin(username).is_some_and(|origin| origin.source == source.name) {
            Some("has brought a user of this name, who was removed here: add it again with `--overwrite`, or by hand")
        } else if source.is_open() {
            Some("is running")
        } else if self.import_failure(&source.name).is_some() {
            Some("has failed in its last round")
        } else if self.source_directory(&source.name).is_some_and(|row| row.has_waiting_rows) {
            Some("has rows without a user: fix the rows that its plan names, and run it again")
        } else {
            None
        }
    }
}

pub(super) fn note(scope: &mut Scope<'_>, source: Name, directory: &str, has_waiting_rows: bool) -> Reply {
    check_note(scope.state, directory)?;

    if directory.is_empty() && !has_waiting_rows {
        scope.remove::<SourceDirectory>(&source);
    } else {
        scope.put(SourceDirectory { source, directory: directory.into(), has_waiting_rows });
    }
    Ok(CommandOutput::Nothing)
}

pub(super) fn note_deleted(scope: &mut Scope<'_>, source: Name, directory: &str, names: &BTreeSet<u64>) -> Reply {
    check_note(scope.state, directory)?;
    if names.len() > DeletedRows::MAX_NAMES {
        return Err(validate::invalid("deleted_names", format_args!("more than {}", DeletedRows::MAX_NAMES)));
    }

    if names.is_empty() {
        scope.remove::<DeletedRows>(&source);
    } else {
        scope.put(DeletedRows { source, directory: directory.into(), names: names.clone() });
    }
    Ok(CommandOutput::Nothing)
}

fn check_note(state: &State, directory: &str) -> Result<(), Refusal> {
    if state.feature_level() < SEPARATE_SOURCES {
        return Err(validate::invalid("step", format_args!("it needs feature level {SEPARATE_SOURCES}")));
    }
    validate::text("directory", directory, 0, MAX_NAME)
}

/// An undo removes users whose rows stay. If no run remains in effect, the source holds its directory back no longer.
pub(super) fn run_undone(scope: &mut Scope<'_>, source: &Name, effective_run: LogIndex) {
    if effective_run == 0 && scope.state.deleted_rows(source).is_some() {
        scope.remove::<DeletedRows>(source);
    }

    let Some(row) = scope.state.source_directory(source).cloned() else { return };
    if effective_run == 0 {
        scope.remove::<SourceDirectory>(source);
    } else {
        scope.put(SourceDirectory { has_waiting_rows: true, ..row });
    }
}
