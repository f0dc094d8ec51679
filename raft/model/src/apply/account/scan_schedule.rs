//! Queries for scheduling scans: their need, their obstacles and their order (protocol rules 7.2 and 7.3).

use crate::reply::AccountRefusal;
use crate::{Account, Epoch, Holder, NodeId, State};

impl State {
    /// Returns whether the account may store more than it counts. If so, a limited account issues no grants (protocol
    /// rule 4.4).
    pub fn account_is_uncertain(&self, row: &Account) -> bool {
        let lost = row
            .holders
            .iter()
            .any(|((node, epoch), holder)| holder.unlimited && !holder.settled && !self.epoch_alive(*node, *epoch));
        row.uncertain || lost
    }

    /// Returns whether the account needs a scan, because it is marked or uncertain, or has a dead holder.
    pub fn wants_scan(&self, row: &Account) -> bool {
        let dead = || row.holders.keys().any(|(node, epoch)| !self.epoch_alive(*node, *epoch));
        row.marked || row.uncertain || dead()
    }

    /// Returns the obstacle to an idle scan, if there is one (protocol rule 7.2).
    ///
    /// A dead epoch whose process may still write blocks a live scan too. A live session or grant does not.
    pub fn scan_obstacle(&self, row: &Account, force: bool) -> Option<AccountRefusal> {
        let mut dead = self.dead_holders(row);
        if let Some((node, epoch, _)) = dead.find(|(node, _, holder)| !force && !self.process_is_over(*node, holder)) {
            return Some(AccountRefusal::MayStillWrite { node, epoch });
        }
        let in_use = row.holders.keys().any(|(node, epoch)| self.epoch_alive(*node, *epoch));
        in_use.then_some(AccountRefusal::InUse)
    }

    /// Returns whether a scan should start before the account is idle. It should if it was requested, if an upload
    /// waits for quota that it may free, or if grants are blocked until it commits.
    pub fn scan_is_urgent(&self, row: &Account) -> bool {
        row.asked || self.scan_rank(row).0 == 0
    }

    /// Returns whether a dead holder's process can no longer write. That is so once it has settled, or its node has
    /// registered a later process or was removed.
    pub(crate) fn process_is_over(&self, node: NodeId, holder: &Holder) -> bool {
        holder.settled || self.node(node).is_none_or(|node| node.start > holder.start)
    }

    /// Returns the account's holders whose epochs have ended. Each remains until it is settled and fenced, or until a
    /// scan.
    pub fn dead_holders<'a>(&'a self, row: &'a Account) -> impl Iterator<Item = (NodeId, Epoch, &'a Holder)> {
        let dead = row.holders.iter().filter(|((node, epoch), _)| !self.epoch_alive(*node, *epoch));
        dead.map(|((node, epoch), holder)| (*node, *epoch, holder))
    }

    /// Returns the account's scan priority. The smallest value goes first:
    ///
    /// 1. Limited accounts that have a waiter, or that issue no grants before the scan.
    /// 2. Other limited accounts, by the thousandths of their largest limit that are still free.
    /// 3. Accounts without a limit.
    pub fn scan_rank(&self, row: &Account) -> (u8, i64) {
        if row.is_limited() && (row.has_waiting() || self.account_is_uncertain(row)) {
            return (0, 0);
        }
        let limits = self.users_of_account(row.id).map(|user| user.limits()).filter(|limits| !limits.is_none());
        let taken = row.taken().at_least_zero();
        let left =
            limits.map(|limits| thousandths(limits.bytes, taken.bytes).min(thousandths(limits.files, taken.files)));
        left.max().map_or((2, 0), |left| (1, left))
    }
}

fn thousandths(limit: i64, taken: i64) -> i64 {
    let left = i128::from(limit.saturating_sub(taken).max(0));
    i64::try_from(left * 1000 / i128::from(limit.max(1))).unwrap_or(i64::MAX)
}
