//! The read-only logins of browsers, which exist only in this node's memory.

use std::collections::VecDeque;

use flotilla_model::LogIndex;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::service::Caller;

/// The logins that this node granted without a quorum.
#[derive(Default)]
pub(in crate::service) struct LocalLogins(pub(super) Mutex<VecDeque<LocalLogin>>);

pub(super) struct LocalLogin {
    pub hash: [u8; 32],
    pub caller: Caller,
    pub until: Instant,
    /// The state that the password was checked against. Any later log entry ends the login.
    pub applied_index: LogIndex,
}
