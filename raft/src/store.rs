//! The log store. openraft's traits queue operations for one IO thread, which writes them to a back end in groups.

pub mod backend;
mod checksum;
pub mod format;
mod io_thread;
mod log;
pub mod redb_backend;
pub mod sled_backend;
mod tail;

#[cfg(feature = "simulation")]
pub use io_thread::{WriteCallback, Writer};
pub use log::{CloseGuard, LogStore, LogView};
pub use sled_backend::SpaceBudget;
