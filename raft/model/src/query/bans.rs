//! Looks addresses up in the block and safe lists, and among the automatic bans.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use crate::{Ban, BanKey, BanMode, Cidr, State};

const FIRST_AUTOMATIC: BanKey = BanKey::Automatic(IpAddr::V4(Ipv4Addr::UNSPECIFIED));

impl State {
    /// Returns the list entry for exactly this range.
    pub fn list_entry(&self, range: Cidr) -> Option<&Arc<Ban>> {
        self.bans.get(&BanKey::Listed(range.network()))
    }

    /// Returns the entries of both lists, in address order.
    pub fn list_entries(&self, after: Option<Cidr>) -> impl DoubleEndedIterator<Item = &Arc<Ban>> {
        self.bans.range((after.map_or(Unbounded, |range| Excluded(BanKey::Listed(range))), Excluded(FIRST_AUTOMATIC)))
    }

    pub fn list_entry_count(&self) -> usize {
        self.bans.len() - self.indices.bans_by_end.len()
    }

    /// Returns the narrowest list entry that applies to a client of `SSH` or `FTP`. It looks up each prefix length.
    pub fn list_entry_for(&self, address: IpAddr, protocol: &str) -> Option<&Arc<Ban>> {
        Cidr::all_around(address).filter_map(|range| self.list_entry(range)).find(|entry| entry.spec.covers(protocol))
    }

    /// Returns the range of the block list that refuses a client of `SSH` or `FTP`.
    pub fn blocking_range(&self, address: IpAddr, protocol: &str) -> Option<Cidr> {
        self.list_entry_for(address, protocol)
            .filter(|entry| entry.spec.mode == BanMode::Block)
            .map(|entry| entry.range)
    }

    /// Returns whether a client has an automatic ban that has not ended.
    pub fn is_banned(&self, address: IpAddr) -> bool {
        self.bans.get(&BanKey::Automatic(Cidr::source_of(address))).is_some_and(|ban| self.is_running(ban))
    }

    /// Returns the automatic bans that have not ended.
    pub fn automatic_bans(&self) -> impl Iterator<Item = &Arc<Ban>> {
        self.bans.range(FIRST_AUTOMATIC..).filter(|ban| self.is_running(ban))
    }

    fn is_running(&self, ban: &Ban) -> bool {
        ban.automatic.is_some_and(|automatic| self.time() < automatic.until)
    }
}
