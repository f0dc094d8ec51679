//! The findings of an access check about quotas. Each is `None` if no such limit applies.

use flotilla_model::{Direction, Limits, Permission, State, User, WallTime};
use flotilla_session::rules::{Operation, Ruling, Source};

use crate::clock::wall_ms;
use crate::human::size;

/// Checks whether the home or the mounted folder has room for a new file with one byte.
pub(super) fn quota(Operation { state, user, wanted, folder, .. }: &Operation<'_>) -> Option<Ruling> {
    let account = match user.rules.mount_of(&folder.absolute()) {
        Some((mount, _)) => state.resolve_mount(&user.username, user.role.as_ref(), mount).ok()?.account,
        None => user.account,
    };
    let limits = state.limits_in(user, account).filter(|limits| *wanted == Permission::Upload && !limits.is_none())?;
    let row = state.account(account)?;
    let used = row.used.at_least_zero();
    let doubt = if row.inspected && !row.uncertain { "" } else { ", but the files have not been counted yet" };
    let (has_room, stored, limit): (_, _, fn(Limits) -> i64) = if limits.bytes == i64::MAX || used.files >= limits.files
    {
        (used.files < limits.files, format!("{} of {} files", used.files, limits.files), |limits| limits.files)
    } else {
        let [stored, most] = [used.bytes, limits.bytes].map(|bytes| size::display(bytes.unsigned_abs()));
        (used.bytes < limits.bytes, format!("{stored} of {most}"), |limits| limits.bytes)
    };
    if account == user.account && limit(user.limits()) == limit(limits) {
        let source = Source::of(state, user, |spec| limit(Limits::of(spec.quota_size, spec.quota_files)));
        return Some(Ruling { allows: has_room, rule: format!("{stored} are stored{doubt}"), source });
    }
    let name = &state.mounted_in(user, account).min_by_key(|folder| limit(state.folder_limits(&folder.spec)))?.name;
    let rule = format!("{stored} are stored in the quota that holds for folder {name}{doubt}");
    Some(Ruling { allows: has_room, rule, source: Source::Folder(name.clone()) })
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
