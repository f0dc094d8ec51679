//! Finds the mount options that a cluster needs and a share lacks (`docs/file-systems.md`).

use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

/// A mount option that a cluster needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NeededOption {
    pub name: &'static str,
    /// What can go wrong without the option.
    pub harm: &'static str,
}

const MOUNTS: &str = "/proc/self/mountinfo";

const NAMES: NeededOption = NeededOption {
    name: "lookupcache=none",
    harm: "an upload can land in a folder that another node has renamed, and quotas can count wrongly",
};
const HARD: NeededOption = NeededOption {
    name: "hard",
    harm: "a slow server makes transfers fail, and can leave holes in files that are written in place",
};
const NFS_LOCKS: NeededOption = NeededOption {
    name: "lock,local_lock=none",
    harm: "appends through two nodes can overwrite each other, and a rename that copies can miss a writer",
};
const SMB_LOCKS: NeededOption = NeededOption { name: "brl", ..NFS_LOCKS };
const STRICT: NeededOption =
    NeededOption { name: "cache=strict", harm: "a download can get old bytes of a file that another node has changed" };
const SIZES: NeededOption = NeededOption {
    name: "actimeo=0",
    harm: "names and sizes that another node has changed are seen late, so quotas can count wrongly",
};
const NUMBERS: NeededOption = NeededOption {
    name: "serverino",
    harm: "nodes cannot tell files apart, so quotas can count one file twice, or two as one",
};

const ALL: [NeededOption; 7] = [NAMES, HARD, NFS_LOCKS, SMB_LOCKS, STRICT, SIZES, NUMBERS];

/// The needed options that an operator has chosen to do without.
#[derive(Clone, Copy, Debug, Default)]
pub struct AcceptedOptions([bool; ALL.len()]);

impl AcceptedOptions {
    pub fn parse(names: &[String]) -> Result<Self, String> {
        let known = ALL.map(|option| option.name);
        match names.iter().find(|name| !known.contains(&name.as_str())) {
            Some(name) => Err(format!("{name:?} is none of {known:?}")),
            None => Ok(AcceptedOptions(known.map(|known| names.iter().any(|name| name == known)))),
        }
    }

    /// Returns why a mount that lacks the options `missing` is refused, unless all of them are accepted.
    pub fn objection(self, missing: &[NeededOption]) -> Option<String> {
        let mut objections = Vec::new();
        for (option, is_accepted) in ALL.into_iter().zip(self.0) {
            if missing.contains(&option) && !is_accepted {
                objections.push(format!("its mount lacks {}, so {}", option.name, option.harm));
            }
        }

        let remedy = "mount it with each such option, or list the option in the storage's accept_missing_options";
        (!objections.is_empty()).then(|| format!("{}: {remedy}", objections.join("; ")))
    }
}

/// Returns the needed options that the mount at `path` lacks now. The lookup of `path` blocks if its share hangs.
///
/// This cannot see whether all nodes mount the same export with the same NFS version, or whether the server has
/// `subtree_check` off. The manual asks for both, because nodes could otherwise get different handles for one file.
pub fn missing_mount_options(path: &Path) -> std::io::Result<Vec<NeededOption>> {
    let mount = statx(CWD, path, AtFlags::STATX_DONT_SYNC, StatxFlags::MNT_ID)?.stx_mnt_id;
    let lines = mount_table()?;
    let (kind, options) = lines.lines().find_map(|line| read(line, mount)).ok_or(std::io::ErrorKind::NotFound)?;

    Ok(check_options(kind, options))
}

/// Returns whether a mount is known to be NFS 4 with `lookupcache=none`. `mount` is the mount id from `statx`.
pub(super) fn is_uncached_nfs4(mount: u64) -> bool {
    let lines = mount_table().unwrap_or_default();
    let Some((kind, options)) = lines.lines().find_map(|line| read(line, mount)) else { return false };

    kind == "nfs4" && options.split(',').any(|option| option == NAMES.name)
}

/// Fails if the storage's mount lacks an option that is not accepted, and warns of the accepted ones. `mount` is the
/// mount id from `statx`.
pub(super) fn require(storage: &str, mount: u64, accepted: AcceptedOptions) -> Result<(), String> {
    let lines = mount_table().unwrap_or_default();
    let Some((kind, options)) = lines.lines().find_map(|line| read(line, mount)) else { return Ok(()) };

    let missing = check_options(kind, options);
    if let Some(objection) = accepted.objection(&missing) {
        return Err(objection);
    }
    for NeededOption { name, harm } in missing {
        let advice = format!("{harm}: mount it with {name}");
        tracing::warn!(storage, kind, options, advice, "share lacks a mount option");
    }

    if kind.starts_with("fuse") || kind == "virtiofs" {
        tracing::info!(
            storage,
            kind,
            "what this file system remembers of names and sizes cannot be seen from here (docs/file-systems.md)"
        );
    }
    Ok(())
}

