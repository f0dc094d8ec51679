//! The storage traits and their implementation on folders. This crate knows staging folders and epochs, but no users,
//! permissions or quotas.

pub mod backend;
mod buffer;
pub mod local;
mod objects;
pub mod sample;

pub use backend::*;
pub use buffer::Buffer;
#[cfg(feature = "planted-bugs")]
pub use local::CREDITS_BEFORE_SYNC;
pub use local::{LocalOptions, LocalStorage};
pub use objects::Objects;
