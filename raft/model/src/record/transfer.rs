//! The bytes that a user with a transfer quota has transferred (protocol rule 20.1).

use serde::{Deserialize, Serialize};

use crate::level::CORRECTS_DATES;
use crate::{Epoch, NodeId, State, TransferQuota, User, Username, WallTime};

const DAY_MS: u64 = 86_400_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    Upload,
    Download,
}

/// Bytes by direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transferred {
    pub upload: u64,
    pub download: u64,
}

impl Transferred {
    pub(crate) fn plus(self, direction: Direction, bytes: u64) -> Self {
        match direction {
            Direction::Upload => Transferred { upload: self.upload.saturating_add(bytes), ..self },
            Direction::Download => Transferred { download: self.download.saturating_add(bytes), ..self },
        }
    }

    /// Returns the bytes that `quota` still allows in one direction. `u64::MAX` means unlimited.
    pub fn left(self, quota: &TransferQuota, direction: Direction) -> u64 {
        let rest = |limit: u64, used| if limit == 0 { u64::MAX } else { limit.saturating_sub(used) };
        let own = match direction {
            Direction::Upload => rest(quota.upload_bytes, self.upload),
            Direction::Download => rest(quota.download_bytes, self.download),
        };
        own.min(rest(quota.total_bytes, self.upload.saturating_add(self.download)))
    }
}

/// The bytes that one node may transfer without asking again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferShare {
    pub node: NodeId,
    pub epoch: Epoch,
    pub direction: Direction,
    pub bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferUsage {
    pub username: Username,
    /// The month of the last change, counted from January 1970 in UTC.
    pub month: u64,
    pub used: Transferred,
    /// At most one share per node and direction.
    pub shares: Vec<TransferShare>,
}

impl TransferUsage {
    /// Returns the bytes that are used, or held by a node.
    pub fn taken(&self) -> Transferred {
        self.shares.iter().fold(self.used, |sum, share| sum.plus(share.direction, share.bytes))
    }
}

impl State {
    /// Returns a user's usage at the time `wall`. The share of an ended epoch counts as used.
    pub fn transfer_usage(&self, user: &User, wall: WallTime) -> TransferUsage {
        let (username, month) = (user.username.clone(), month_of(wall));
        let Some(row) = self.transfer_usages.get(&username) else {
            return TransferUsage { username, month, used: Transferred::default(), shares: Vec::new() };
        };
        let (shares, lost): (Vec<TransferShare>, _) =
            row.shares.iter().partition(|share| self.epoch_alive(share.node, share.epoch));
        // A month that is over a day away was stored under a wrong clock. It would put off every reset until then.
        // A monthly quota therefore starts from 0 when a clock that had reached another month is set back.
        let is_misdated =
            self.feature_level() >= CORRECTS_DATES && row.month > month_of(WallTime(wall.0.saturating_add(DAY_MS)));
        let month = if is_misdated { month } else { month.max(row.month) };
        let used = match user.rules.transfer_quota.monthly && month != row.month {
            true => Transferred::default(),
            false => lost.iter().fold(row.used, |sum, share| sum.plus(share.direction, share.bytes)),
        };
        TransferUsage { username, month, used, shares }
    }

    /// Returns the bytes that count against a user's transfer quota.
    pub fn transferred(&self, user: &User, wall: WallTime) -> Transferred {
        self.transfer_usage(user, wall).used
    }
}

/// Returns the number of whole months since 1970 in the Gregorian calendar.
fn month_of(wall: WallTime) -> u64 {
    // Years start on 1 March here, so that a leap day is the last day of its year.
    const DAYS_BEFORE_1970: u64 = 719_468;
    const DAYS_IN_400_YEARS: u64 = 146_097;
    const DAYS_IN_4_YEARS: u64 = 1_461;
    let quarter_days = 4 * (wall.0 / DAY_MS + DAYS_BEFORE_1970) + 3;
    let in_century = (quarter_days % DAYS_IN_400_YEARS) | 3;
    let year = quarter_days / DAYS_IN_400_YEARS * 100 + in_century / DAYS_IN_4_YEARS;
    let day = in_century % DAYS_IN_4_YEARS / 4;
    year * 12 + (5 * day + 2) / 153 + 2 - 1970 * 12
}
