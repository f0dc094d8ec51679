//! A command that runs on a channel.

use std::sync::Arc;
use std::time::Duration;

use flotilla_session::Connection;
use tokio::io::{AsyncWriteExt, DuplexStream};
use tokio_util::sync::DropGuard;

use super::outlet::Outlet;

/// The time allowed for a command to accept input.
///
/// A command stops reading input while its output is unread. Without this timeout, a client that sends but never reads
/// would block russh's loop forever.
const INPUT_TIMEOUT: Duration = Duration::from_secs(120);

/// A handle to a running command. Dropping it ends the command.
pub(super) struct RunningCommand {
    /// The command's standard input, or `None` after the client's EOF.
    pub(super) input: Option<DuplexStream>,
    pub(super) outlet: Arc<Outlet>,
    pub(super) _guards: [DropGuard; 2],
}

impl RunningCommand {
    /// Writes `data` to the command's standard input. Returns `false` if the command does not accept the data within
    /// [`INPUT_TIMEOUT`]. Input for a finished command is discarded.
    ///
    /// The time starts again while the session waits for its storage. The idle timeout bounds that wait.
    pub(super) async fn feed(&mut self, data: &[u8], connection: &Connection) -> bool {
        let Some(input) = &mut self.input else { return true };

        let mut write = std::pin::pin!(input.write_all(data));
        while tokio::time::timeout(INPUT_TIMEOUT, &mut write).await.is_err() {
            if connection.jobs() == 0 {
                return false;
            }
        }
        true
    }
}
