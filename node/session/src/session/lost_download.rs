//! Decides whether a download may resume one whose event was lost with its node (protocol rule 23.12).

use std::time::Duration;

use flotilla_archive::{EventFilter, Search};
use flotilla_model::{FileEvent, SentBytes};
use futures::future::join_all;

use super::Session;

/// The most bytes that a look at a file's end reads, with the client's read-ahead.
const LOOK_BYTES: u64 = 256 << 10;
/// The time after a node's death in which the download that it may have cut can be resumed.
const DOUBT_MS: u64 = 3_600_000;
const ANSWER_TIME: Duration = Duration::from_secs(2);

impl Session {
    pub(crate) async fn may_resume_lost_download(&self, download: &FileEvent, sent: &SentBytes) -> bool {
        let modified_ms = u64::try_from(sent.modified.0).unwrap_or(0).saturating_mul(1_000);
        let since_ms = modified_ms.max(download.at_ms.saturating_sub(DOUBT_MS));

        download.size > LOOK_BYTES && (self.has_silent_node().await || self.has_lost_events(since_ms).await)
    }

    /// The history names a node's death only when its lease is over.
    async fn has_silent_node(&self) -> bool {
        let nodes = Vec::from_iter(self.state().user_slots(&self.username).map(|(node, ..)| node));
        let answers = join_all(nodes.iter().map(|node| self.services.cluster.transfers(*node, ANSWER_TIME))).await;
        answers.iter().any(Option::is_none)
    }

    async fn has_lost_events(&self, since_ms: u64) -> bool {
        let filter = EventFilter {
            username: self.username.to_string(),
            kinds: vec!["file_events_in_doubt".to_owned()],
            from_time: since_ms,
            ..EventFilter::default()
        };

        let search = Search { filter, numbers: 1..=u64::MAX, newest_first: true, limit: 1 };
        !self.services.history().search(&self.state(), search).await.events.is_empty()
    }
}
