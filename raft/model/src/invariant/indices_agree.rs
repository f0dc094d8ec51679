//! The indices agree with the tables.

use super::{Violation, holds};
use crate::State;
use crate::index::Indices;
use crate::table::Row;

/// Rebuilds all indices and compares them with the state's.
pub fn indices_agree(state: &State) -> Result<(), Violation> {
    let mut rebuilt = Indices::default();
    state.accounts.rows().for_each(|row| rebuilt.account(None, Some(row)));
    state.users.rows().for_each(|row| rebuilt.user(None, Some(row)));
    state.sessions.rows().for_each(|row| rebuilt.session(None, Some(row)));
    state.tokens.rows().for_each(|row| rebuilt.token(None, Some(row)));
    state.admins.rows().for_each(|row| Row::index(&mut rebuilt, None, Some(row)));
    state.groups.rows().for_each(|row| Row::index(&mut rebuilt, None, Some(row)));
    state.origins.rows().for_each(|row| rebuilt.origin(None, Some(row)));
    state.folders.rows().for_each(|row| rebuilt.folder(None, Some(row)));
    state.bans.rows().for_each(|row| Row::index(&mut rebuilt, None, Some(row)));
    state.pending_files.rows().for_each(|row| Row::index(&mut rebuilt, None, Some(row)));
    let kept = &state.indices;
    let agree = |what: &'static str, same: bool| holds("indices_agree", same, || what.to_owned());
    agree("sessions by age", kept.sessions_by_age == rebuilt.sessions_by_age)?;
    agree("slots", kept.slots == rebuilt.slots)?;
    agree("accounts by root", kept.accounts_by_root == rebuilt.accounts_by_root)?;
    agree("users by account", kept.users_by_account == rebuilt.users_by_account)?;
    agree("users by role", kept.role_users == rebuilt.role_users)?;
    agree("used roots", kept.used_roots == rebuilt.used_roots)?;
    agree("limited roots", kept.limited_roots == rebuilt.limited_roots)?;
    agree("roots of folders", kept.folder_roots == rebuilt.folder_roots)?;
    agree("limited roots of folders", kept.limited_folder_roots == rebuilt.limited_folder_roots)?;
    agree("accounts of folders", kept.folder_roots.keys().all(|root| state.account_by_root(root).is_some()))?;
    agree("referrers", kept.referrers == rebuilt.referrers)?;
    agree("tokens by hash", kept.tokens_by_hash == rebuilt.tokens_by_hash)?;
    agree("tokens by admin", kept.tokens_by_admin == rebuilt.tokens_by_admin)?;
    agree("users by source", kept.source_users == rebuilt.source_users)?;
    agree("bans by end", kept.bans_by_end == rebuilt.bans_by_end)?;
    agree("pending files", kept.pending_files == rebuilt.pending_files)?;
    agree("side marks", kept.side_marks == rebuilt.side_marks)?;
    agree("hidden users", state.user_count() == state.users_after(None).count())?;
    let orphan = state.users.rows().find(|user| state.account_by_root(&user.home).is_none_or(|a| a.id != user.account));
    holds("indices_agree", orphan.is_none(), || format!("account of {:?}", orphan.map(|user| &user.username)))
}
