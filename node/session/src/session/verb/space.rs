//! Handles statvfs. Each value is the smaller of the disk's and the quota's.

use flotilla_model::Permission;
use flotilla_vfs::Space;

use crate::files::{FileError, SpaceLeft};
use crate::ledger::RemainingQuota;
use crate::session::Session;

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<SpaceLeft, FileError> {
    let (mount, path) = session.resolve(path).await?;
    let work = mount.begin().await?;
    mount.authorize_resolved(&work, &path, &[Permission::List]).await?;
    let space = mount.root.space(&work.guard).await.map_err(|error| mount.failure(error))?;
    let room = mount.enter_account(&work).await?.remaining_quota();
    Ok(SpaceLeft { space: fold(space, room), read_only: mount.read_only })
}

fn fold(space: Space, room: RemainingQuota) -> Space {
    let mut shown = space;
    if let Some(room) = room.bytes {
        shown.total_bytes = room.limit.min(space.total_bytes);
        shown.free_bytes = room.left.min(space.free_bytes);
        shown.available_bytes = room.left.min(space.available_bytes);
    }
    if let Some(room) = room.files {
        shown.total_files = room.limit.min(space.total_files);
        shown.free_files = room.left.min(space.free_files);
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::LimitBalance;

    #[test]
    fn the_quota_is_shown_where_it_is_less_than_the_disk() {
        let disk = Space {
            total_bytes: 1000,
            free_bytes: 500,
            available_bytes: 400,
            total_files: 10,
            free_files: 5,
            ..Space::default()
        };
        let room = RemainingQuota { bytes: Some(LimitBalance { limit: 500, left: 450 }), files: None };
        let shown = fold(disk, room);
        assert_eq!((shown.total_bytes, shown.free_bytes, shown.available_bytes), (500, 450, 400));
        // Other nodes' grants reduce the free space, but not the total.
        let shown = fold(disk, RemainingQuota { bytes: Some(LimitBalance { limit: 500, left: 100 }), files: None });
        assert_eq!((shown.total_bytes, shown.free_bytes, shown.available_bytes), (500, 100, 100));
        assert_eq!((shown.total_files, shown.free_files), (10, 5));
    }
}
