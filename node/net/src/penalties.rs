//! Temporarily bans sources whose connections end without a login. More such connections mean a longer ban.
//!
//! The rules are those of OpenSSH's `PerSourcePenalties`, but by default a port check, a key scan or a prompt that is
//! left open costs nothing. Each node counts in its own table. Only a ban that
//! results enters the Raft log.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flotilla_auth::Cidr;
use flotilla_cluster::login_monitor::{BanList, BannedAddress, MAX_ROWS, format_source};
use flotilla_model::command::BannedSource;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The ban time that each kind of failed connection adds to its source address. These penalties add up, and the total
/// counts down as time passes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PenaltyRules {
    /// The penalty for a connection that ended after wrong credentials.
    pub auth_failed: Duration,
    /// The penalty for a connection that ended without trying a credential.
    pub no_auth: Duration,
    /// The penalty for a connection that exceeded its login grace time.
    pub grace: Duration,
    /// The penalty for a connection that a crowded node has closed, because its login took too long.
    pub crowded: Duration,
    /// The penalty for a connection whose session panicked.
    pub crashed: Duration,
    /// The total penalty time at which a source address is banned. The ban lasts until the total has counted down to
    /// zero.
    pub min: Duration,
    /// The maximum total penalty of a source.
    pub max: Duration,
    /// The maximum number of tracked sources (IPv6: /64).
    pub sources: usize,
    /// The sources that are never banned, such as health checks, balancers without PROXY protocol and shared addresses.
    pub exempt: Vec<Cidr>,
}

impl PenaltyRules {
    pub const LOOPBACK: [&str; 2] = ["127.0.0.0/8", "::1"];
}

impl Default for PenaltyRules {
    fn default() -> Self {
        PenaltyRules {
            auth_failed: Duration::from_secs(5),
            no_auth: Duration::ZERO,
            grace: Duration::ZERO,
            crowded: Duration::from_secs(10),
            crashed: Duration::from_secs(90),
            min: Duration::from_secs(15),
            max: Duration::from_secs(600),
            sources: 65_536,
            exempt: Self::LOOPBACK.iter().filter_map(|text| text.parse().ok()).collect(),
        }
    }
}

/// Why a connection that never logged in ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offence {
    AuthFailed,
    NoAuth,
    Grace,
    Crashed,
    Crowded,
}

impl Offence {
    /// The description of each offence, in the order of `Penalty::offences`.
    const DESCRIPTIONS: [&str; 5] = [
        "wrong credentials",
        "no password or accepted key",
        "a login that took too long",
        "a crash of the session",
        "a slow login on a crowded node",
    ];
}

#[derive(Clone, Copy)]
struct Penalty {
    expires_at: Instant,
    /// The number of offences of each kind.
    offences: [u32; 5],
    /// Whether the penalty has reached the minimum for a ban.
    enforced: bool,
}

#[derive(Default)]
struct Table {
    by_source: HashMap<IpAddr, Penalty>,
    /// The sources ordered by expiry. The first set holds those that are not banned, and the second those that are.
    by_expiry: [BTreeSet<(Instant, IpAddr)>; 2],
    /// The banned sources whose present ban the other nodes do not know yet.
    unshared: BTreeSet<IpAddr>,
}

impl Table {
    fn set(&mut self, source: IpAddr, penalty: Penalty) {
        self.remove(source);
        self.by_source.insert(source, penalty);
        self.by_expiry[usize::from(penalty.enforced)].insert((penalty.expires_at, source));
    }

    fn remove(&mut self, source: IpAddr) {
        self.unshared.remove(&source);
        if let Some(old) = self.by_source.remove(&source) {
            self.by_expiry[usize::from(old.enforced)].remove(&(old.expires_at, source));
        }
    }

    /// Returns the source to evict. It prefers an expired ban, then a source that is not banned, then an active ban.
    /// Within each group it picks the earliest expiry.
    fn eviction_candidate(&self, now: Instant) -> Option<IpAddr> {
        let [lenient, enforced] = &self.by_expiry;
        let over = enforced.first().filter(|(expires_at, _)| *expires_at <= now);
        over.or(lenient.first()).or(enforced.first()).map(|(_, source)| *source)
    }
}

