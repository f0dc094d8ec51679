//! Refuses a record with a field that the import does not read and `loaddata` does not accept. It may be a restriction.

use flotilla_model::RecordKind;
use serde_json::{Map, Value};

use crate::catalog::Kind;
use crate::intake::is_listed;
use crate::mapping::Mapping;
use crate::source::FieldCheck;

type Fields = Map<String, Value>;

pub(super) fn of_user(columns: &[String], user: &Fields, mapping: &Mapping, check: FieldCheck) -> Option<String> {
    let is_read = |name: &str| columns.iter().any(|column| column == name);
    refusal(check, RecordKind::User, unread(user, is_read, mapping))
}

pub(super) fn of_record(kind: Kind, record: &Fields, mapping: &Mapping, check: FieldCheck) -> Option<String> {
    let is_read = |name: &str| name == "deleted_at" || kind.read_fields().contains(&name);
    let kind = match kind {
        Kind::Role => RecordKind::Role,
        Kind::Folder => RecordKind::Folder,
        Kind::Group => RecordKind::Group,
        Kind::IpListEntry => RecordKind::IpListEntry,
    };
    refusal(check, kind, unread(record, is_read, mapping))
}

fn unread(record: &Fields, is_read: impl Fn(&str) -> bool, mapping: &Mapping) -> Fields {
    let mut fields = Fields::new();
    for (name, value) in record {
        if !is_read(name) && !mapping.excludes(name) && !is_listed(&mapping.harmless, name) {
            fields.insert(name.clone(), value.clone());
        }
    }
    fields
}

fn refusal(check: FieldCheck, kind: RecordKind, fields: Fields) -> Option<String> {
    let why = check(kind, fields.into()).err()?;

    // The list of all known fields would fill the plan.
    let why = why.split(", expected one of").next().unwrap_or_default();
    Some(format!("{why:.300}: correct it, or name it in `--harmless` if it restricts nobody"))
}