/// Reads the table of all mounts. Any of them may have a name that is not UTF-8.
fn mount_table() -> std::io::Result<String> {
    Ok(String::from_utf8_lossy(&std::fs::read(MOUNTS)?).into_owned())
}

/// Returns the file system's type and options if this `proc_pid_mountinfo(5)` line describes `mount`.
///
/// The format is `ID PARENT MAJOR:MINOR ROOT POINT OPTIONS TAGS... - TYPE SOURCE OPTIONS`. Spaces in names are written
/// as `\040`.
fn read(line: &str, mount: u64) -> Option<(&str, &str)> {
    let (of_mount, of_file_system) = line.split_once(" - ")?;
    if of_mount.split(' ').next()?.parse() != Ok(mount) {
        return None;
    }
    let mut parts = of_file_system.split(' ');
    Some((parts.next()?, parts.nth(1)?))
}

/// Checks the options as Linux prints them in `nfs_show_mount_options` and `cifs_show_options`. The latter has no word
/// for `noserverino`, and prints `actimeo` only if it holds for both files and folders.
fn check_options(kind: &str, options: &str) -> Vec<NeededOption> {
    let has = |wanted: &str| options.split(',').any(|option| option == wanted);
    let needs = match kind {
        "nfs" | "nfs4" => vec![
            (!has("lookupcache=none"), NAMES),
            (has("soft") || has("softerr"), HARD),
            (has("nolock") || has("local_lock=all") || has("local_lock=posix"), NFS_LOCKS),
        ],
        "cifs" | "smb3" => vec![
            (!has("cache=strict") && !has("cache=none"), STRICT),
            (!has("actimeo=0"), SIZES),
            (!has("serverino"), NUMBERS),
            (has("nobrl"), SMB_LOCKS),
        ],
        _ => vec![],
    };

    needs.into_iter().filter(|(lacks, _)| *lacks).map(|(_, option)| option).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NFS: &str =
        "61 28 0:55 / /srv/my\\040files rw,relatime shared:31 - nfs4 nas:/files rw,vers=4.2,soft,proto=tcp";
    const PLAIN: &str = "28 1 254:0 / / rw,relatime - ext4 /dev/vda rw,discard";

    #[test]
    fn the_line_of_the_mount_is_found_by_its_number() {
        assert_eq!(read(NFS, 61), Some(("nfs4", "rw,vers=4.2,soft,proto=tcp")));
        assert_eq!(read(PLAIN, 28), Some(("ext4", "rw,discard")));
        for (line, mount) in [(NFS, 6), (NFS, 28), ("", 1), ("61 28 - nfs4", 61)] {
            assert_eq!(read(line, mount), None, "{line}");
        }
    }

    #[test]
    fn only_the_options_that_are_named_are_accepted() {
        let accepted = AcceptedOptions::parse(&["hard".into()]).unwrap();

        assert_eq!(accepted.objection(&[HARD]), None);
        assert!(accepted.objection(&[HARD, NAMES]).unwrap().starts_with("its mount lacks lookupcache=none, so an"));
        assert!(AcceptedOptions::parse(&["soft".into()]).is_err());
    }

    #[test]
    fn what_a_share_lacks_is_said() {
        let cases = [
            ("nfs4", "rw,vers=4.2,hard,lookupcache=none", vec![]),
            ("nfs4", "rw,vers=4.2,hard,lookupcache=pos,local_lock=flock", vec![NAMES]),
            ("nfs", "rw,vers=3,softerr,local_lock=none", vec![NAMES, HARD]),
            ("nfs", "rw,vers=3,soft,nolock,lookupcache=none,local_lock=all", vec![HARD, NFS_LOCKS]),
            ("nfs", "rw,vers=3,hard,lookupcache=none,local_lock=posix", vec![NFS_LOCKS]),
            ("cifs", "rw,cache=strict,soft,serverino,actimeo=0", vec![]),
            ("cifs", "rw,cache=loose,soft,actimeo=0", vec![STRICT, NUMBERS]),
            ("cifs", "rw,cache=singleclient,serverino,nobrl,actimeo=0", vec![STRICT, SMB_LOCKS]),
            ("smb3", "rw,cache=strict,serverino,actimeo=1", vec![SIZES]),
            ("smb3", "rw,cache=none,serverino,acdirmax=1,acregmax=0", vec![SIZES]),
            ("fuse.sshfs", "rw,user_id=0", vec![]),
            ("ext4", "rw", vec![]),
            ("ceph", "rw", vec![]),
        ];
        for (kind, options, advices) in cases {
            assert_eq!(check_options(kind, options), advices, "{kind} {options}");
        }
    }
}
