//! Creates, replaces and deletes admins, groups, folders and roles. Each kind has a module with its rules.

mod admin;
mod automation;
mod folder;
mod group;
mod role;

use std::collections::BTreeSet;

use super::Scope;
use crate::command::{Delete, Put, WriteCondition};
use crate::event::EventKind;
use crate::{CommandOutput, Effect, Name, Record, RecordKind, Refusal, Reply, Spec};
use crate::{LogIndex, NodeId, State};
use crate::{NewSecret, Root, SealedSecret};

/// The validation and side effects of one kind of record.
pub(super) trait RecordRules: Spec {
    /// Runs the checks that do not depend on the state.
    fn bounds(&self) -> Result<(), Refusal>;
    /// Checks that the referenced records exist.
    fn check_references(&self, _scope: &Scope<'_>) -> Result<(), Refusal> {
        Ok(())
    }
    /// Checks a write (`_after` is `Some`) or a deletion against the stored record and its surroundings.
    fn check_change(_state: &State, _name: &Name, _after: Option<&Self>) -> Result<(), Refusal> {
        Ok(())
    }
    /// Updates dependent rows after an accepted command. Returns the nodes that must confirm it.
    fn changed(_scope: &mut Scope<'_>, _before: Option<&Self>, _after: Option<&Self>) -> BTreeSet<NodeId> {
        BTreeSet::new()
    }
    /// Takes the new settings of the record's own store out of a command's fields.
    fn take_secret(&mut self) -> NewSecret {
        None
    }

    /// Returns where the record's files are.
    fn location(&self) -> Option<&Root> {
        None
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
    S::check_change(scope.state, &command.name, Some(&command.spec))?;
    let mut spec = command.spec.clone();
    let secret = spec.take_secret();
    secret.as_deref().map_or(Ok(()), super::validate::sealed)?;
    let Some(before) = before else {
        create(scope, &command.name, spec);
        store_secret::<S>(scope, &command.name, secret);
        return finish::<S>(scope, &command.name, None, scope.index);
    };
    let spec = spec.replacing(&before.spec);
    if spec == before.spec && secret.is_none() {
        return finish(scope, &command.name, Some(&before.spec), before.revision);
    }
    let storage = |spec: &S| spec.location().map(|root| root.storage.clone());
    if secret.is_some() || storage(&spec) != storage(&before.spec) {
        store_secret::<S>(scope, &command.name, secret);
    }
    let field_changes = scope.changes(Some(&before.spec.fields()), Some(&spec.fields()));
    S::cascade(scope, &command.name, &before.spec, Some(&spec));
    let (revision, updated_at) = (scope.index, scope.wall.0);
    scope.put(Record { revision, updated_at, spec, ..Record::clone(&before) });
    scope.event(EventKind::RecordUpdated { kind, name, changes: field_changes });
    scope.effect(Effect::Settings);
    finish(scope, &command.name, Some(&before.spec), revision)
}

/// Runs [`RecordRules::changed`], and builds the reply.
fn finish<S: RecordRules>(scope: &mut Scope<'_>, name: &Name, before: Option<&S>, revision: LogIndex) -> Reply {
    let after = scope.get::<Record<S>>(name);
    let nodes = Vec::from_iter(S::changed(scope, before, after.as_ref().map(|row| &row.spec)));
    Ok(if nodes.is_empty() { CommandOutput::Revision(revision) } else { CommandOutput::Revoked { revision, nodes } })
}

/// Replaces or removes the sealed settings of a record's own store.
fn store_secret<S: RecordRules>(scope: &mut Scope<'_>, record: &Name, sealed: NewSecret) {
    let name = SealedSecret::name_for_record(S::KIND, record);
    match sealed {
        Some(sealed) => {
            scope.put(SealedSecret { name: name.clone(), sealed, revision: scope.index });
            scope.event(EventKind::SecretChanged { name });
        }
        None => _ = scope.remove::<SealedSecret>(&name),
    }
}

fn create<S: RecordRules>(scope: &mut Scope<'_>, name: &Name, spec: S) {
    let (index, now) = (scope.index, scope.wall.0);
    let field_changes = scope.changes(None, Some(&spec.fields()));
    scope.put(Record {
        name: name.clone(),
        incarnation: index,
        revision: index,
        created_at: now,
        updated_at: now,
        spec,
    });
    scope.event(EventKind::RecordCreated { kind: S::KIND, name: name.to_string(), changes: field_changes });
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
    S::check_change(scope.state, &command.name, None)?;
    S::cascade(scope, &command.name, &row.spec, None);
    scope.remove::<Record<S>>(&command.name);
    store_secret::<S>(scope, &command.name, None);
    scope.event(EventKind::RecordDeleted { kind, name, changes: scope.changes(Some(&row.spec.fields()), None) });
    scope.effect(Effect::Settings);
    finish(scope, &command.name, Some(&row.spec), scope.index)
}

/// Formats a record's kind and name for a refusal.
pub(super) fn display_name(kind: RecordKind, name: &str) -> String {
    format!("{} {name}", kind.word().replace('_', " "))
}
