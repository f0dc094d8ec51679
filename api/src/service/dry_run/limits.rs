//! The findings of an access check about quotas. Each is `None` if no such limit applies.

use flotilla_model::{Direction, Permission, State, User, WallTime};
use flotilla_session::rules::{Operation, Ruling, Source};

use crate::human::size;
use crate::service::wall_ms;

/// Checks whether the home has room for a new file with one byte.
pub(super) fn quota(Operation { state, user, wanted, folder, .. }: &Operation<'_>) -> Option<Ruling> {
    let is_in_home = user.rules.mount_of(&folder.absolute()).is_none();
    let used =
        state.account(user.account).filter(|_| is_in_home && *wanted == Permission::Upload)?.used.at_least_zero();
    let (bytes, files) = (used.bytes.unsigned_abs(), used.files.unsigned_abs());
    let (has_room, rule, source) = match (user.quota_size, user.quota_files) {
        (0, 0) => return None,
        (size, limit) if size == 0 || limit != 0 && files >= limit => (
            files < limit,
            format!("{files} of {limit} files are stored"),
            Source::of(state, user, |it| it.quota_files),
        ),
        (limit, _) => {
            let rule = format!("{} of {} are stored", size::display(bytes), size::display(limit));
            (bytes < limit, rule, Source::of(state, user, |it| it.quota_size))
        }
    };
    Some(Ruling { allows: has_room, rule, source })
}

pub(super) fn transfer(state: &State, user: &User, wanted: Permission) -> Option<Ruling> {
    let direction = match wanted {
        Permission::Upload | Permission::Overwrite => Direction::Upload,
        Permission::Download => Direction::Download,
        _ => return None,
    };
    let source = Source::of(state, user, |spec| spec.rules.transfer_quota);
    match state.transferred(user, WallTime(wall_ms())).left(&user.rules.transfer_quota, direction) {
        u64::MAX => None,
        0 => Some(source.refuses("the transfer quota is used up")),
        left => Some(source.allows(format!("{} of the transfer quota are left", size::display(left)))),
    }
}
