//! Revokes from lists entry by entry. Each `revoke_` function returns whether `own` had a revoked right.

use crate::{AccessTime, Cidr, LoginMethods};

/// An entry that allows a range of addresses or times.
pub(in crate::apply) trait Range: Clone + PartialEq {
    fn intersection(&self, other: &Self) -> Option<Self>;

    fn is_within(&self, ranges: &[Self]) -> bool {
        ranges.contains(self) || ranges.iter().any(|range| self.intersection(range).as_ref() == Some(self))
    }
}

/// The text is an address range. Of two such ranges that overlap, one contains the other.
impl Range for String {
    fn intersection(&self, other: &String) -> Option<String> {
        let first: Cidr = self.parse().ok()?;
        let second: Cidr = other.parse().ok()?;
        if first.prefix() >= second.prefix() {
            second.contains(first.address()).then(|| self.clone())
        } else {
            first.contains(second.address()).then(|| other.clone())
        }
    }
}

impl Range for AccessTime {
    fn intersection(&self, other: &AccessTime) -> Option<AccessTime> {
        let from_minute = self.from_minute.max(other.from_minute);
        let to_minute = self.to_minute.min(other.to_minute);
        let overlaps = self.day_of_week == other.day_of_week && from_minute <= to_minute;
        overlaps.then_some(AccessTime { day_of_week: self.day_of_week, from_minute, to_minute })
    }
}

/// Revokes from a list in which each entry grants something.
pub(in crate::apply) fn revoke_granted<T: PartialEq>(own: &mut Vec<T>, last: &[T], now: &[T]) -> bool {
    let count = own.len();
    own.retain(|entry| now.contains(entry) || !last.contains(entry));
    own.len() != count
}

/// Revokes by a list in which each entry denies something.
pub(super) fn revoke_denied(own: &mut Vec<String>, last: &[String], now: &[String]) -> bool {
    let count = own.len();
    for entry in now {
        if !last.contains(entry) && !own.contains(entry) {
            own.push(entry.clone());
        }
    }
    own.len() != count
}

/// Like [`revoke_denied`], for login methods. One short list of them stands for all.
pub(super) fn revoke_methods(own: &mut Vec<String>, last: &[String], now: &[String]) -> bool {
    let in_full = |denied: &[String]| {
        if LoginMethods::is_short_for_all(denied) {
            Vec::from(LoginMethods::ALL.map(String::from))
        } else {
            denied.to_vec()
        }
    };
    !LoginMethods::is_short_for_all(own) && revoke_denied(own, &in_full(last), &in_full(now))
}

/// Revokes from a list that allows everything while it is empty.
///
/// Such a list cannot allow nothing. If nothing remains, an unedited list becomes the source's.
/// An edited one stays, and its user is suspended.
pub(super) fn revoke_allowed<T: Range>(own: &mut Vec<T>, last: &[T], now: &[T]) -> bool {
    let lost = Vec::from_iter(last.iter().filter(|range| !range.is_within(now)));
    if now.is_empty() || lost.is_empty() && !last.is_empty() {
        return false;
    }
    if own.is_empty() {
        *own = now.to_vec();
        return true;
    }

    let mut left = Vec::new();
    let mut had_any = false;
    for range in own.iter() {
        let meets_lost = last.is_empty() || lost.iter().any(|other| range.intersection(other).is_some());
        if meets_lost && !range.is_within(now) {
            left.extend(now.iter().filter_map(|other| range.intersection(other)));
            had_any = true;
        } else {
            left.push(range.clone());
        }
    }

    if !left.is_empty() {
        *own = left;
    } else if own.as_slice() == last {
        *own = now.to_vec();
    }
    had_any
}
