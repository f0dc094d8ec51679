//! Remembers through which channel the running request came (protocol rule 11.9).
//!
//! The channels of a connection may be separate jobs, and none may see another's unfinished upload. Only some clients
//! are known to spread one job over several channels.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::{Client, Habit};

/// Names one channel on this node. The default stands for a connection without channels, as in FTP.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct ChannelId {
    number: u64,
    pub client: Client,
}

static LAST: AtomicU64 = AtomicU64::new(0);

tokio::task_local!(static CHANNEL: ChannelId);

impl ChannelId {
    pub fn unique(client: Client) -> ChannelId {
        ChannelId { number: LAST.fetch_add(1, Ordering::Relaxed) + 1, client }
    }

    /// Returns whether two channels of a session see the same unfinished uploads and sizes.
    pub(crate) fn shares_job_with(self, other: ChannelId) -> bool {
        self == other || (self.client.has(Habit::SharesDrafts) && other.client.has(Habit::SharesDrafts))
    }

    /// Wraps the future `work`, so that its file operations belong to this channel.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CHANNEL.scope(self, work)
    }

    pub(crate) fn current() -> ChannelId {
        CHANNEL.try_with(|channel| *channel).unwrap_or_default()
    }
}
