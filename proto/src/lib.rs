//! The admin API's generated gRPC code, and conversions from the model's records.
//!
//! The generated code is checked in. A test in `tests/it` regenerates it from `proto/` without `protoc`, and fails if
//! it is stale.

pub mod convert;

/// The generated messages, clients and servers of the protobuf package `flotilla.admin.v1`.
pub mod admin {
    #[allow(clippy::all, rust_2018_idioms, missing_docs)]
    pub mod v1 {
        include!("gen/flotilla.admin.v1.rs");
    }
}

/// `google.protobuf.FieldMask`, for callers of `UpdateUser`.
pub use prost_types::FieldMask;

/// The serialized `FileDescriptorSet` of all services, for reflection and for tests that go through every call.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("gen/flotilla.admin.v1.bin");
