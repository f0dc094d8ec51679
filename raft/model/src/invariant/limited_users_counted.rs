//! An account's count of limited users is correct. Nodes use it to decide whether they need grants.

use super::{Violation, holds};
use crate::State;

pub fn limited_users_counted(state: &State) -> Result<(), Violation> {
    for row in state.accounts() {
        let limited = state.users_of_account(row.id).filter(|user| !user.limits().is_none()).count();
        holds("limited_users_counted", limited == row.limited_users as usize, || {
            format!("account {}: counts {} limited users, there are {limited}", row.id, row.limited_users)
        })?;
    }
    Ok(())
}
