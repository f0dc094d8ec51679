//! A command that runs on a channel.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncWriteExt, DuplexStream};
use tokio_util::sync::DropGuard;

use super::outlet::Outlet;

/// A command that waits for its client to read cannot take input. A client that only sends then would hold up the loop for good.
const TAKEN_WITHIN: Duration = Duration::from_secs(120);

/// Dropped, it ends the command.
pub(super) struct Running {
    /// `None` once the client has sent all.
    pub(super) input: Option<DuplexStream>,
    pub(super) outlet: Arc<Outlet>,
    pub(super) _ends: [DropGuard; 2],
}

impl Running {
    /// `false`: the command is stuck. One that has ended needs no more.
    pub(super) async fn feed(&mut self, data: &[u8]) -> bool {
        let Some(input) = &mut self.input else { return true };
        tokio::time::timeout(TAKEN_WITHIN, input.write_all(data)).await.is_ok()
    }
}
