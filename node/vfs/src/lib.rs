//! The storage traits and their implementation on folders. This crate knows staging folders and epochs, but no users,
//! permissions or quotas.

mod backend;
mod buffer;
mod error;
mod guard;
pub mod local;
mod metadata;
mod objects;
pub mod sample;

pub use backend::*;
pub use buffer::Buffer;
pub use error::*;
pub use guard::*;
#[cfg(feature = "planted-bugs")]
pub use local::CREDITS_BEFORE_SYNC;
pub use local::{LocalOptions, LocalStorage};
pub use metadata::*;
pub use objects::ObjectOps;
