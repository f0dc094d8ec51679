//! Raises the priority of consensus threads above that of file transfers, where the system allows it.
//!
//! Otherwise a busy machine may answer heartbeats late, and they time out after one heartbeat interval. A leader that
//! no quorum has answered for an election timeout accepts no commands, even if no other node is elected.

use rustix::process::setpriority_process;

/// The nice value of consensus threads. It gives nine times the CPU share and lower latency. It requires root,
/// `CAP_SYS_NICE` or systemd's `LimitNICE=-10`.
const NICE: i32 = -10;

/// Raises the current thread's priority. On Linux, `setpriority` for the process affects only the calling thread.
///
/// A failure is not fatal. A busy machine may then delay heartbeats, which time out after one interval.
pub fn raise() {
    if let Err(error) = setpriority_process(None, NICE) {
        tracing::debug!(%error, "the threads of consensus run at the priority of all others");
    }
}