/// The table of source addresses that this node has penalized or banned for connecting without logging in.
pub struct Penalties {
    rules: PenaltyRules,
    table: Mutex<Table>,
    has_unshared: Notify,
}

impl Penalties {
    pub fn new(rules: PenaltyRules) -> Arc<Self> {
        Arc::new(Penalties { rules, table: Mutex::default(), has_unshared: Notify::new() })
    }

    pub(crate) fn is_exempt(&self, address: IpAddr) -> bool {
        self.rules.exempt.iter().any(|range| range.contains(address))
    }

    /// Returns whether this source is banned now.
    pub fn is_banned(&self, address: IpAddr) -> bool {
        if self.is_exempt(address) {
            return false;
        }
        let now = Instant::now();
        let table = self.table.lock();
        table
            .by_source
            .get(&Cidr::source_of(address))
            .is_some_and(|penalty| penalty.enforced && now < penalty.expires_at)
    }

    /// Adds a penalty. If that begins a ban, returns the banned source and the ban's length.
    pub fn note(&self, address: IpAddr, offence: Offence) -> Option<(IpAddr, Duration)> {
        let cost = match offence {
            Offence::AuthFailed => self.rules.auth_failed,
            Offence::NoAuth => self.rules.no_auth,
            Offence::Grace => self.rules.grace,
            Offence::Crowded => self.rules.crowded,
            Offence::Crashed => self.rules.crashed,
        };
        if cost.is_zero() || self.rules.sources == 0 || self.is_exempt(address) {
            return None;
        }
        let (now, source) = (Instant::now(), Cidr::source_of(address));
        let mut table = self.table.lock();
        let known = table.by_source.get(&source).copied().filter(|penalty| now < penalty.expires_at);
        let mut penalty = known.unwrap_or(Penalty { expires_at: now, offences: [0; 5], enforced: false });
        penalty.offences[offence as usize] += 1;
        penalty.expires_at = (penalty.expires_at + cost).min(now + self.rules.max);
        let length = penalty.expires_at - now;
        let begins_ban = !penalty.enforced && length >= self.rules.min;
        penalty.enforced |= begins_ban;
        table.set(source, penalty);
        // The table is bounded. A flood of sources that are not banned yet never evicts an active ban.
        if table.by_source.len() > self.rules.sources
            && let Some(evicted) = table.eviction_candidate(now)
        {
            table.remove(evicted);
        }
        begins_ban.then_some((source, length))
    }

    /// Queues the source's ban for the other nodes, if it has one.
    pub(crate) fn share(&self, address: IpAddr) {
        let (source, mut table) = (Cidr::source_of(address), self.table.lock());
        if table.by_source.get(&source).is_some_and(|penalty| penalty.enforced) {
            table.unshared.insert(source);
            self.has_unshared.notify_one();
        }
    }

    pub(crate) async fn wait_for_unshared(&self) {
        while self.table.lock().unshared.is_empty() {
            self.has_unshared.notified().await;
        }
    }

    /// Takes queued bans that have not ended.
    pub(crate) fn take_unshared(&self, at_most: usize) -> Vec<BannedSource> {
        let (now, mut table) = (Instant::now(), self.table.lock());
        let Table { by_source, unshared, .. } = &mut *table;
        let running = std::iter::from_fn(|| unshared.pop_first()).filter_map(|address| {
            let penalty = by_source.get(&address).filter(|penalty| now < penalty.expires_at)?;
            let length_ms = (penalty.expires_at - now).as_millis() as u64;
            Some(BannedSource { address, length_ms, reason: penalty.describe_ban(address, now).reason })
        });
        running.take(at_most).collect()
    }
}

impl Penalty {
    fn describe_ban(&self, source: IpAddr, now: Instant) -> BannedAddress {
        let until = (SystemTime::now() + (self.expires_at - now)).duration_since(UNIX_EPOCH);
        let counted = self.offences.iter().zip(Offence::DESCRIPTIONS).filter(|(times, _)| **times > 0);
        let offences: Vec<String> = counted.map(|(times, what)| format!("{times} after {what}")).collect();
        BannedAddress {
            source: format_source(source),
            door: "sftp".into(),
            until: until.map_or(0, |since| since.as_millis() as u64),
            reason: format!("connections without a login: {}", offences.join(", ")),
        }
    }
}

