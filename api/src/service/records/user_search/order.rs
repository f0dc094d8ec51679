//! The orders of a list of users, and the selection of its first rows.

use std::collections::BinaryHeap;
use std::fmt;
use std::str::FromStr;

use flotilla_model::{State, User, Username};
use flotilla_proto::admin::v1;

use super::summary::{expiry_time, quota_percent};

/// The value that users are sorted by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SortKey {
    #[default]
    Name,
    /// The taken share of the quota. Users without a quota come last in both directions.
    Quota,
    /// The expiration date. "Never" is the latest.
    Expiry,
    /// The last login. "Never" is the earliest.
    LastLogin,
}

impl SortKey {
    fn word(self) -> &'static str {
        match self {
            SortKey::Name => "name",
            SortKey::Quota => "quota",
            SortKey::Expiry => "expires",
            SortKey::LastLogin => "login",
        }
    }
}

/// An order, written as `quota`, or as `-quota` if it descends. Users with equal values ascend by name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UserOrder {
    pub key: SortKey,
    pub descending: bool,
}

impl UserOrder {
    /// Returns a number that ascends in this order, for a client that sorts. In name order it is the same for all.
    pub fn rank_of_message(self, found: &v1::FoundUser) -> u64 {
        let (expiry, login) = found
            .user
            .as_ref()
            .map_or((0, 0), |user| (user.effective.as_deref().unwrap_or(user).expiration_date, user.last_login));
        self.rank_by(|| found.quota_percent, expiry, || login)
    }

    pub(super) fn rank(self, state: &State, user: &User) -> u64 {
        self.rank_by(|| quota_percent(state, user), user.expiration_date, || state.last_login(&user.username))
    }

    fn rank_by(self, quota: impl Fn() -> Option<f64>, expiration_date: u64, login: impl Fn() -> u64) -> u64 {
        let value = match self.key {
            SortKey::Name => None,
            // The bits of a float without a sign sort as the float does. Adding 1 sets 0 % apart from no quota.
            SortKey::Quota => quota().map(|percent| percent.to_bits().saturating_add(1)),
            SortKey::Expiry => Some(expiry_time(expiration_date)),
            SortKey::LastLogin => Some(login()),
        };
        value.map_or(u64::MAX, |value| if self.descending { !value } else { value })
    }
}

impl FromStr for UserOrder {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let word = text.strip_prefix('-').unwrap_or(text);
        let keys = [SortKey::Name, SortKey::Quota, SortKey::Expiry, SortKey::LastLogin];
        let key = keys.into_iter().find(|key| key.word() == word);
        let key = key.ok_or("choose name, quota, expires or login, with a leading - for descending order")?;
        Ok(UserOrder { key, descending: word != text })
    }
}

impl fmt::Display for UserOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.descending { "-" } else { "" }, self.key.word())
    }
}

/// The users with the lowest ranks among those offered.
pub(super) struct Lowest<'a> {
    rows: BinaryHeap<(u64, &'a Username)>,
    limit: usize,
    pub offered: usize,
}

impl<'a> Lowest<'a> {
    pub fn new(limit: usize) -> Self {
        Lowest { rows: BinaryHeap::new(), limit, offered: 0 }
    }

    /// Offers a user. Names must be offered in ascending order, because the earlier of two equal ranks wins.
    pub fn offer(&mut self, rank: u64, name: &'a Username) {
        self.offered += 1;
        if self.rows.len() < self.limit {
            self.rows.push((rank, name));
        } else if let Some(mut highest) = self.rows.peek_mut().filter(|highest| rank < highest.0) {
            *highest = (rank, name);
        }
    }

    pub fn into_sorted(self) -> Vec<(u64, &'a Username)> {
        self.rows.into_sorted_vec()
    }
}
