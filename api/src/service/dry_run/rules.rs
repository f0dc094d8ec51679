//! The findings of an access check about file patterns and transfer quotas. Each is `None` if no such rule applies.

use flotilla_model::{Direction, Permission, State, User, WallTime};
use flotilla_session::VPath;
use flotilla_session::rules::patterns::{NameAccess, Patterns};

use super::access::Verdict;
use crate::human::size;
use crate::service::wall_ms;

pub(super) fn pattern(
    user: &User,
    case_folding: bool,
    (wanted, folder): &(Permission, VPath),
    name: &str,
) -> Option<Verdict> {
    match Patterns::new(user, case_folding).refusing_entry(folder, name.as_bytes(), NameAccess::of(&[*wanted])) {
        Some(entry) if entry.hides => Some(Err(format!("the patterns for {} hide it", entry.path))),
        Some(entry) => Some(Err(format!("the patterns for {} deny this name", entry.path))),
        None if user.rules.file_patterns.is_empty() => None,
        None if name.is_empty() => Some(Ok("user has file patterns: give a file name to check them".into())),
        None => Some(Ok("no pattern refuses this name".into())),
    }
}

pub(super) fn transfer(state: &State, user: &User, wanted: Permission) -> Option<Verdict> {
    let direction = match wanted {
        Permission::Upload | Permission::Overwrite => Direction::Upload,
        Permission::Download => Direction::Download,
        _ => return None,
    };
    match state.transferred(user, WallTime(wall_ms())).left(&user.rules.transfer_quota, direction) {
        u64::MAX => None,
        0 => Some(Err("the transfer quota is used up".into())),
        left => Some(Ok(format!("{} of the transfer quota are left", size::display(left)))),
    }
}
