//! Describes the roles, folders, groups and list entries that a source has brought, so that a plan finds deleted ones.

use flotilla_model::{BanMode, ImportState, Name, RecordKey, State};
use flotilla_proto::admin::v1::list_imported_response::Record;

/// Returns a record if it exists and comes from `source`.
pub(crate) fn record(state: &State, source: &Name, key: &RecordKey) -> Option<Record> {
    let edited_by_hand = match state.record_state(source, key) {
        ImportState::InStep => false,
        ImportState::EditedByHand => true,
        _ => return None,
    };
    let entry = if let RecordKey::ListEntry(range) = key { state.list_entry(*range) } else { None };
    let is_safe = entry.is_some_and(|entry| entry.spec.mode == BanMode::Safe);

    let (kind, name) = kind_and_name(key);
    let held = state.held_fields_of_record(key).map(|(_, fields)| fields).unwrap_or_default();
    let held_fields = held.into_iter().map(String::from).collect();
    Some(Record { kind: kind.into(), name, revision: state.record_revision(key), edited_by_hand, is_safe, held_fields })
}

pub(crate) fn key_text(key: &RecordKey) -> String {
    let (kind, name) = kind_and_name(key);
    format!("{kind}:{name}")
}

/// Parses the result of [`key_text`].
pub(crate) fn parse_key(text: &str) -> Result<RecordKey, ()> {
    let (kind, name) = text.split_once(':').ok_or(())?;
    match kind {
        "role" => Name::parse(name).map(RecordKey::Role).map_err(drop),
        "folder" => Name::parse(name).map(RecordKey::Folder).map_err(drop),
        "group" => Name::parse(name).map(RecordKey::Group).map_err(drop),
        "ip_list_entry" => name.parse().map(RecordKey::ListEntry).map_err(drop),
        _ => Err(()),
    }
}

fn kind_and_name(key: &RecordKey) -> (&'static str, String) {
    match key {
        RecordKey::Role(name) => ("role", name.to_string()),
        RecordKey::Folder(name) => ("folder", name.to_string()),
        RecordKey::Group(name) => ("group", name.to_string()),
        RecordKey::ListEntry(range) => ("ip_list_entry", range.to_string()),
    }
}
