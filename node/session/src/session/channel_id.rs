//! Remembers through which channel the running request came (protocol rule 11.9).
//!
//! Under OpenSSH's `ControlMaster`, the channels of a connection are separate jobs, and none may see another's
//! unfinished upload. MINA and Commons VFS spread one job over several channels, and need to see it.

use std::sync::atomic::{AtomicU64, Ordering};

/// Names one channel on this node. The default stands for a connection without channels, as in FTP.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct ChannelId {
    number: u64,
    is_own_job: bool,
}

static LAST: AtomicU64 = AtomicU64::new(0);

tokio::task_local!(static CHANNEL: ChannelId);

impl ChannelId {
    pub fn unique(is_own_job: bool) -> ChannelId {
        ChannelId { number: LAST.fetch_add(1, Ordering::Relaxed) + 1, is_own_job }
    }

    /// Returns whether two channels of a session see the same unfinished uploads and sizes.
    pub(crate) fn shares_job_with(self, other: ChannelId) -> bool {
        self == other || !(self.is_own_job || other.is_own_job)
    }

    /// Wraps the future `work`, so that its file operations belong to this channel.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CHANNEL.scope(self, work)
    }

    pub(crate) fn current() -> ChannelId {
        CHANNEL.try_with(|channel| *channel).unwrap_or_default()
    }
}
