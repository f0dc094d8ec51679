//! Storages on S3, Swift and Tahoe-LAFS (`docs/protocol.md` 13). `objects/` has the rules, over the requests that `store.rs` names.
//! `encrypted/` is a layer over them, and over folders.

mod call;
mod encrypted;
mod http;
mod memory;
mod objects;
mod part;
mod s3;
mod store;
mod swift;
mod tahoe;

pub use encrypted::{Encrypted, Passphrase};
pub use http::Http;
pub use memory::Memory;
pub use objects::{ObjectStorage, Options};
pub use s3::{Credentials, S3, S3Secrets, S3Settings};
pub use store::Store;
pub use swift::{Swift, SwiftSettings};
pub use tahoe::{Tahoe, TahoeSettings};
