//! Lends an upload the quota of the file that it replaces (protocol section 10).

use super::decide::{decide, fits};
use super::update::AccountUpdate;
use crate::command::LoanStep;
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{Amount, CreditedInode, Loan, LoanStage, Session};

/// The maximum number of uploads per account that may borrow the quota of the file that they replace.
const MAX_LOANS: usize = 256;

type Outcome = Result<AccountOutput, AccountRefusal>;

pub(super) fn apply(update: &mut AccountUpdate<'_>, session: &Session, file: CreditedInode, step: LoanStep) -> Outcome {
    let own = update.uploads.loans.iter().position(|loan| (loan.file, loan.borrower) == (file, session.id));
    match step {
        LoanStep::Claim => claim(update, session, file),
        LoanStep::Borrow { size, holds } => lend(update, session, own.ok_or(AccountRefusal::NotLent)?, size, holds),
        LoanStep::End => {
            own.into_iter().for_each(|at| _ = update.uploads.loans.remove(at));
            Ok(AccountOutput::Nothing)
        }
    }
}

fn claim(update: &mut AccountUpdate<'_>, session: &Session, file: CreditedInode) -> Outcome {
    let is_rival = |loan: &Loan| loan.file.may_be(file) && update.alive(loan.borrower.node, loan.borrower.epoch);
    if update.uploads.loans.len() >= MAX_LOANS || update.uploads.loans.iter().any(is_rival) {
        return Err(AccountRefusal::UploadTaken);
    }
    update.uploads.loans.push(Loan { file, borrower: session.id, claimed: update.index, stage: LoanStage::Claimed });
    update.row.recall = update.index;
    Ok(AccountOutput::Nothing)
}

/// Lets an upload use the quota of the file that it replaces, and reserves that quota for it in the same step. With two
/// steps, another upload could take the quota while the old file still exists.
fn lend(update: &mut AccountUpdate<'_>, session: &Session, at: usize, size: Amount, holds: Amount) -> Outcome {
    if size.is_negative() || holds.is_negative() {
        return Err(AccountRefusal::Negative);
    }
    let limits = update.limits_of(&session.username, session.incarnation).ok_or(AccountRefusal::UserGone)?;
    let amount = (size - holds).at_least_zero();
    if !stays_in_place(update, &update.uploads.loans[at]) || !fits(amount, update.room(limits) + size) {
        return Err(AccountRefusal::NotLent);
    }
    update.uploads.loans[at].stage = LoanStage::Lent(size);
    update.give(session.id.node, session.id.epoch, limits, amount);
    decide(update);
    Ok(AccountOutput::Granted { index: update.index, limits, amount })
}

/// Returns whether the file that an upload replaces can safely lend its quota. The file must still be included in the
/// usage, and no node may be able to rename it, not even a paused one that lost its lease.
fn stays_in_place(update: &AccountUpdate<'_>, loan: &Loan) -> bool {
    let (state, row) = (update.state(), &update.row);
    let is_counted = loan.stage == LoanStage::Claimed && row.scan_committed < loan.claimed && update.takes_grants();
    let none_is_frozen = state.dead_holders(row).all(|(node, _, holder)| state.process_is_over(node, holder));
    is_counted && none_is_frozen && state.all_answered(row, loan.claimed)
}

/// Stops lending a file's quota to uploads, once the file is removed. The removal frees that quota, so it would
/// otherwise be available twice.
pub(super) fn repay(update: &mut AccountUpdate<'_>, file: CreditedInode) {
    update
        .uploads
        .loans
        .iter_mut()
        .filter(|loan| loan.file.may_be(file))
        .for_each(|loan| loan.stage = LoanStage::Repaid);
}
