//! Decides whether an address may try to log in. The listeners and the access check both ask here.

use std::net::IpAddr;
use std::sync::Arc;

use flotilla_model::{BanMode, Cidr, State};

use super::LoginMonitor;

/// A node's own penalties for failed logins.
pub trait PenaltyTable: Send + Sync {
    fn is_banned(&self, address: IpAddr) -> bool;
    /// Returns whether the configuration exempts the address from bans.
    fn is_exempt(&self, address: IpAddr) -> bool;
}

/// What the lists and the bans say about an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressVerdict {
    Free,
    Safe(Cidr),
    Blocked(Cidr),
    Banned,
    /// The address is banned, but several users log in from it. Right credentials still get in.
    SharedBan,
}

impl LoginMonitor {
    /// Sets the penalties that [`Self::check_address`] consults.
    pub fn set_penalties(&self, penalties: Arc<dyn PenaltyTable>) {
        *self.penalties.lock() = Some(penalties);
    }

    /// Checks a client of `SSH` or `FTP`. The bans of other nodes count only with `shares_bans`.
    pub fn check_address(&self, state: &State, address: IpAddr, protocol: &str, shares_bans: bool) -> AddressVerdict {
        if let Some(entry) = state.list_entry_for(address, protocol) {
            return match entry.spec.mode {
                BanMode::Block => AddressVerdict::Blocked(entry.range),
                BanMode::Safe => AddressVerdict::Safe(entry.range),
            };
        }
        let penalties = self.penalties.lock().clone();
        let (is_banned_here, is_exempt) =
            penalties.map_or((false, false), |table| (table.is_banned(address), table.is_exempt(address)));
        match is_banned_here || shares_bans && !is_exempt && state.is_banned(address) {
            false => AddressVerdict::Free,
            true if self.shared.is_shared(address) => AddressVerdict::SharedBan,
            true => AddressVerdict::Banned,
        }
    }
}
