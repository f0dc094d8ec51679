//! The names that a share or this server gives to files for a while. Clients neither see nor use them (protocol rule
//! 8.11).

use super::fs_kind::FsKind;

/// An upload has this prefix between its creation in its folder and its move into staging.
const NEW_UPLOAD: &str = ".flotilla-new-";

/// The prefixes under which a share keeps a removed file that is still open: NFS, the SMB clients of Linux and macOS,
/// and libfuse. A hexadecimal number follows.
///
/// A lost machine can leave such a file behind. It then counts towards the quota until somebody removes it.
const OF_SHARES: [&str; 4] = [".nfs", ".__smb", ".smbdelete", ".fuse_hidden"];

const MIN_DIGITS: usize = 4;

pub(super) fn new_upload_name() -> String {
    format!("{NEW_UPLOAD}{:016x}", rand::random::<u64>())
}

pub(super) fn is_new_upload(name: &[u8]) -> bool {
    is_numbered(name, NEW_UPLOAD)
}

pub(super) fn is_temporary(fs_kind: FsKind, name: &[u8]) -> bool {
    is_new_upload(name) || fs_kind.is_remote() && OF_SHARES.iter().any(|prefix| is_numbered(name, prefix))
}

/// Ignores letter case, as some shares do. BSD and macOS put dots into the number.
fn is_numbered(name: &[u8], prefix: &str) -> bool {
    let Some((start, number)) = name.split_at_checked(prefix.len()) else { return false };

    start.eq_ignore_ascii_case(prefix.as_bytes())
        && number.len() >= MIN_DIGITS
        && number.iter().all(|byte| byte.is_ascii_hexdigit() || *byte == b'.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shares_names_are_temporary_only_on_a_share() {
        for name in [".nfs00000000000208980000005e", ".NFS12AB", ".nfs.20051029.1c3f", ".__smb005B"] {
            assert!(is_temporary(FsKind::Nfs { has_fresh_lookups: true }, name.as_bytes()), "{name}");
            assert!(!is_temporary(FsKind::Disk, name.as_bytes()), "{name}");
        }

        for name in [".nfs", ".nfsd", ".nfs-settings", "a.nfs0001", ".nfs0001.txt"] {
            assert!(!is_temporary(FsKind::Nfs { has_fresh_lookups: true }, name.as_bytes()), "{name}");
        }
        assert!(is_temporary(FsKind::Disk, new_upload_name().as_bytes()));
    }
}
