//! Lends an upload the quota of the file that it replaces (protocol section 10).

use super::decide::{decide, fits};
use super::sheet::Sheet;
use crate::command::LoanStep;
use crate::reply::{AccountDone, AccountRefusal};
use crate::{Amount, CreditedInode, Loan, LoanStage, Session};

/// The maximum number of loans in one account.
const MAX_LOANS: usize = 256;

type Outcome = Result<AccountDone, AccountRefusal>;

pub(super) fn apply(sheet: &mut Sheet<'_>, session: &Session, file: CreditedInode, step: LoanStep) -> Outcome {
    let own = sheet.uploads.loans.iter().position(|loan| (loan.file, loan.borrower) == (file, session.id));
    match step {
        LoanStep::Claim => claim(sheet, session, file),
        LoanStep::Borrow { size, holds } => lend(sheet, session, own.ok_or(AccountRefusal::NotLent)?, size, holds),
        LoanStep::End => {
            own.into_iter().for_each(|at| _ = sheet.uploads.loans.remove(at));
            Ok(AccountDone::Nothing)
        }
    }
}

fn claim(sheet: &mut Sheet<'_>, session: &Session, file: CreditedInode) -> Outcome {
    let is_rival = |loan: &Loan| loan.file.may_be(file) && sheet.alive(loan.borrower.node, loan.borrower.epoch);
    if sheet.uploads.loans.len() >= MAX_LOANS || sheet.uploads.loans.iter().any(is_rival) {
        return Err(AccountRefusal::UploadTaken);
    }
    sheet.uploads.loans.push(Loan { file, borrower: session.id, claimed: sheet.index, stage: LoanStage::Claimed });
    sheet.row.recall = sheet.index;
    Ok(AccountDone::Nothing)
}

/// Lends the file's quota and grants it in the same step. Otherwise other uploads could get that quota while the old
/// file still exists.
fn lend(sheet: &mut Sheet<'_>, session: &Session, at: usize, size: Amount, holds: Amount) -> Outcome {
    if size.is_negative() || holds.is_negative() {
        return Err(AccountRefusal::Negative);
    }
    let limits = sheet.limits_of(&session.username, session.incarnation).ok_or(AccountRefusal::UserGone)?;
    let amount = (size - holds).at_least_zero();
    if !stays_in_place(sheet, &sheet.uploads.loans[at]) || !fits(amount, sheet.room(limits) + size) {
        return Err(AccountRefusal::NotLent);
    }
    sheet.uploads.loans[at].stage = LoanStage::Lent(size);
    sheet.give(session.id.node, session.id.epoch, limits, amount);
    decide(sheet);
    Ok(AccountDone::Granted { index: sheet.index, limits, amount })
}

/// Returns whether the file is still counted as measured, and neither a live node nor a frozen thread can rename it.
fn stays_in_place(sheet: &Sheet<'_>, loan: &Loan) -> bool {
    let (state, row) = (sheet.state(), &sheet.row);
    let is_counted = loan.stage == LoanStage::Claimed && row.scan_committed < loan.claimed && sheet.takes_grants();
    let none_is_frozen = state.dead_holders(row).all(|(node, _, holder)| state.process_is_over(node, holder));
    is_counted && none_is_frozen && state.all_answered(row, loan.claimed)
}

/// Ends the loans of a credited file. Otherwise its quota would be freed twice.
pub(super) fn repay(sheet: &mut Sheet<'_>, file: CreditedInode) {
    sheet
        .uploads
        .loans
        .iter_mut()
        .filter(|loan| loan.file.may_be(file))
        .for_each(|loan| loan.stage = LoanStage::Repaid);
}
