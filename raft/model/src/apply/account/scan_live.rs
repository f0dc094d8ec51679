//! Recounts the files of a quota account while sessions are using it (protocol rule 7.3).
//!
//! 1. Every node that uses the account confirms the scan and reports its usage. The last confirmation is the barrier.
//! 2. The scanning node walks the files.
//! 3. Every node that uses the account reports its usage again.
//!
//! The walk's total plus the usage reported after the barrier is at least the real usage. A file that the walk missed
//! was either stored after the barrier or renamed during the walk, and nodes report such renames.

use super::decide::decide;
use super::settle::{check, settle};
use super::update::AccountUpdate;
use super::{Scope, Sender, edit};
use crate::command::{MAX_REASON, ScanGiveUp, ScanSettlement, ScanWalked};
use crate::event::EventKind;
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{Account, Amount, Epoch, LiveScan, LogIndex, NodeId, Refusal, Reply, WalkTotals};

/// How often a scan is tried while concurrent renames or truncations make its count unreliable. After that, the larger
/// of the old and new counts is accepted.
const MAX_TRIES: u8 = 3;

/// Applies a node's confirmation that a scan has begun. From now on the node reports file changes that the scan's
/// directory walk may miss.
pub(super) fn confirm(scope: &mut Scope<'_>, sender: Sender, command: &ScanSettlement) -> Reply {
    apply_scan_settlement(scope, sender, command, |live| live.barrier.is_none())
}

/// Applies a node's final report for a running scan, with all usage that it has added since it confirmed the scan.
pub(super) fn report(scope: &mut Scope<'_>, sender: Sender, command: &ScanSettlement) -> Reply {
    apply_scan_settlement(scope, sender, command, |live| live.walked.is_some())
}

fn apply_scan_settlement(
    scope: &mut Scope<'_>,
    sender: Sender,
    command: &ScanSettlement,
    fits: impl Fn(&LiveScan) -> bool,
) -> Reply {
    check(&command.settlement).map_err(Refusal::Account)?;
    edit(scope, command.settlement.account, |update| {
        let key = (sender.node, sender.epoch);
        let knows = update.row.holders.get(&key).is_some_and(|holder| holder.since == command.settlement.since);
        settle(update, sender, &command.settlement);
        if let Some(live) = scan_begun_at(&mut update.row, command.begun).filter(|live| knows && fits(live)) {
            live.awaited.remove(&key);
        }
        decide(update);
        Ok(AccountOutput::Settled)
    })
}

pub(super) fn walked(scope: &mut Scope<'_>, command: &ScanWalked) -> Reply {
    let WalkTotals { found, staged } = command.walked;
    if found.is_negative() || staged.is_negative() {
        return Err(Refusal::Account(AccountRefusal::Negative));
    }
    edit(scope, command.account, |update| {
        let living = update.row.holders.keys().filter(|(node, epoch)| update.alive(*node, *epoch)).copied().collect();
        let dead: Vec<(NodeId, Epoch)> =
            update.state().dead_holders(&update.row).map(|(node, epoch, _)| (node, epoch)).collect();
        let live = scan_begun_at(&mut update.row, command.begun).filter(|live| live.walked.is_none());
        let live = live.ok_or(AccountRefusal::ScanOvertaken)?;
        if live.barrier.is_none() {
            return Err(AccountRefusal::ScanUnconfirmed);
        }
        // An epoch that ended during the scan may have renamed a file, and can no longer report it.
        if let Some((node, _)) = dead.iter().find(|key| !live.ended.contains(key)) {
            return Err(AccountRefusal::EndedDuringScan { node: *node });
        }
        live.walked = Some(command.walked);
        live.awaited = living;
        Ok(AccountOutput::Settled)
    })
}

pub(super) fn give_up(scope: &mut Scope<'_>, command: &ScanGiveUp) -> Reply {
    if command.reason.len() > MAX_REASON {
        return Err(Refusal::Account(AccountRefusal::TooLarge));
    }
    edit(scope, command.account, |update| {
        // A disturbed scan has already ended, so there may be none.
        if update.row.scan.as_ref().is_some_and(|scan| scan.begun != command.begun) {
            return Err(AccountRefusal::ScanOvertaken);
        }
        if update.row.scan_committed > command.begun {
            return Ok(AccountOutput::Nothing);
        }
        update.row.scan = None;
        update.row.scan_tries = 0;
        (update.row.asked, update.row.forced) = (false, false);
        update.row.scan_given_up = Some(command.reason.clone());
        let (account, reason) = (command.account, command.reason.clone());
        update.events.push(EventKind::ScanGivenUp { account, reason });
        update.mark("its scan was given up");
        Ok(AccountOutput::Nothing)
    })
}

