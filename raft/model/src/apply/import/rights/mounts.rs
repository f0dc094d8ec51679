//! Revokes mounts. The right is the access to a folder's files, under whichever path an admin has mounted them.

use crate::Mount;

/// Returns whether `own` had a revoked right.
pub(super) fn revoke(own: &mut Vec<Mount>, last: &[Mount], now: &[Mount]) -> bool {
    let lost = Vec::from_iter(last.iter().filter(|mount| !is_given(now, mount)));

    let mut left = Vec::new();
    for mount in own.iter() {
        // Permissions go by path, so they may differ at the path to which the source has moved the folder.
        if has_path(last, mount) && !has_path(now, mount) {
            continue;
        }

        let meets_lost = lost.iter().any(|other| contains(other, mount) || contains(mount, other));
        let for_reading = Mount { read_only: true, ..mount.clone() };
        if !meets_lost || is_given(now, mount) {
            left.push(mount.clone());
        } else if is_given(now, &for_reading) {
            left.push(for_reading);
        }
    }

    let had_any = *own != left;
    *own = left;
    had_any
}

fn has_path(mounts: &[Mount], mount: &Mount) -> bool {
    mounts.iter().any(|other| other.folder == mount.folder && other.virtual_path == mount.virtual_path)
}

fn is_given(mounts: &[Mount], mount: &Mount) -> bool {
    mounts.iter().any(|other| contains(other, mount) && (mount.read_only || !other.read_only))
}

/// Returns whether `outer` shows all the files that `inner` shows.
fn contains(outer: &Mount, inner: &Mount) -> bool {
    let Mount { folder, subpath, virtual_path: _, read_only: _, quota_size: _, quota_files: _ } = outer;
    *folder == inner.folder && is_at_or_below(&inner.subpath, subpath)
}

/// Compares two canonical paths, which are both absolute or both relative.
pub(super) fn is_at_or_below(path: &str, folder: &str) -> bool {
    let folder = folder.trim_end_matches('/');
    folder.is_empty() || path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
