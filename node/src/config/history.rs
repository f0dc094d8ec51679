//! `[history]`: how much of the history this node keeps, and whether clients wait for it.

use flotilla_archive::Retention;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::check::ProblemCollector;

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct HistorySection {
    /// The archive keeps events for this many days, at least 1.
    pub keep_days: u32,
    /// The archive's size limit in MiB, at least 100. Beyond it, the oldest events are removed early.
    pub max_mib: u32,
    /// Answers a client only after the event of its operation is in the Raft log. It needs `sftp.file_events`.
    pub strict: bool,
    /// Records the SHA-256 of each upload that is written in order, over every protocol. The portal always does.
    pub checksums: bool,
}

impl Default for HistorySection {
    fn default() -> Self {
        HistorySection { keep_days: 400, max_mib: 5_120, strict: false, checksums: false }
    }
}

impl HistorySection {
    pub fn retention(&self) -> Retention {
        Retention { days: self.keep_days, bytes: u64::from(self.max_mib) << 20 }
    }

    pub(super) fn check(&self, file_events: bool, found: &mut ProblemCollector<'_>) {
        if self.keep_days == 0 {
            found.note("history.keep_days", "is 0", "give 1 or more; 400 is usual");
        }
        if self.max_mib < 100 {
            found.note("history.max_mib", "is too small", "give 100 or more; a million events take about 350");
        }
        if self.strict && !file_events {
            found.note("history.strict", "has no events to wait for", "set sftp.file_events = true");
        }
    }
}
