//! Recognises addresses that several users log in from, such as a balancer without the PROXY protocol.
//!
//! A ban of such an address would lock all of its users out. So its connections are admitted, and the ban limits the
//! wrong passwords for each name instead.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::time::Duration;

use flotilla_model::{Cidr, Username};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The most rows in each table.
const MAX_ROWS: usize = 65_536;
/// How long a login counts towards a shared address.
const LOGIN_RETENTION: Duration = Duration::from_secs(7 * 24 * 3_600);
/// The wrong passwords that a name may have from shared addresses, and how long they count.
const MAX_GUESSES: u32 = 3;
const GUESS_RETENTION: Duration = Duration::from_secs(600);
/// The least time between two searches for expired rows in a full table.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct SharedAddresses {
    /// The last user of each source, and the last login of any other user there.
    sources: Mutex<Table<IpAddr, (Username, Option<Instant>)>>,
    guesses: Mutex<Table<Guessed, u32>>,
}

/// The user whose password a client guesses. All names without a record count as one, because a directory may take
/// many spellings for one of its users.
pub(crate) type Guessed = Option<Username>;

impl SharedAddresses {
    pub fn note_login(&self, address: IpAddr, username: &Username) {
        let (source, mut sources) = (Cidr::source_of(address), self.sources.lock());
        let other = match sources.get(&source) {
            Some(((last, other), _)) if last == username => *other,
            Some((_, expires)) => Some(expires),
            None => None,
        };
        sources.set(source, (username.clone(), other), LOGIN_RETENTION);
    }

    pub fn is_shared(&self, address: IpAddr) -> bool {
        let sources = self.sources.lock();
        sources.get(&Cidr::source_of(address)).is_some_and(|((_, other), _)| *other > Some(Instant::now()))
    }

    pub fn note_wrong(&self, address: IpAddr, guessed: Guessed) {
        if self.is_shared(address) {
            let mut guesses = self.guesses.lock();
            let count = guesses.get(&guessed).map_or(0, |(count, _)| *count);
            guesses.set(guessed, count.saturating_add(1), GUESS_RETENTION);
        }
    }

    /// Returns whether a password may be checked. It may not if a wrong one could not be counted.
    pub fn may_guess(&self, guessed: &Guessed) -> bool {
        let mut guesses = self.guesses.lock();
        let count = guesses.get(guessed).map(|(count, _)| *count);
        count.map_or_else(|| guesses.has_room(), |count| count < MAX_GUESSES)
    }
}

/// A bounded map whose rows expire.
struct Table<K, V> {
    rows: HashMap<K, (V, Instant)>,
    swept: Option<Instant>,
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        Table { rows: HashMap::new(), swept: None }
    }
}

impl<K: Hash + Eq, V> Table<K, V> {
    /// Returns a value and the time at which it expires.
    fn get(&self, key: &K) -> Option<(&V, Instant)> {
        self.rows.get(key).map(|(value, expires)| (value, *expires)).filter(|(_, expires)| Instant::now() < *expires)
    }

    /// A full table takes no new key.
    fn set(&mut self, key: K, value: V, retention: Duration) {
        if self.rows.contains_key(&key) || self.has_room() {
            self.rows.insert(key, (value, Instant::now() + retention));
        }
    }

    fn has_room(&mut self) -> bool {
        let now = Instant::now();
        if self.rows.len() >= MAX_ROWS && self.swept.is_none_or(|swept| now >= swept + SWEEP_INTERVAL) {
            self.rows.retain(|_, (_, expires)| now < *expires);
            self.swept = Some(now);
        }
        self.rows.len() < MAX_ROWS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BALANCER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 10));

    fn after_logins(names: &[&str]) -> SharedAddresses {
        let shared = SharedAddresses::default();
        names.iter().for_each(|name| shared.note_login(BALANCER, &Username::parse(name).expect("a name")));
        shared
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_is_shared_while_two_users_log_in_from_it() {
        assert!(!after_logins(&["ann", "ann"]).is_shared(BALANCER));
        let shared = after_logins(&["ann", "bob", "bob"]);
        assert!(shared.is_shared(BALANCER));
        tokio::time::advance(LOGIN_RETENTION / 2).await;
        shared.note_login(BALANCER, &Username::parse("bob").expect("a name"));
        tokio::time::advance(LOGIN_RETENTION / 2).await;
        assert!(!shared.is_shared(BALANCER));
    }

    #[tokio::test(start_paused = true)]
    async fn a_user_gets_a_few_wrong_passwords_and_then_waits() {
        let (shared, ann) = (after_logins(&["ann", "bob"]), Username::parse("ann").ok());
        for _ in 0..MAX_GUESSES {
            assert!(shared.may_guess(&ann));
            shared.note_wrong(BALANCER, ann.clone());
        }
        assert_eq!([shared.may_guess(&ann), shared.may_guess(&None)], [false, true]);
        tokio::time::advance(GUESS_RETENTION).await;
        assert!(shared.may_guess(&ann));
    }
}
