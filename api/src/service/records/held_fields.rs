//! Finds the fields that keep an edit although an import or a directory writes them, and warns of new ones.

use flotilla_model::{RecordKey, State, User};

use super::preview::Subject;
use crate::service::Service;
use crate::service::request::request_context;

/// The held fields of one record.
#[derive(Default)]
pub struct HeldFields {
    /// Who else writes them, such as "the import crm".
    pub writer: String,
    pub fields: Vec<&'static str>,
}

impl Service {
    pub fn held_fields(&self, state: &State, user: &User) -> HeldFields {
        if let Some(source) = state.source_of(user).filter(|source| !state.is_retired(source)) {
            return HeldFields { writer: format!("the import {source}"), fields: state.held_fields(source, user) };
        }

        if !state.directory_writes(user) {
            return HeldFields::default();
        }

        let Some(directory) = self.directories_for(Some(user)).into_iter().next() else { return HeldFields::default() };
        let fields = state.held_from_directory(user, directory.written_fields());
        HeldFields { writer: format!("the directory {}", directory.name()), fields }
    }

    fn held_fields_of(&self, state: &State, subject: &Subject) -> HeldFields {
        let key = match subject.clone() {
            Subject::User(name) => {
                return state.user(&name).map(|user| self.held_fields(state, user)).unwrap_or_default();
            }
            Subject::Group(name) => RecordKey::Group(name),
            Subject::Folder(name) => RecordKey::Folder(name),
            Subject::ListEntry(range) => RecordKey::ListEntry(range.network()),
        };

        let held = state.held_fields_of_record(&key).filter(|(source, _)| !state.is_retired(source));
        held.map(|(source, fields)| HeldFields { writer: format!("the import {source}"), fields }).unwrap_or_default()
    }

    pub(super) fn warn_of_held_fields(&self, before: &State, after: &State, subject: &Subject) {
        let HeldFields { writer, mut fields } = self.held_fields_of(after, subject);
        let earlier = self.held_fields_of(before, subject).fields;
        fields.retain(|field| !earlier.contains(field));

        let effect = match subject {
            Subject::User(_) => "suspends the user",
            Subject::Group(_) | Subject::Folder(_) => "suspends the imported users who have it",
            Subject::ListEntry(_) => "fails the import",
        };
        if !fields.is_empty() {
            let fields = fields.join(", ");
            request_context::warn(format!(
                "{fields}: this value is now held against {writer}, and a change there {effect}"
            ));
        }

        if let Subject::User(name) = subject
            && let Some((was, is)) = before.user(name).zip(after.user(name))
            && was.rules.checked_by != is.rules.checked_by
            && !is.rules.checked_by.is_empty()
            && !after.directory_writes(is)
        {
            request_context::warn(format!(
                "checked_by: the directory only checks credentials, because {writer} writes this user"
            ));
        }
    }
}
