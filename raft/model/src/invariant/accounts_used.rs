//! Checks that every quota account belongs to a user or a folder, or is still held by a node.

use super::{Violation, holds};
use crate::State;

pub fn accounts_used(state: &State) -> Result<(), Violation> {
    let idle = state.accounts().find(|row| row.holders.is_empty() && !state.is_account_used(row));
    holds("accounts_used", idle.is_none(), || format!("nobody has account {:?}", idle.map(|row| row.id)))
}
