//! The storage traits, and their implementation on POSIX file systems. This crate knows no users, permissions or
//! quotas.
//!
//! Unfinished uploads and removed files wait in hidden staging folders. There is one for each account and epoch (one
//! lease of a node).

mod backend;
mod buffer;
mod error;
mod guard;
pub mod local;
mod metadata;
mod objects;
pub mod sample;
mod side_name;
mod upload_guard;

pub use backend::*;
pub use buffer::Buffer;
pub use error::*;
pub use guard::*;
#[cfg(feature = "planted-bugs")]
pub use local::CREDITS_BEFORE_SYNC;
pub use local::{LocalOptions, LocalRoot, LocalStorage, RenameTarget};
pub use metadata::*;
pub use objects::ObjectOps;
pub use side_name::{side_name, split_side_name};
pub use upload_guard::UploadGuard;
