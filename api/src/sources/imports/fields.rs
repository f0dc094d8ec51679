//! Checks the fields of a dump's record with the parsers that `loaddata` uses.

use flotilla_model::{FolderSpec, RecordKind};
use serde_json::Value;

use crate::error::ApiError;
use crate::json::body::FromJsonBody;
use crate::json::ip_lists::IpListEntryInput;
use crate::json::shape::{GroupBody, JsonRecord, RoleBody};
use crate::json::user::UserBody;

/// Fails if `loaddata` would refuse one of these fields in a record of this kind. The record need not be complete.
pub fn check_fields(kind: RecordKind, fields: Value) -> Result<(), ApiError> {
    match kind {
        RecordKind::User => UserBody::from_json(fields).map(drop),
        RecordKind::Role => RoleBody::from_json(fields).map(drop),
        RecordKind::Folder => <FolderSpec as JsonRecord>::Body::from_json(fields).map(drop),
        RecordKind::Group => GroupBody::from_json(fields).map(drop),
        RecordKind::IpListEntry => IpListEntryInput::from_json(fields).map(drop),
        _ => Err(ApiError::invalid("an import takes no record of this kind")),
    }
}
