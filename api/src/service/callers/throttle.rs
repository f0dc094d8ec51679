//! Throttles guesses of admin passwords. Failures are counted per client address and per admin name, in two bounded
//! tables.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use flotilla_cluster::login_monitor::{BanList, BannedAddress, MAX_ROWS, format_source};
use parking_lot::Mutex;

use crate::peer::network;

/// The maximum number of addresses, and of names, whose failed logins are tracked. At the limit, the entry whose last
/// failure is oldest is evicted.
const ROWS: usize = 4096;
/// How long a failure count is retained after the last failure.
const RETENTION: Duration = Duration::from_secs(900);

/// The backoff applied after repeated failed logins.
struct Policy {
    /// The number of failures allowed without a delay.
    free: u32,
    /// The maximum delay. The delay starts at one second and doubles with each failure.
    max_delay: Duration,
}

const BY_SOURCE: Policy = Policy { free: 8, max_delay: Duration::from_secs(60) };
/// The backoff per admin name. It is milder than the backoff per address, so that an attacker's wrong guesses cannot
/// lock out the real admin.
const BY_NAME: Policy = Policy { free: 24, max_delay: Duration::from_secs(15) };

#[derive(Clone, Copy)]
struct Failures {
    count: u32,
    last: Instant,
}

/// Counts this node's failed admin logins and delays further attempts.
#[derive(Default)]
pub(crate) struct Throttle(Mutex<Tables>);

#[derive(Default)]
struct Tables {
    sources: HashMap<IpAddr, Failures>,
    names: HashMap<String, Failures>,
}

impl Throttle {
    /// Admits an attempt, or returns how long to wait. The attempt is counted as failed in advance, so that concurrent
    /// attempts cannot exceed the limit.
    pub(crate) fn admit<'a>(&'a self, source: Option<IpAddr>, name: &'a str) -> Result<Attempt<'a>, Duration> {
        self.admit_at(source, name, Instant::now())?;
        Ok(Attempt { throttle: self, source, name, counts: false })
    }

    fn admit_at(&self, source: Option<IpAddr>, name: &str, now: Instant) -> Result<(), Duration> {
        let mut tables = self.0.lock();
        let (source, name) = (source.map(network), shortened(name));
        let by_source = source.and_then(|source| wait(&tables.sources, &source, &BY_SOURCE, now));
        if let Some(left) = by_source.max(wait(&tables.names, &name, &BY_NAME, now)) {
            return Err(left);
        }
        source.into_iter().for_each(|source| count(&mut tables.sources, source, now));
        count(&mut tables.names, name, now);
        Ok(())
    }

    /// Clears the failure counts after a correct password.
    pub(crate) fn succeeded(&self, source: Option<IpAddr>, name: &str) {
        let mut tables = self.0.lock();
        source.into_iter().for_each(|source| _ = tables.sources.remove(&network(source)));
        tables.names.remove(&shortened(name));
    }

    /// Undoes the failure that was counted in advance for a login attempt, if its password was never checked.
    pub(crate) fn forgive(&self, source: Option<IpAddr>, name: &str) {
        let mut tables = self.0.lock();
        let less = |row: &mut Failures| row.count = row.count.saturating_sub(1);
        source.into_iter().for_each(|source| _ = tables.sources.get_mut(&network(source)).map(less));
        tables.names.get_mut(&shortened(name)).map(less);
    }
}

/// Exposes throttled client addresses as bans. Throttled admin names are omitted, because their delays last only
/// seconds.
impl BanList for Throttle {
    fn bans(&self) -> Vec<BannedAddress> {
        let tables = self.0.lock();
        let (now, wall) = (Instant::now(), SystemTime::now());
        let shown = |(source, row): (&IpAddr, &Failures)| {
            let until = wall + wait(&tables.sources, source, &BY_SOURCE, now)?;
            Some(BannedAddress {
                source: format_source(*source),
                door: "admin".into(),
                until: until.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64),
                reason: format!("{} failed logins of administrators", row.count),
            })
        };
        tables.sources.iter().filter_map(shown).take(MAX_ROWS).collect()
    }

    fn release(&self, is_meant: &dyn Fn(IpAddr) -> bool) {
        let mut tables = self.0.lock();
        tables.sources.retain(|source, _| !is_meant(*source));
    }
}

/// A login attempt that the throttle let through and provisionally counted as failed. Dropping it before the password
/// check, on an error or disconnect, undoes that count.
pub(crate) struct Attempt<'a> {
    throttle: &'a Throttle,
    source: Option<IpAddr>,
    name: &'a str,
    counts: bool,
}

impl Attempt<'_> {
    /// Keeps this login attempt counted as a failure even if the client disconnects. Call it before checking the
    /// password.
    pub(crate) fn counts(mut self) {
        self.counts = true;
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if !self.counts {
            self.throttle.forgive(self.source, self.name);
        }
    }
}

