//! Narrows an owner's rights to what a link gives its guests (protocol rule 24.9). Paths are the client's full paths.

use flotilla_model::{Link, LinkKind, Permission};

use super::patterns::{NameAccess, Patterns};
use crate::{FileError, VPath};

/// The length of the part that a visit adds to the name of a dropped file, with its hyphen.
const MARK_BYTES: usize = 13;

pub(super) fn allows(link: &Link, folder: &VPath, wanted: Permission) -> bool {
    let Ok(path) = VPath::parse(&link.spec.path) else { return false };
    match link.spec.kind {
        // `check_name` refuses the listing, and the attributes of other names.
        LinkKind::File { .. } => matches!(wanted, Permission::List | Permission::Download) && *folder == path.parent(),
        LinkKind::Folder => matches!(wanted, Permission::List | Permission::Download) && *folder == path,
        LinkKind::Drop => wanted == Permission::Upload && *folder == path,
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
        LinkKind::Drop if !name.is_empty() => {
            let (stem, rest) = split(name);
            let own = &stem[..stem.len().checked_sub(MARK_BYTES).ok_or(FileError::Denied)?];
            patterns.check(folder, &[own, rest].concat(), access)
        }
        _ => Ok(()),
    }
}

/// Returns the name under which a visit stores a file, so that guests cannot meet each other's files.
pub fn dropped_name(name: &[u8], visit: &[u8; 16]) -> Vec<u8> {
    let (stem, rest) = split(name);
    [stem, format!("-{:012x}", u128::from_be_bytes(*visit) >> 80).as_bytes(), rest].concat()
}

/// Splits a name before its first dot. A leading dot belongs to the stem.
fn split(name: &[u8]) -> (&[u8], &[u8]) {
    name.split_at(name.iter().skip(1).position(|byte| *byte == b'.').map_or(name.len(), |at| at + 1))
}
