//! A hook by which the simulation observes every applied entry on every node.

use std::sync::Arc;

use flotilla_model::{Reply, State};

use crate::types::LogId;

/// An observer of the state machine. It is called with no lock held.
pub trait Witness: Send + Sync {
    /// Reports an applied entry. `entry` is an encoded `flotilla_model::Entry`, or `None` for openraft's own entries.
    fn applied(&self, id: LogId, entry: Option<&[u8]>, replies: &[Reply], state: &State);
    /// Reports that a snapshot has replaced the state.
    fn installed(&self, id: Option<LogId>, state: &State);
}

/// The cell for the observer. It is empty until the simulation sets one.
pub type Slot = std::sync::OnceLock<Arc<dyn Witness>>;
