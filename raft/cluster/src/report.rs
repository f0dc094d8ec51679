//! What a node reports about itself to operators: its health, its transfers and its past traffic.
//!
//! No decision about access depends on a report. Peers encode these types by position, so a released one cannot grow.
//! Only [`NodeReport`] can, at its end, because it is the last part of its message.

use std::ops::RangeInclusive;

use flotilla_model::{LogIndex, NodeId};
use serde::{Deserialize, Serialize};

use crate::login_monitor::RefusedLogin;
use crate::{ActiveTransfer, LastRequest};

/// The number of intervals into which a [`Span`] is divided.
pub const INTERVALS: u64 = 90;

/// One node's report. Times are Unix milliseconds by that node's clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    pub at: u64,
    pub health: NodeHealth,
    pub rates: Rates,
    pub refused_last_hour: Refusals,
    /// The refusals of existing users that last occurred within that hour.
    pub refused_users: Vec<RefusedLogin>,
    /// The running transfers, fastest first, at most [`crate::MAX_TRANSFERS`].
    pub transfers: Vec<MeteredTransfer>,
    pub last_requests: Vec<LastRequest>,
    /// The intervals of each of [`Span::ALL`], newest first. They reach back no further than the node's start.
    pub traffic: [Vec<Interval>; 3],
    /// `None` on a node that does not serve FTP.
    pub ftp_ports: Option<FtpPorts>,
    pub mount_flaws: Vec<MountFlaw>,
    pub upload_problems: Vec<UploadProblem>,
    /// The peers that this node cannot reach, although they have a lease.
    pub unreachable_peers: Vec<NodeId>,
}

/// An option that the mount of a storage lacks. The node uses the storage all the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountFlaw {
    pub storage: String,
    pub option: String,
    /// What can go wrong without the option.
    pub harm: String,
}

/// A storage that the node can read, but that takes no upload from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadProblem {
    pub storage: String,
    pub why: String,
}

/// The ports on which a node accepts the data connections of its FTP sessions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FtpPorts {
    pub passive: RangeInclusive<u16>,
    /// The port for connections that other nodes relay. It is on the host of the node's peer address.
    pub relay: Option<u16>,
}

/// The condition of a node and of what it depends on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeHealth {
    /// The reasons that `/readyz` gives. Empty on a ready node.
    pub unready: Vec<String>,
    pub draining: bool,
    pub caught_up: bool,
    pub applied_index: LogIndex,
    pub data_disk: Option<Space>,
    pub storages: Vec<StorageHealth>,
    pub certificates: Vec<Certificate>,
    /// The failure of the node's latest queued hook call. A call that succeeds clears it.
    pub hook_error: Option<HookFailure>,
}

/// The size and free space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Space {
    pub free_bytes: u64,
    pub total_bytes: u64,
}

impl Space {
    pub fn used_bytes(self) -> u64 {
        self.total_bytes.saturating_sub(self.free_bytes)
    }

    pub fn used_percent(self) -> u64 {
        (u128::from(self.used_bytes()) * 100 / u128::from(self.total_bytes.max(1))) as u64
    }

    pub fn is_nearly_full(self) -> bool {
        self.used_percent() >= 90
    }
}

/// A configured storage, as one node finds it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageHealth {
    pub name: String,
    /// `folder`, `s3`, `azure`, `swift` or `tahoe`.
    pub kind: String,
    pub encrypted: bool,
    /// Why the node cannot use the storage, or `None` if it can.
    pub problem: Option<String>,
    /// `None` for an object store, and for a folder that the node cannot use.
    pub space: Option<Space>,
}

/// A certificate that a node presents, with its validity in Unix milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// `peer`, `admin` or `ftp`.
    pub name: String,
    pub valid_from: u64,
    pub expires_at: u64,
}

impl Certificate {
    /// Describes a certificate whose validity is given in Unix seconds.
    pub fn from_seconds(name: &str, not_before: i64, not_after: i64) -> Certificate {
        let [valid_from, expires_at] = [not_before, not_after].map(|seconds| seconds.max(0) as u64 * 1_000);
        Certificate { name: name.to_owned(), valid_from, expires_at }
    }

    /// Returns whether less than 14 days and less than a quarter of the lifetime remain. Automatic renewal is due at a
    /// third, so it has failed by then.
    pub fn ends_soon(&self, now_ms: u64) -> bool {
        let lifetime = self.expires_at.saturating_sub(self.valid_from);
        self.expires_at.saturating_sub(now_ms) <= (lifetime / 4).min(14 * 86_400_000)
    }
}

/// A failed hook call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookFailure {
    pub at: u64,
    pub error: String,
}

/// The flow of file content, in bytes per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rates {
    pub upload: u64,
    pub download: u64,
}

impl std::iter::Sum for Rates {
    fn sum<I: Iterator<Item = Rates>>(all: I) -> Rates {
        all.fold(Rates::default(), |sum, one| Rates {
            upload: sum.upload.saturating_add(one.upload),
            download: sum.download.saturating_add(one.download),
        })
    }
}

/// A count of refused logins and connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusals {
    pub all: u64,
    pub of_known_users: u64,
}

/// A running transfer with its speed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeteredTransfer {
    pub transfer: ActiveTransfer,
    /// Bytes per second over the last few seconds.
    pub rate: u64,
    /// The latest measurements of `rate`, oldest first. Only a node's fastest transfers have them.
    pub recent_rates: Vec<u64>,
}

impl MeteredTransfer {
    pub fn rates(&self) -> Rates {
        let (upload, download) = if self.transfer.upload { (self.rate, 0) } else { (0, self.rate) };
        Rates { upload, download }
    }
}

/// The traffic of one interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interval {
    /// The mean rates.
    pub rates: Rates,
    /// The number of sessions at the interval's end.
    pub sessions: u64,
    pub refused_logins: u64,
}

/// How far back a series of intervals reaches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Span {
    #[default]
    QuarterHour,
    Hour,
    Day,
}

impl Span {
    pub const ALL: [Span; 3] = [Span::QuarterHour, Span::Hour, Span::Day];

    pub fn name(self) -> &'static str {
        match self {
            Span::QuarterHour => "15m",
            Span::Hour => "1h",
            Span::Day => "24h",
        }
    }

    pub fn parse(name: &str) -> Option<Span> {
        Span::ALL.into_iter().find(|span| span.name() == name)
    }

    pub fn length_ms(self) -> u64 {
        match self {
            Span::QuarterHour => 900_000,
            Span::Hour => 3_600_000,
            Span::Day => 86_400_000,
        }
    }

    pub fn interval_ms(self) -> u64 {
        self.length_ms() / INTERVALS
    }

    /// Returns the ends of the intervals that are complete at `now_ms`, newest first.
    pub fn ends(self, now_ms: u64) -> impl Iterator<Item = u64> {
        let step = self.interval_ms();
        (0..=now_ms / step).rev().take(INTERVALS as usize).map(move |number| number * step)
    }
}
