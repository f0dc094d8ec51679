//! The log store. openraft's traits queue operations for one IO thread, which writes them to a back end in groups.

pub mod backend;
pub mod format;
mod io_thread;
mod log;
pub mod redb_backend;
mod sealed;
pub mod sled_backend;
mod tail;

#[cfg(feature = "simulation")]
pub use io_thread::{Done, Writer};
pub use log::{Closer, LogStore, Shown};
pub use sled_backend::Space;