impl flotilla_session::login_monitor::PenaltyTable for Penalties {
    fn is_banned(&self, address: IpAddr) -> bool {
        Penalties::is_banned(self, address)
    }

    fn is_exempt(&self, address: IpAddr) -> bool {
        Penalties::is_exempt(self, address)
    }
}

impl BanList for Penalties {
    fn bans(&self) -> Vec<BannedAddress> {
        let (now, table) = (Instant::now(), self.table.lock());
        let longest = table.by_expiry[1].iter().rev().take_while(|(expires_at, _)| now < *expires_at).take(MAX_ROWS);
        longest.filter_map(|(_, source)| Some(table.by_source.get(source)?.describe_ban(*source, now))).collect()
    }

    fn release(&self, is_match: &dyn Fn(IpAddr) -> bool) {
        let mut table = self.table.lock();
        let matched: Vec<IpAddr> = table.by_source.keys().copied().filter(|source| is_match(*source)).collect();
        matched.into_iter().for_each(|source| table.remove(source));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().expect("an address")
    }

    fn penalties(change: impl FnOnce(&mut PenaltyRules)) -> Arc<Penalties> {
        let (no_auth, grace) = (Duration::from_secs(1), Duration::from_secs(10));
        let mut rules = PenaltyRules { no_auth, grace, ..PenaltyRules::default() };
        change(&mut rules);
        Penalties::new(rules)
    }

    #[tokio::test(start_paused = true)]
    async fn penalties_add_up_are_enforced_from_the_least_on_and_run_off() {
        let penalties = penalties(|_| {});
        let (bad, other) = (address("192.0.2.1"), address("192.0.2.2"));
        for _ in 0..2 {
            penalties.note(bad, Offence::AuthFailed);
        }
        assert!(!penalties.is_banned(bad), "ten seconds are not enough");
        penalties.note(bad, Offence::AuthFailed);
        assert!(penalties.is_banned(bad) && !penalties.is_banned(other));
        tokio::time::advance(Duration::from_secs(14)).await;
        assert!(penalties.is_banned(bad), "refused until all of it has run off");
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(!penalties.is_banned(bad));
        penalties.note(bad, Offence::AuthFailed);
        assert!(!penalties.is_banned(bad), "it begins anew");
    }

