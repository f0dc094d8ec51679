//! Checks that `Account::limited_users` equals the number of the account's users and folders that have a quota.
//! Nodes use that count to decide whether they must reserve quota before writing.

use super::{Violation, holds};
use crate::State;

pub fn limited_users_counted(state: &State) -> Result<(), Violation> {
    for row in state.accounts() {
        let of_users = state.users_of_account(row.id).map(|user| user.limits());
        let of_folders = state.folders_in(&row.root).map(|folder| folder.spec.limits());
        let limited = of_users.chain(of_folders).filter(|limits| !limits.is_none()).count();
        holds("limited_users_counted", limited == row.limited_users as usize, || {
            format!("account {}: counts {} limited users, there are {limited}", row.id, row.limited_users)
        })?;
    }
    Ok(())
}
