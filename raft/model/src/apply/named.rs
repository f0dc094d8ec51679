//! Creates, replaces and deletes admins, groups, folders and roles. Each kind has a module with its rules.

mod admin;
mod folder;
mod group;
mod role;

use super::Scope;
use crate::command::{Delete, Put, WriteCondition};
use crate::event::EventKind;
use crate::{CommandOutput, Effect, Name, Record, RecordKind, Refusal, Reply, Spec};

/// The validation and side effects of one kind of record.
pub(super) trait RecordRules: Spec {
    /// Runs the checks that do not depend on the state.
    fn bounds(&self) -> Result<(), Refusal>;
    /// Checks that the referenced records exist.
    fn check_references(&self, _scope: &Scope<'_>) -> Result<(), Refusal> {
        Ok(())
    }
    /// Fills in the fields that carry over from the replaced record.
    fn replacing(self, _before: &Self) -> Self {
        self
    }
    /// Updates dependent rows when a record is replaced (`_after` is `Some`) or deleted.
    fn cascade(_scope: &mut Scope<'_>, _name: &Name, _before: &Self, _after: Option<&Self>) {}
}

pub(super) fn put<S: RecordRules>(scope: &mut Scope<'_>, command: &Put<S>) -> Reply {
    let (kind, name) = (S::KIND, command.name.to_string());
    let before = scope.get::<Record<S>>(&command.name);
    match (command.expected, &before) {
        (WriteCondition::Absent, Some(_)) => return Err(Refusal::NameExists { name: display_name(kind, &name) }),
        (WriteCondition::Present | WriteCondition::Revision(_), None) => {
            return Err(Refusal::NameNotFound { name: display_name(kind, &name) });
        }
        (WriteCondition::Revision(expected), Some(row)) if expected != row.revision => {
            return Err(Refusal::RevisionMismatch { expected, actual: row.revision });
        }
        _ => {}
    }
    command.spec.bounds()?;
    command.spec.check_references(scope)?;
    let Some(before) = before else {
        create(scope, command);
        return Ok(CommandOutput::Revision(scope.index));
    };
    let spec = command.spec.clone().replacing(&before.spec);
    if spec == before.spec {
        return Ok(CommandOutput::Revision(before.revision));
    }
    let field_changes = scope.changes(Some(&before.spec.fields()), Some(&spec.fields()));
    S::cascade(scope, &command.name, &before.spec, Some(&spec));
    let (revision, updated_at) = (scope.index, scope.wall.0);
    scope.put(Record { revision, updated_at, spec, ..Record::clone(&before) });
    scope.event(EventKind::RecordUpdated { kind, name, changes: field_changes });
    scope.effect(Effect::Settings);
    Ok(CommandOutput::Revision(revision))
}

fn create<S: RecordRules>(scope: &mut Scope<'_>, command: &Put<S>) {
    let (name, index, now) = (command.name.clone(), scope.index, scope.wall.0);
    let field_changes = scope.changes(None, Some(&command.spec.fields()));
    let spec = command.spec.clone();
    scope.put(Record { name, incarnation: index, revision: index, created_at: now, updated_at: now, spec });
    scope.event(EventKind::RecordCreated { kind: S::KIND, name: command.name.to_string(), changes: field_changes });
    scope.effect(Effect::Settings);
}

pub(super) fn delete<S: RecordRules>(scope: &mut Scope<'_>, command: &Delete) -> Reply {
    let (kind, name) = (S::KIND, command.name.to_string());
    let row = scope.get::<Record<S>>(&command.name);
    let row = row.ok_or_else(|| Refusal::NameNotFound { name: display_name(kind, &name) })?;
    match command.expected_revision {
        Some(expected) if expected != row.revision => {
            return Err(Refusal::RevisionMismatch { expected, actual: row.revision });
        }
        _ => {}
    }
    if let Some(by) = scope.state.referrers(kind, &command.name).next() {
        return Err(Refusal::InUse { name: display_name(kind, &name), by: by.to_string() });
    }
    S::cascade(scope, &command.name, &row.spec, None);
    scope.remove::<Record<S>>(&command.name);
    scope.event(EventKind::RecordDeleted { kind, name, changes: scope.changes(Some(&row.spec.fields()), None) });
    scope.effect(Effect::Settings);
    Ok(CommandOutput::Revision(scope.index))
}

/// Formats a record's kind and name for a refusal.
pub(super) fn display_name(kind: RecordKind, name: &str) -> String {
    format!("{} {name}", kind.word().replace('_', " "))
}
