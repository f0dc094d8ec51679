//! Selects the fields of a gRPC request that are hashed to distinguish a retry from a different request with the same
//! id.
//!
//! The request id, the expected revision and a record's output-only fields are excluded. They may differ when a client
//! reads the record again and repeats the request.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use flotilla_proto::FILE_DESCRIPTOR_SET;
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_types::FileDescriptorSet;
use prost_types::field_descriptor_proto::Type;

/// The top-level fields that are left out when a request is hashed.
const EXCLUDED_FIELDS: [&str; 2] = ["request_id", "expected_revision"];
/// The first field number that the .proto files reserve for a record's output-only fields.
const FIRST_OUTPUT_FIELD: u32 = 32;

/// Describes, by protobuf field number, how to filter one gRPC method's request before it is hashed. `fields` are
/// dropped, and the nested messages in `records` lose their output-only fields.
#[derive(Clone, Debug, Default)]
pub(super) struct DigestFilter {
    fields: Vec<u32>,
    records: Vec<u32>,
}

static FILTERS_BY_CALL: LazyLock<BTreeMap<String, DigestFilter>> = LazyLock::new(|| {
    let set =
        FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).expect("the descriptor set is checked in and a test reads it");
    let messages = set.file.iter().flat_map(|file| {
        file.message_type.iter().map(|message| (format!(".{}.{}", file.package(), message.name()), message))
    });
    let messages: BTreeMap<_, _> = messages.collect();
    let mut calls = BTreeMap::new();
    for file in &set.file {
        for service in &file.service {
            for method in &service.method {
                let fields = messages.get(method.input_type()).into_iter().flat_map(|message| &message.field);
                let numbers = |wanted: fn(&prost_types::FieldDescriptorProto) -> bool| {
                    fields.clone().filter(|field| wanted(field)).map(|field| field.number() as u32).collect()
                };
                let aside = DigestFilter {
                    fields: numbers(|field| EXCLUDED_FIELDS.contains(&field.name())),
                    records: numbers(|field| field.r#type() == Type::Message),
                };
                calls.insert(format!("/{}.{}/{}", file.package(), service.name(), method.name()), aside);
            }
        }
    }
    calls
});

impl DigestFilter {
    pub(super) fn of(call: &str) -> DigestFilter {
        FILTERS_BY_CALL.get(call).cloned().unwrap_or_default()
    }

    /// Returns the bytes to hash for an encoded request, omitting the fields that may differ between retries.
    pub(super) fn digest_input(&self, message: &[u8]) -> Vec<u8> {
        filter_fields(message, &|field, value| {
            if self.fields.contains(&field) {
                return None;
            }
            let mut record = value;
            // Skip the record's length prefix, which depends on the excluded fields.
            if !self.records.contains(&field) || decode_varint(&mut record).is_err() {
                return Some(value.to_vec());
            }
            Some(filter_fields(record, &|field, value| (field < FIRST_OUTPUT_FIELD).then(|| value.to_vec())))
        })
    }
}

/// A function that selects the bytes to hash for one protobuf field. It takes the field's number and encoded value, and
/// returns `None` to drop the field.
type FieldMapper<'a> = dyn Fn(u32, &[u8]) -> Option<Vec<u8>> + 'a;

/// Passes each field of an encoded protobuf message through `keep`, and concatenates the results for hashing. Each
/// result is prefixed with its field number and length. A malformed message is returned unchanged.
fn filter_fields(message: &[u8], keep: &FieldMapper<'_>) -> Vec<u8> {
    let (mut rest, mut kept) = (message, Vec::with_capacity(message.len()));
    while !rest.is_empty() {
        let Ok((field, kind)) = decode_key(&mut rest) else { return message.to_vec() };
        let value = rest;
        if kind == WireType::EndGroup || skip_field(kind, field, &mut rest, DecodeContext::default()).is_err() {
            return message.to_vec();
        }
        if let Some(value) = keep(field, &value[..value.len() - rest.len()]) {
            kept.extend(field.to_le_bytes());
            kept.extend((value.len() as u64).to_le_bytes());
            kept.extend(value);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use flotilla_proto::FieldMask;
    use flotilla_proto::admin::v1;

    use super::*;

    #[test]
    fn a_request_made_again_from_a_record_read_anew_is_the_same() {
        let rest = |description: &str, revision: u64, request_id: &str| {
            let group = v1::Group { name: "g".into(), description: description.into(), revision, ..Default::default() };
            let message = v1::UpdateGroupRequest {
                group: Some(group),
                update_mask: Some(FieldMask { paths: vec!["description".into()] }),
                expected_revision: Some(revision),
                request_id: request_id.into(),
            };
            DigestFilter::of("/flotilla.admin.v1.Groups/UpdateGroup").digest_input(&message.encode_to_vec())
        };
        assert_eq!(rest("d", 7, ""), rest("d", 300, "0190a1b2-0000-7000-8000-000000000000"));
        assert_ne!(rest("d", 7, ""), rest("e", 7, ""));
    }

    #[test]
    fn the_name_of_what_is_deleted_is_asked_for_whatever_it_looks_like() {
        let rest = |username: &str| {
            let request_id = "0190a1b2-0000-7000-8000-000000000000".into();
            let message = v1::DeleteUserRequest { username: username.into(), request_id, ..Default::default() };
            DigestFilter::of("/flotilla.admin.v1.Users/DeleteUser").digest_input(&message.encode_to_vec())
        };
        assert_ne!(rest("0190a1b2-0000-7000-8000-000000000000"), rest("ann"));
    }
}
