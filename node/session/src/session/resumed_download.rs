//! Tells a resumed download from a look at a file's last bytes (protocol rule 23.12).
//!
//! Both requests look alike, so the user's earlier downloads of the file decide.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{EventFilter, Search, text};
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{FileEvent, FileStatus, FileVerb, Trigger};
use futures::future::join_all;

use super::Session;
use crate::VPath;

const KINDS: [&str; 4] = ["download", "upload", "rename", "delete"];
/// The age of the oldest download that another can resume.
const MAX_AGE_MS: u64 = 7 * 86_400_000;
/// The time after a node's death in which the download that it may have cut can be resumed.
const DOUBT_MS: u64 = 3_600_000;
const MAX_EVENTS: usize = 1_000;
const ANSWER_TIME: Duration = Duration::from_secs(2);
/// The time in which a node logs the event of a download that has just ended.
const REPORT_TIME: Duration = Duration::from_millis(250);

impl Session {
    pub(crate) fn has_download_automation(&self) -> bool {
        let state = self.state();
        let Some(user) = state.user(&self.username) else { return false };
        state.automations_near(user).any(|automation| automation.spec.trigger == Trigger::Download)
    }

    /// Returns whether other downloads were sent the `missing` bytes that this one has skipped, or may have been.
    pub(crate) async fn resumes_download(&self, download: &FileEvent, missing: u64) -> bool {
        if self.has_running_download(download).await || self.history_covers(download, missing).await {
            return true;
        }

        tokio::time::sleep(REPORT_TIME).await;
        self.history_covers(download, missing).await || self.has_lost_events(download).await
    }

    /// A node may not yet know that its client is gone, and some clients fetch several parts at once.
    async fn has_running_download(&self, download: &FileEvent) -> bool {
        let state = self.state();
        let shown = VPath::parse(&download.path).map(|path| path.to_log_string()).unwrap_or_default();

        let nodes = Vec::from_iter(state.user_slots(&self.username).map(|(node, ..)| node));
        let answers = join_all(nodes.iter().map(|node| self.services.cluster.transfers(*node, ANSWER_TIME))).await;

        for answer in answers {
            // A node that does not answer may have died with the first part.
            let Some(transfers) = answer else { return true };

            for transfer in transfers {
                let is_own = state.session(transfer.session).is_some_and(|row| row.username == self.username);
                if is_own && !transfer.upload && transfer.path == shown {
                    return true;
                }
            }
        }
        false
    }

    /// Adds up the parts that were sent since the file was last changed or fetched whole.
    async fn history_covers(&self, download: &FileEvent, missing: u64) -> bool {
        let filter = EventFilter {
            path: text::path(&download.path),
            kinds: KINDS.map(String::from).into(),
            from_time: download.at_ms.saturating_sub(MAX_AGE_MS),
            ..EventFilter::default()
        };

        let mut sent = 0;
        for event in self.search_own(filter).await {
            let Some(earlier) = event.file() else { continue };
            let is_ok = earlier.status == FileStatus::Ok;
            let is_download = earlier.verb == FileVerb::Download;

            if is_ok && (!is_download || Detail::completes_download(&event.details)) {
                break;
            }
            if is_download && !(is_ok && event.details.contains(&Detail::Skipped)) {
                sent += earlier.size;
            }
        }
        sent >= missing
    }

    async fn has_lost_events(&self, download: &FileEvent) -> bool {
        let kinds = vec!["file_events_in_doubt".to_owned()];
        let filter =
            EventFilter { kinds, from_time: download.at_ms.saturating_sub(DOUBT_MS), ..EventFilter::default() };

        let events = self.search_own(filter).await;
        events.iter().any(|event| matches!(event.fact, EventKind::FileEventsInDoubt { .. }))
    }

    /// Returns the user's events, newest first. Those that no node can give are left out.
    async fn search_own(&self, filter: EventFilter) -> Vec<flotilla_archive::ChainedEvent> {
        let _ = self.services.cluster.barrier(ANSWER_TIME).await;
        let state: Arc<_> = self.state();

        let filter = EventFilter { username: self.username.to_string(), ..filter };
        let search = Search { filter, numbers: 1..=u64::MAX, newest_first: true, limit: MAX_EVENTS };
        self.services.history().search(&state, search).await.events
    }
}
