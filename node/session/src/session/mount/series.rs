//! Saves object store requests while a session transfers one file after another (protocol rules 13.8 to 13.10).

mod downloads;
mod uploads;

use flotilla_model::LogIndex;
use parking_lot::MutexGuard;
use tokio::time::Instant;

use super::Mount;

#[derive(Default)]
pub(super) struct Series {
    downloads: downloads::DownloadSeries,
    uploads: Option<uploads::UploadSeries>,
}

impl Mount {
    fn series(&self) -> MutexGuard<'_, Series> {
        self.series.lock()
    }

    fn has_series(&self) -> bool {
        self.root.has_objects() && !self.config().series_gap.is_zero()
    }

    /// Returns whether the previous OPEN, at `last`, is recent enough for the next to belong to the same series of
    /// transfers.
    fn follows(&self, last: Instant) -> bool {
        last.elapsed() <= self.config().series_gap
    }

    /// Returns a log index that changes with each login to the account, or `None` if this is not the account's only
    /// session.
    fn activity_if_alone(&self) -> Option<LogIndex> {
        let state = self.session.services.cluster.state();
        let account = state.account(self.account_id)?;
        let living = account.holders.iter().filter(|((node, epoch), _)| state.epoch_alive(*node, *epoch));
        (living.map(|(_, holder)| holder.sessions).sum::<u32>() == 1).then_some(account.activity)
    }
}
