//! Narrows an owner's rights to what a link gives its guests (protocol rule 24.9). Paths are the client's full paths.

use std::sync::Arc;

use flotilla_model::{Link, LinkKind, Permission, State, User};

use super::patterns::{NameAccess, Patterns, path_below};
use super::{Operation, wall_time};
use crate::{FileError, VPath};

/// The length of the part that a visit adds to the name of a dropped file, with its hyphen.
const MARK_BYTES: usize = 13;
/// The most address ranges that a restriction lists.
const MAX_LISTED: usize = 4;

/// `mount_point` is that of the mount which holds `folder`.
pub(super) fn allows(link: &Link, mount_point: &VPath, folder: &VPath, wanted: Permission) -> bool {
    let Ok(path) = VPath::parse(&link.spec.path) else { return false };
    let has_subfolders = link.spec.options.has_subfolders;

    // A mount below the link's folder holds other files, which an admin may add at any time.
    let is_in_same_mount = path_below(mount_point.as_bytes(), path.as_bytes(), false).is_some();
    let is_below = path_below(path.as_bytes(), folder.as_bytes(), false).is_some();
    let is_reached = *folder == path || has_subfolders && is_below && is_in_same_mount;

    match link.spec.kind {
        // `check_name` refuses the listing, and the attributes of other names.
        LinkKind::File { .. } => matches!(wanted, Permission::List | Permission::Download) && *folder == path.parent(),
        LinkKind::Folder => matches!(wanted, Permission::List | Permission::Download) && is_reached,
        LinkKind::Drop => {
            is_reached && (wanted == Permission::Upload || wanted == Permission::CreateDirs && has_subfolders)
        }
    }
}

/// Lets a link to a file reach no other name. The patterns judge a dropped file by the guest's own name too.
pub(super) fn check_name(
    link: &Link,
    patterns: Patterns<'_>,
    folder: &VPath,
    name: &[u8],
    access: NameAccess,
) -> Result<(), FileError> {
    match link.spec.kind {
        LinkKind::File { .. } if folder.join(name).absolute() != link.spec.path => Err(FileError::Denied),
        LinkKind::Drop if !name.is_empty() && folder.absolute() == link.spec.path => {
            let (stem, rest) = split(name);
            let own = &stem[..stem.len().checked_sub(MARK_BYTES).ok_or(FileError::Denied)?];
            patterns.check(folder, &[own, rest].concat(), access)
        }
        _ => Ok(()),
    }
}

/// Returns the name under which a visit stores a file or a folder, so that guests cannot meet each other's.
pub fn dropped_name(name: &[u8], visit: &[u8; 16]) -> Vec<u8> {
    let (stem, rest) = split(name);
    [stem, format!("-{:012x}", u128::from_be_bytes(*visit) >> 80).as_bytes(), rest].concat()
}

/// Returns the path of a dropped file without the mark of its visit, if it has one.
pub(crate) fn sent_path(link: &Link, stored: &[u8]) -> Option<Vec<u8>> {
    if link.spec.kind != LinkKind::Drop {
        return None;
    }

    let below = stored.strip_prefix(link.spec.path.as_slice())?;
    let below = below.strip_prefix(b"/").unwrap_or(below);
    let (stem, _) = split(below.split(|byte| *byte == b'/').next()?);

    let mark = &stem[stem.len().checked_sub(MARK_BYTES)?..];
    if mark[0] != b'-' || !mark[1..].iter().all(u8::is_ascii_hexdigit) {
        return None;
    }

    let end = stored.len() - below.len() + stem.len();
    Some([&stored[..end - MARK_BYTES], &stored[end..]].concat())
}

/// Splits a name before its first dot. A leading dot belongs to the stem.
fn split(name: &[u8]) -> (&[u8], &[u8]) {
    name.split_at(name.iter().skip(1).position(|byte| *byte == b'.').map_or(name.len(), |at| at + 1))
}

/// Returns the permissions that the owner needs for a link, and the folder in which it needs them.
pub fn needed_rights(kind: &LinkKind, path: &VPath) -> (&'static [Permission], VPath) {
    match kind {
        LinkKind::File { .. } => (&[Permission::Download], path.parent()),
        LinkKind::Folder => (&[Permission::List, Permission::Download], path.clone()),
        LinkKind::Drop => (&[Permission::Upload], path.clone()),
    }
}

/// Returns why a link works for no guest now. It does not look at the files.
pub fn obstacle(state: &State, link: &Arc<Link>) -> Option<String> {
    if let Some(why) = state.link_end(&state.settled_link(link), wall_time()) {
        return Some(why.to_owned());
    }

    let user = state.user(&link.owner)?;
    let path = VPath::parse(&link.spec.path).ok()?;
    let (rights, folder) = needed_rights(&link.spec.kind, &path);
    let name = if let LinkKind::File { .. } = link.spec.kind { path.name() } else { b"" };

    for wanted in rights.iter().copied() {
        let operation = Operation { state, user, wanted, folder: &folder, name, case_folding: false };
        if operation.refusal().is_some() {
            return Some(format!("its owner may not {} there now", wanted.name()));
        }
    }
    None
}

/// Returns the owner's login rules that shut out some guests, or all guests at some times.
pub fn restrictions(owner: &User, admits_any_address: bool) -> Vec<String> {
    let listed = |ranges: &[String]| {
        let rest = if ranges.len() > MAX_LISTED { " and others" } else { "" };
        format!("{}{rest}", ranges[..ranges.len().min(MAX_LISTED)].join(", "))
    };

    let mut found = Vec::new();
    if !admits_any_address && !owner.filters.allowed_ip.is_empty() {
        found.push(format!("it works only from the owner's addresses: {}", listed(&owner.filters.allowed_ip)));
    }
    if !admits_any_address && !owner.filters.denied_ip.is_empty() {
        found.push(format!("it does not work from {}", listed(&owner.filters.denied_ip)));
    }
    if !owner.rules.access_times.is_empty() {
        found.push("it works only in the hours in which the owner may log in".to_owned());
    }
    found
}
