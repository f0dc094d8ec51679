//! The two clocks that time a lease (protocol rule 1.4).
//!
//! `CLOCK_BOOTTIME` counts suspend, and `CLOCK_MONOTONIC_RAW` cannot be slewed.

use flotilla_model::WallTime;
use nix::time::{ClockId, clock_gettime};

/// One reading of both clocks, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Clocks {
    pub boot: u64,
    pub raw: u64,
}

impl Clocks {
    /// Returns the larger of the two clocks' elapsed times since `earlier`. A lease holder uses this one.
    pub fn larger_since(self, earlier: Clocks) -> u64 {
        self.boot.saturating_sub(earlier.boot).max(self.raw.saturating_sub(earlier.raw))
    }
    /// Returns the smaller of the two clocks' elapsed times since `earlier`. A leader uses this one to expire leases.
    pub fn smaller_since(self, earlier: Clocks) -> u64 {
        self.boot.saturating_sub(earlier.boot).min(self.raw.saturating_sub(earlier.raw))
    }
}

/// A source of clock readings. Simulations supply their own.
pub trait Clock: Send + Sync + 'static {
    fn now(&self) -> Clocks;

    /// Returns the wall-clock time that a leader writes into its log entries. It is used for dates such as a user's
    /// expiry, but never to time a lease.
    fn wall(&self) -> WallTime {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        WallTime(since.map_or(0, |since| since.as_millis() as u64))
    }
}

/// The kernel's clocks. They are read through the C library, so that fault tests can skew them in a release binary.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> Clocks {
        let ns = |id| {
            let time = clock_gettime(id).expect("a clock of every kernel that has openat2");
            time.tv_sec() as u64 * 1_000_000_000 + time.tv_nsec() as u64
        };
        Clocks { boot: ns(ClockId::CLOCK_BOOTTIME), raw: ns(ClockId::CLOCK_MONOTONIC_RAW) }
    }
}
