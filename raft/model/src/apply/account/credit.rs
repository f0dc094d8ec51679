//! Subtracts removed and replaced files from an account's usage. This is called a credit, and happens at most once for
//! each file (protocol rules 6.1 and 6.2).

use std::sync::Arc;

use super::update::AccountUpdate;
use super::{loan, scan_live};
use crate::CreditStatus;
use crate::command::CreditItem;

/// The maximum number of removed files that an account remembers, to avoid refunding their quota twice. Beyond it,
/// removals free no quota and flag the account for a scan, so usage may be too high but never too low.
const MAX_CREDITED_INODES: usize = 4096;

pub(super) fn credit_all(update: &mut AccountUpdate<'_>, credits: &[CreditItem]) {
    for item in credits {
        loan::repay(update, item.inode);
        credit(update, item);
    }
}

fn credit(update: &mut AccountUpdate<'_>, item: &CreditItem) {
    // A scan that committed after the measurement may or may not have counted the file. If it did, dropping the credit
    // over-counts until the next scan.
    if item.measured < update.row.scan_committed {
        update.mark("a credit was measured before a scan");
        return;
    }
    match update.row.was_credited(item.inode) {
        CreditStatus::No => {}
        CreditStatus::Yes => return,
        CreditStatus::Perhaps => return update.mark("a reused inode could not be told from a credited one"),
    }
    if update.row.credited.len() >= MAX_CREDITED_INODES {
        update.mark("too many credited files to keep apart");
        return;
    }
    let index = update.index;
    Arc::make_mut(&mut update.row.credited).insert(item.inode, index);
    update.row.used -= item.amount;
    scan_live::note_credited(update, item.amount);
    #[cfg(feature = "planted-bugs")]
    if crate::planted::is("quota-refund") {
        update.row.used -= item.amount;
    }
}

/// Forgets the removed files that no node can report a second time, because every node has since reported all of its
/// removals up to that point in the log.
pub(super) fn forget_settled(update: &mut AccountUpdate<'_>) {
    let through =
        update.row.holders.values().filter(|holder| !holder.settled).map(|holder| holder.settled_through).min();
    let through = through.unwrap_or(update.index);
    if update.row.credited.values().any(|index| *index <= through) {
        Arc::make_mut(&mut update.row.credited).retain(|_, index| *index > through);
    }
}