fn wait<K: Hash + Eq>(table: &HashMap<K, Failures>, key: &K, policy: &Policy, now: Instant) -> Option<Duration> {
    let row = table.get(key).filter(|row| now.duration_since(row.last) < RETENTION)?;
    let over = row.count.checked_sub(policy.free)?;
    let wait = Duration::from_secs(1 << over.min(16)).min(policy.max_delay);
    wait.checked_sub(now.duration_since(row.last)).filter(|left| !left.is_zero())
}

fn count<K: Hash + Eq + Clone>(table: &mut HashMap<K, Failures>, key: K, now: Instant) {
    if table.len() >= ROWS && !table.contains_key(&key) {
        table.retain(|_, row| now.duration_since(row.last) < RETENTION);
        if table.len() >= ROWS {
            let oldest = table.iter().min_by_key(|(_, row)| row.last).map(|(key, _)| key.clone());
            oldest.map(|key| table.remove(&key));
        }
    }
    let row = table.entry(key).or_insert(Failures { count: 0, last: now });
    if now.duration_since(row.last) >= RETENTION {
        row.count = 0;
    }
    *row = Failures { count: row.count.saturating_add(1), last: now };
}

fn shortened(name: &str) -> String {
    name[..name.floor_char_boundary(64)].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOME: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1)));

    #[test]
    fn a_source_that_fails_waits_longer_each_time_and_no_longer_than_a_minute() {
        let throttle = Throttle::default();
        let mut now = Instant::now();
        for name in 0..8 {
            throttle.admit_at(HOME, &name.to_string(), now).expect("free");
        }
        let mut waits = Vec::new();
        for name in 8..20 {
            let wait = throttle.admit_at(HOME, &name.to_string(), now).expect_err("throttled");
            waits.push(wait.as_secs());
            now += wait;
            throttle.admit_at(HOME, &name.to_string(), now).expect("waited for");
        }
        assert_eq!(waits, [1, 2, 4, 8, 16, 32, 60, 60, 60, 60, 60, 60]);
        throttle.admit_at(HOME, "x", now + RETENTION).expect("forgotten");
    }

    #[test]
    fn guesses_under_one_name_from_everywhere_are_slowed_down() {
        let throttle = Throttle::default();
        let now = Instant::now();
        let source = |at: u32| Some(IpAddr::from(at.to_be_bytes()));
        for at in 0..24 {
            throttle.admit_at(source(at), "ann", now).expect("free");
        }
        throttle.admit_at(source(99), "ann", now).expect_err("throttled");
        throttle.admit_at(source(99), "bob", now).expect("another name");
    }

    #[test]
    fn a_source_that_waits_is_listed_and_let_in_again_on_request() {
        let throttle = Throttle::default();
        for name in 0..9 {
            let _ = throttle.admit(HOME, &name.to_string()).map(Attempt::counts);
        }
        throttle.admit(HOME, "ann").err().expect("throttled");
        let held = throttle.bans();
        let shown: Vec<_> = held.iter().map(|row| (row.source.as_str(), row.reason.as_str())).collect();
        assert_eq!(shown, [("192.0.2.1", "8 failed logins of administrators")]);
        throttle.release(&|source| Some(source) != HOME);
        assert_eq!(throttle.bans().len(), 1);
        throttle.release(&|source| Some(source) == HOME);
        assert!(throttle.bans().is_empty() && throttle.admit(HOME, "ann").is_ok());
    }

    #[test]
    fn success_clears_and_an_unverified_attempt_does_not_count() {
        let throttle = Throttle::default();
        for _ in 0..100 {
            throttle.admit(HOME, "ann").expect("free").counts();
            throttle.forgive(HOME, "ann");
        }
        for _ in 0..100 {
            drop(throttle.admit(HOME, "ann").expect("nothing was verified"));
        }
        for _ in 0..100 {
            throttle.admit(HOME, "ann").expect("free").counts();
            throttle.succeeded(HOME, "ann");
        }
    }

    #[test]
    fn addresses_of_one_ipv6_network_are_one_source_and_the_tables_are_bounded() {
        let throttle = Throttle::default();
        let now = Instant::now();
        let ip = |high: u128, low: u128| Some(IpAddr::V6((high << 64 | low).into()));
        for low in 0..8 {
            throttle.admit_at(ip(7, low), &low.to_string(), now).expect("free");
        }
        throttle.admit_at(ip(7, 99), "x", now).expect_err("throttled");
        for at in 0..3 * ROWS as u128 {
            throttle.admit_at(ip(1_000 + at, 0), &format!("n{at}"), now).expect("free");
        }
        let tables = throttle.0.lock();
        assert!(tables.sources.len() <= ROWS && tables.names.len() <= ROWS);
    }
}
