//! Storage backends: where files live. Knows accounts' staging folders and epochs, but no users, permissions or quota.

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
