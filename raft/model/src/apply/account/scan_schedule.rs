//! Determines which quota accounts need their files recounted (a scan), whether a scan can start, and which goes first
//! (protocol rules 7.2 and 7.3).

use crate::reply::AccountRefusal;
use crate::{Account, Epoch, Holder, NodeId, State};

impl State {
    /// Returns whether the account's real usage may exceed its recorded usage. If so, and the account has a limit, no
    /// quota can be reserved in it (protocol rule 4.4).
    pub fn account_is_uncertain(&self, row: &Account) -> bool {
        let lost = row
            .holders
            .iter()
            .any(|((node, epoch), holder)| holder.unlimited && !holder.settled && !self.epoch_alive(*node, *epoch));
        row.uncertain || lost
    }

    /// Returns whether the account's files need recounting, because its recorded usage may be wrong or a node lost its
    /// lease while using it.
    pub fn wants_scan(&self, row: &Account) -> bool {
        let dead = || row.holders.keys().any(|(node, epoch)| !self.epoch_alive(*node, *epoch));
        row.marked || row.uncertain || dead()
    }

    /// Returns the reason why the account cannot be scanned as an idle account, if there is one (protocol rule 7.2).
    ///
    /// `InUse` still allows the kind of scan that runs concurrently with sessions. `MayStillWrite` allows no scan,
    /// because a node that lost its lease may still be writing.
    pub fn scan_obstacle(&self, row: &Account, force: bool) -> Option<AccountRefusal> {
        let mut dead = self.dead_holders(row);
        if let Some((node, epoch, _)) = dead.find(|(node, _, holder)| !force && !self.process_is_over(*node, holder)) {
            return Some(AccountRefusal::MayStillWrite { node, epoch });
        }
        let in_use = row.holders.keys().any(|(node, epoch)| self.epoch_alive(*node, *epoch));
        in_use.then_some(AccountRefusal::InUse)
    }

    /// Returns whether a scan should start without waiting for the account to become idle. That is the case if the scan
    /// was requested, an upload is waiting for quota, or no quota can be reserved until the scan ends.
    pub fn scan_is_urgent(&self, row: &Account) -> bool {
        row.asked || self.scan_rank(row).0 == 0
    }

    /// Returns whether a process that lost its lease has certainly stopped writing. That is the case once it has sent
    /// its final usage report, or its node has restarted or was removed.
    pub(crate) fn process_is_over(&self, node: NodeId, holder: &Holder) -> bool {
        holder.settled || self.node(node).is_none_or(|node| node.start > holder.start)
    }

    /// Returns the account's records of node leases that have ended. Each remains until a scan, or until its final
    /// usage is reported and its staging folder removed.
    pub fn dead_holders<'a>(&'a self, row: &'a Account) -> impl Iterator<Item = (NodeId, Epoch, &'a Holder)> {
        let dead = row.holders.iter().filter(|((node, epoch), _)| !self.epoch_alive(*node, *epoch));
        dead.map(|((node, epoch), holder)| (*node, *epoch, holder))
    }

    /// Returns the account's scan priority. The smallest value goes first:
    ///
    /// 1. Accounts with a limit in which an upload waits for quota, or no quota can be reserved until a scan.
    /// 2. Other accounts with a limit, fullest first. The second value is the free share of the largest limit, in
    ///    thousandths.
    /// 3. Accounts without a limit.
    pub fn scan_rank(&self, row: &Account) -> (u8, i64) {
        if row.is_limited() && (row.has_waiting() || self.account_is_uncertain(row)) {
            return (0, 0);
        }
        let limits = self.limits_of_account(row).filter(|limits| !limits.is_none());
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
