//! Limits the number of unauthenticated connections, in total and per source address.
//!
//! Under load, random drops affect only sources with many such connections, so a flood from one source does not harm
//! others. All clients of a load balancer without PROXY protocol count as one source, so they share one limit and are
//! dropped at random.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::Cidr;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The number of unfinished logins that a source may have before random drops apply to it.
const DROP_THRESHOLD: usize = 8;

/// The limits on connections that have not logged in yet, like OpenSSH's `MaxStartups`.
pub struct StartupLimits {
    /// The number of unauthenticated connections at which the server begins to drop new connections at random.
    pub begin: usize,
    /// The chance, in percent, that a new connection is dropped once `begin` connections are logging in.
    pub percent: u32,
    /// The number of unauthenticated connections at which every new connection is dropped.
    pub full: usize,
    pub per_source: usize,
    /// The time allowed for a login while `begin` or more connections are logging in.
    pub crowded_grace: Duration,
}

impl Default for StartupLimits {
    fn default() -> Self {
        StartupLimits { begin: 128, percent: 30, full: 512, per_source: 256, crowded_grace: Duration::from_secs(30) }
    }
}

/// Counts a node's unauthenticated connections.
pub struct Startups {
    begin: usize,
    percent: u32,
    full: usize,
    per_source: usize,
    crowded_grace: Duration,
    counts: Mutex<Counts>,
    crowded: Notify,
}

#[derive(Default)]
struct Counts {
    all: usize,
    by_source: HashMap<IpAddr, usize>,
}

/// A permit for one unauthenticated connection. It is dropped when the login or the connection ends.
pub struct StartupPermit {
    startups: Arc<Startups>,
    source: Option<IpAddr>,
}

/// Why a connection is closed before key exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DropReason {
    #[error("too many connections are logging in")]
    Crowded,
    #[error("too many connections from this source are logging in")]
    Source,
    #[error("this source failed too often")]
    Penalised,
    #[error("this source is blocked")]
    Blocked(flotilla_model::Cidr),
}

impl Startups {
    pub fn new(limits: &StartupLimits) -> Arc<Self> {
        Arc::new(Startups {
            begin: limits.begin,
            percent: limits.percent.min(100),
            full: limits.full.max(limits.begin + 1),
            per_source: limits.per_source,
            crowded_grace: limits.crowded_grace,
            counts: Mutex::default(),
            crowded: Notify::new(),
        })
    }

    /// Returns the chance, in percent, of dropping a new connection from a source that has many unfinished logins.
    /// `all` is the number of unfinished logins from all sources.
    ///
    /// The chance reaches 100 at three quarters of the way from `begin` to `full`, which leaves the last quarter to
    /// other sources.
    fn drop_percent(&self, all: usize) -> u32 {
        if all < self.begin {
            return 0;
        }
        let full = self.full - (self.full - self.begin) / 4;
        if all >= full {
            return 100;
        }
        let part = (100 - self.percent) as usize * (all - self.begin) / (full - self.begin);
        self.percent + u32::try_from(part).unwrap_or(100)
    }

    /// Counts a new unauthenticated connection and returns its permit, or fails if the node has too many. The client's
    /// address need not be known yet.
    pub fn enter(self: &Arc<Self>) -> Result<StartupPermit, DropReason> {
        let mut counts = self.counts.lock();
        if counts.all >= self.full {
            return Err(DropReason::Crowded);
        }
        counts.all += 1;
        if counts.all >= self.begin {
            self.crowded.notify_waiters();
        }
        Ok(StartupPermit { startups: Arc::clone(self), source: None })
    }

    /// Waits until a login that began at `since` has used up the time that a crowded node allows, and the node is
    /// crowded.
    pub async fn crowded_out(&self, since: Instant) {
        tokio::time::sleep_until(since + self.crowded_grace).await;
        let crowded = self.crowded.notified();
        if self.counts.lock().all < self.begin {
            crowded.await;
        }
    }
}

