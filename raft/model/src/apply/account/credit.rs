//! Credits captured files, each inode once (protocol rules 6.1 and 6.2).

use std::sync::Arc;

use super::sheet::Sheet;
use super::{loan, scan_live};
use crate::Credited;
use crate::command::CreditItem;

/// The maximum number of credited inodes that an account retains. Further credits are dropped and mark the account, so
/// usage is over-counted but never under-counted.
const MAX_NAMES: usize = 4096;

pub(super) fn credit_all(sheet: &mut Sheet<'_>, credits: &[CreditItem]) {
    for item in credits {
        loan::repay(sheet, item.inode);
        credit(sheet, item);
    }
}

fn credit(sheet: &mut Sheet<'_>, item: &CreditItem) {
    // A scan that committed after the measurement may or may not have counted the file. If it did, dropping the credit
    // over-counts until the next scan.
    if item.measured < sheet.row.scan_committed {
        sheet.mark("a credit was measured before a scan");
        return;
    }
    match sheet.row.was_credited(item.inode) {
        Credited::No => {}
        Credited::Yes => return,
        Credited::Perhaps => return sheet.mark("a reused inode could not be told from a credited one"),
    }
    if sheet.row.credited.len() >= MAX_NAMES {
        sheet.mark("too many credited files to keep apart");
        return;
    }
    let index = sheet.index;
    Arc::make_mut(&mut sheet.row.credited).insert(item.inode, index);
    sheet.row.used -= item.amount;
    scan_live::note_credited(sheet, item.amount);
    #[cfg(feature = "planted-bugs")]
    if crate::planted::is("quota-refund") {
        sheet.row.used -= item.amount;
    }
}

/// Removes the credited inodes that every live or unsettled holder has settled past.
pub(super) fn forget_settled(sheet: &mut Sheet<'_>) {
    let through =
        sheet.row.holders.values().filter(|holder| !holder.settled).map(|holder| holder.settled_through).min();
    let through = through.unwrap_or(sheet.index);
    if sheet.row.credited.values().any(|index| *index <= through) {
        Arc::make_mut(&mut sheet.row.credited).retain(|_, index| *index > through);
    }
}
