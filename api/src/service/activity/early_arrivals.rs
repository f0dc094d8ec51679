//! What this node remembers of its searches for expected files.

use std::collections::HashMap;

use flotilla_model::{LogIndex, Username};

/// How far the history was searched for a file that is not yet judged, by the automation's revision, its name, the user
/// and the due time. It comes with whether the file has come. `u64::MAX` means that this is final.
pub(crate) type EarlyArrivals =
    parking_lot::Mutex<HashMap<(LogIndex, flotilla_model::Name, Username, u64), (u64, bool)>>;