impl StartupPermit {
    /// Applies the per-source limits once the client's address is known. `dice` is a random number below 100.
    pub fn set_source(&mut self, address: IpAddr, dice: u32) -> Result<(), DropReason> {
        let source = Cidr::source_of(address);
        let mut counts = self.startups.counts.lock();
        let held = counts.by_source.get(&source).copied().unwrap_or(0);
        if held >= self.startups.per_source {
            return Err(DropReason::Source);
        }
        let others = counts.all - 1;
        if held >= DROP_THRESHOLD && dice < self.startups.drop_percent(others) {
            return Err(DropReason::Crowded);
        }
        counts.by_source.insert(source, held + 1);
        self.source = Some(source);
        Ok(())
    }
}

impl Drop for StartupPermit {
    fn drop(&mut self) {
        let mut counts = self.startups.counts.lock();
        counts.all -= 1;
        let Some(source) = self.source else { return };
        if let Some(of_source) = counts.by_source.get_mut(&source) {
            *of_source -= 1;
            if *of_source == 0 {
                counts.by_source.remove(&source);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn startups(begin: usize, full: usize, per_source: usize) -> Arc<Startups> {
        Startups::new(&StartupLimits { begin, percent: 30, full, per_source, ..StartupLimits::default() })
    }

    const DICE: u32 = 99;

    fn enter(startups: &Arc<Startups>, address: &str, dice: u32) -> Result<StartupPermit, DropReason> {
        let mut permit = startups.enter()?;
        permit.set_source(address.parse().expect("an address"), dice).map(|()| permit)
    }

    #[test]
    fn drops_begin_at_the_percentage_and_rise_to_all_before_the_last_places_are_taken() {
        let startups = startups(20, 100, 10);
        assert_eq!([19, 20, 50, 79, 80, 500].map(|all| startups.drop_percent(all)), [0, 30, 65, 98, 100, 100]);
    }

    #[test]
    fn the_last_place_is_given_back_when_its_connection_ends() {
        let startups = startups(1, 2, 10);
        let first = startups.enter().expect("nobody is there");
        let second = startups.enter().expect("there is another place");
        assert_eq!(startups.enter().err(), Some(DropReason::Crowded));
        drop((first, second));
        assert!(startups.enter().is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_login_makes_room_only_when_the_node_is_crowded() {
        let startups = startups(2, 10, 10);
        let (_slow, since) = (startups.enter(), Instant::now());
        let mut slow = std::pin::pin!(startups.crowded_out(since));
        assert!(tokio::time::timeout(Duration::from_secs(100), &mut slow).await.is_err());
        let (_new, since) = (startups.enter(), Instant::now());
        slow.await;
        assert_eq!(since.elapsed(), Duration::ZERO);
        startups.crowded_out(since).await;
        assert_eq!(since.elapsed(), Duration::from_secs(30));
    }

    #[test]
    fn one_source_cannot_take_all_places() {
        let startups = startups(100, 200, 2);
        let held = [enter(&startups, "2001:db8::1", DICE), enter(&startups, "2001:db8::2", DICE)];
        assert!(held.iter().all(Result::is_ok));
        assert_eq!(enter(&startups, "2001:db8::3", DICE).err(), Some(DropReason::Source));
        assert!(enter(&startups, "2001:db8:0:1::1", DICE).is_ok());
        drop(held);
        assert!(enter(&startups, "2001:db8::3", DICE).is_ok());
        assert!(startups.counts.lock().by_source.is_empty());
    }

    /// Three sources open as many unauthenticated connections as the default limits allow. No connection from 50 other
    /// sources is dropped.
    #[test]
    fn sources_that_hold_as_many_unfinished_logins_as_they_can_cost_others_none() {
        let startups = Startups::new(&StartupLimits::default());
        let floods = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];
        let held: Vec<StartupPermit> = (0..2_000).filter_map(|n| enter(&startups, floods[n % 3], DICE).ok()).collect();
        assert!(held.len() > startups.begin, "{} are held", held.len());
        assert_eq!(enter(&startups, floods[0], 0).err(), Some(DropReason::Crowded));
        let others: Vec<_> = (1..=50).map(|n| enter(&startups, &format!("198.51.100.{n}"), 0)).collect();
        assert!(others.iter().all(Result::is_ok), "the unluckiest dice, and nobody is dropped");
    }
}