fn scan_begun_at(row: &mut Account, begun: LogIndex) -> Option<&mut LiveScan> {
    row.scan.as_mut().filter(|scan| scan.begun == begun).and_then(|scan| scan.live.as_mut())
}

fn current(row: &mut Account) -> Option<&mut LiveScan> {
    row.scan.as_mut().and_then(|scan| scan.live.as_mut())
}

/// Records a node's usage report in the running scan.
///
/// `used` is added to the result only once all nodes have confirmed the scan, because the directory walk sees all
/// earlier writes. `disturbed` counts from the start of the scan, because another node may have confirmed with a file
/// size that it read just before a truncation.
pub(super) fn note_settled(update: &mut AccountUpdate<'_>, used: Amount, disturbed: bool) {
    let Some(live) = current(&mut update.row) else { return };
    live.disturbed |= disturbed;
    if live.barrier.is_some() {
        live.added += used.at_least_zero();
    }
}

pub(super) fn note_credited(update: &mut AccountUpdate<'_>, amount: Amount) {
    if let Some(live) = current(&mut update.row).filter(|live| live.barrier.is_some()) {
        live.credited += amount;
    }
}

/// Informs the running scan that the accounting of the ended lease `key` is closed. If the lease ended during the scan,
/// its node may have renamed files without reporting it, so the scan is flagged as unreliable.
pub(super) fn note_gone(update: &mut AccountUpdate<'_>, key: (NodeId, Epoch)) {
    if let Some(live) = current(&mut update.row) {
        live.disturbed |= !live.ended.contains(&key);
    }
}

pub(super) fn disturb(update: &mut AccountUpdate<'_>) {
    if let Some(live) = current(&mut update.row) {
        live.disturbed = true;
    }
}

/// Moves a running scan to its next phase once all nodes have responded. After their confirmations the directory walk
/// may begin, and after their final reports the result is stored.
pub(super) fn advance(update: &mut AccountUpdate<'_>) {
    let index = update.index;
    let Account { scan, holders, .. } = &mut update.row;
    let Some(live) = scan.as_mut().and_then(|scan| scan.live.as_mut()) else { return };
    // A holder settles before it closes its last session.
    live.awaited.retain(|key| holders.contains_key(key));
    if !live.awaited.is_empty() {
        return;
    }
    match live.walked {
        Some(walked) => {
            let live = std::mem::take(live);
            update.row.scan = None;
            commit(update, live, walked);
            decide(update);
        }
        None => live.barrier = live.barrier.or(Some(index)),
    }
}

fn commit(update: &mut AccountUpdate<'_>, mut live: LiveScan, walked: WalkTotals) {
    // A lent file that was removed or shortened would count for less than its loan.
    let is_lent = |loan: &crate::Loan| matches!(loan.stage, crate::LoanStage::Lent(_));
    let mut lent = update.uploads.loans.iter().filter(|loan| is_lent(loan));
    live.disturbed |= lent.any(|loan| !live.ended.contains(&(loan.borrower.node, loan.borrower.epoch)));
    if live.disturbed {
        update.row.scan_tries += 1;
        if update.row.scan_tries < MAX_TRIES {
            return update.mark("something was renamed or made shorter during its scan");
        }
    }
    let uncertain = update.is_uncertain();
    // An upper bound of the stored usage: published files, and captured files that are not yet credited.
    let max = walked.found + live.added;
    // The bound may count these twice or needlessly: staged uploads, and usage stored or credited during the scan.
    let doubtful = live.added + live.credited + walked.staged;
    let row = &mut update.row;
    let mut before = row.used;
    for key in &live.ended {
        before += row.holders.remove(key).map(|holder| holder.outstanding()).unwrap_or_default();
    }
    row.used = match (live.disturbed, uncertain) {
        (true, _) => before.max_each(max),
        (false, true) => max,
        (false, false) => before.max_each(max - doubtful).min_each(max),
    };
    row.inspected = true;
    row.marked = false;
    row.uncertain = uncertain && live.disturbed;
    row.excused = update.index;
    row.finish_scan(update.index);
    let used = row.used.at_least_zero();
    let (bytes, files) = (used.bytes as u64, used.files as u64);
    update.events.push(EventKind::AccountScanned { account: update.row.id, bytes, files });
    if live.disturbed {
        update.mark("something was renamed or made shorter during each of its scans: the larger count was taken");
    } else if !doubtful.is_zero() {
        update.mark("it was written to during its scan");
    }
}

impl Account {
    /// Records that a scan's result was stored at log index `index`. Clears the account's scan requests, retry count
    /// and last scan error.
    pub(super) fn finish_scan(&mut self, index: LogIndex) {
        (self.forced, self.asked) = (false, false);
        self.scan_tries = 0;
        self.scan_given_up = None;
        self.scan_committed = index;
    }
}