    #[tokio::test(start_paused = true)]
    async fn who_is_refused_is_listed_with_why_and_let_in_again_on_request() {
        let penalties = penalties(|_| {});
        for _ in 0..3 {
            penalties.note(address("192.0.2.1"), Offence::AuthFailed);
        }
        penalties.note(address("192.0.2.2"), Offence::AuthFailed);
        penalties.note(address("2001:db8::7"), Offence::NoAuth);
        penalties.note(address("2001:db8::7"), Offence::Crashed);
        let held = penalties.bans();
        let shown: Vec<_> = held.iter().map(|row| (row.source.as_str(), row.reason.as_str())).collect();
        let why = "connections without a login: ";
        let expected = [
            ("2001:db8::/64", format!("{why}1 after no password or accepted key, 1 after a crash of the session")),
            ("192.0.2.1", format!("{why}3 after wrong credentials")),
        ];
        assert_eq!(shown, expected.each_ref().map(|(source, why)| (*source, why.as_str())), "longest first");
        assert!(held[0].until > held[1].until);
        let range: Cidr = "192.0.2.0/24".parse().expect("a range");
        penalties.release(&|source| range.contains(source));
        assert!(!penalties.is_banned(address("192.0.2.1")));
        penalties.note(address("192.0.2.2"), Offence::Grace);
        assert!(!penalties.is_banned(address("192.0.2.2")), "what was held against it is forgotten, too");
        assert_eq!(penalties.bans().len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_running_ban_is_shared_with_the_time_that_is_left() {
        let penalties = penalties(|_| {});
        let [running, ended, released, lenient] = ["192.0.2.4", "192.0.2.1", "192.0.2.2", "192.0.2.3"].map(address);
        for (source, times) in [(running, 9), (ended, 2), (released, 9), (lenient, 1)] {
            (0..times).for_each(|_| _ = penalties.note(source, Offence::Grace));
            penalties.share(source);
        }
        penalties.release(&|source| source == released);
        assert_eq!(penalties.table.lock().unshared, [ended, running].into());
        tokio::time::advance(Duration::from_secs(30)).await;
        let shared = Vec::from_iter(penalties.take_unshared(1).iter().map(|ban| (ban.address, ban.length_ms)));
        assert_eq!(shared, [(running, 60_000)]);
        assert_eq!(penalties.take_unshared(1), []);
    }

    #[tokio::test(start_paused = true)]
    async fn they_never_come_to_more_than_the_most() {
        let penalties = penalties(|_| {});
        let bad = address("192.0.2.1");
        for _ in 0..1000 {
            penalties.note(bad, Offence::Crashed);
        }
        tokio::time::advance(Duration::from_secs(599)).await;
        assert!(penalties.is_banned(bad));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(!penalties.is_banned(bad));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_failures_run_off_before_they_add_up() {
        let penalties = penalties(|_| {});
        for _ in 0..100 {
            penalties.note(address("192.0.2.1"), Offence::NoAuth);
            assert!(!penalties.is_banned(address("192.0.2.1")), "a health check every two seconds");
            tokio::time::advance(Duration::from_secs(2)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn exempt_sources_are_never_refused_and_a_prefix_is_one_source() {
        let penalties = penalties(|rules| rules.exempt.push("198.51.100.0/24".parse().expect("a range")));
        for exempt in ["198.51.100.7", "127.0.0.1", "::1"] {
            penalties.note(address(exempt), Offence::Crashed);
            assert!(!penalties.is_banned(address(exempt)), "{exempt}");
        }
        penalties.note(address("2001:db8::1"), Offence::Crashed);
        assert!(penalties.is_banned(address("2001:db8::2")) && !penalties.is_banned(address("2001:db8:0:1::2")));
    }

    #[tokio::test(start_paused = true)]
    async fn a_ban_spares_exempt_neighbours_and_the_other_clients_of_a_nat64_gateway() {
        let penalties = penalties(|rules| rules.exempt.push("2001:db8::7".parse().expect("a range")));
        for bad in ["2001:db8::1", "64:ff9b::192.0.2.1"] {
            penalties.note(address(bad), Offence::Crashed);
        }
        let clients = ["2001:db8::2", "2001:db8::7", "64:ff9b::192.0.2.1", "192.0.2.1", "64:ff9b::192.0.2.2"];
        assert_eq!(clients.map(|client| penalties.is_banned(address(client))), [true, false, true, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_table_is_bounded_and_a_flood_of_sources_is_still_noted() {
        let penalties = penalties(|rules| rules.sources = 100);
        for n in 0..10_000u32 {
            penalties.note(IpAddr::V4(n.to_be_bytes().into()), Offence::Crashed);
            assert!(penalties.table.lock().by_source.len() <= 100);
        }
        assert!(penalties.is_banned(IpAddr::V4(9_999u32.to_be_bytes().into())), "the newest is there");
    }

    #[tokio::test(start_paused = true)]
    async fn an_enforced_penalty_survives_a_flood_of_sources_and_one_that_has_run_off_does_not() {
        let penalties = penalties(|rules| rules.sources = 100);
        let source = |n: u32| IpAddr::V4(n.to_be_bytes().into());
        let (short, long) = (address("192.0.2.1"), address("192.0.2.2"));
        for _ in 0..3 {
            penalties.note(short, Offence::AuthFailed);
        }
        penalties.note(long, Offence::Crashed);
        for n in 0..10_000 {
            penalties.note(source(n), Offence::Grace);
            assert!(penalties.is_banned(short) && penalties.is_banned(long), "after {n} others");
        }
        tokio::time::advance(Duration::from_secs(15)).await;
        penalties.note(source(10_000), Offence::Grace);
        let table = penalties.table.lock();
        assert!(!table.by_source.contains_key(&short), "it goes before any other");
        assert!(table.by_source.contains_key(&long) && table.by_source.contains_key(&source(9_999)));
        assert_eq!(table.by_source.len(), 100);
        assert_eq!(table.by_expiry.iter().map(BTreeSet::len).sum::<usize>(), 100);
    }
}
