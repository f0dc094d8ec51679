//! Warns at startup if a share lacks the mount options that a cluster needs (`docs/file-systems.md`).

/// A finding about a mount's options.
#[derive(Debug, PartialEq, Eq)]
enum Advice {
    Mount(&'static str),
    /// The mount options do not show the cache settings.
    Unknown,
}

const NAMES: &str =
    "names that other nodes made or replaced are remembered for up to a minute: mount it with lookupcache=none";
const SOFT: &str = "when the server is slow, what was written is given up: mount it with hard";
const LOOSE: &str = "files and sizes that other nodes changed are not asked for again: mount it with cache=strict";
const SECOND: &str = "sizes that other nodes changed are remembered for a second: mount it with actimeo=0";
const OWN_NUMBERS: &str = "files cannot be told apart by their numbers: mount it with serverino";

/// Logs a warning for each mount option that a cluster needs and the storage's mount lacks. `mount` is the mount id
/// from `statx`.
pub(super) fn advise(storage: &str, mount: u64) {
    let lines = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let Some((kind, options)) = lines.lines().find_map(|line| read(line, mount)) else { return };
    for advice in check_options(kind, options) {
        match advice {
            Advice::Mount(advice) => tracing::warn!(storage, kind, options, advice, "share lacks a mount option"),
            Advice::Unknown => tracing::info!(
                storage,
                kind,
                "what this file system remembers of names and sizes cannot be seen from here (docs/file-systems.md)"
            ),
        }
    }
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

fn check_options(kind: &str, options: &str) -> Vec<Advice> {
    let has = |wanted: &str| options.split(',').any(|option| option == wanted);
    let advices = match kind {
        "nfs" | "nfs4" => vec![(!has("lookupcache=none"), NAMES), (has("soft") || has("softerr"), SOFT)],
        "cifs" | "smb3" => {
            vec![(has("cache=loose"), LOOSE), (!has("actimeo=0"), SECOND), (has("noserverino"), OWN_NUMBERS)]
        }
        _ if kind.starts_with("fuse") || kind == "virtiofs" => return vec![Advice::Unknown],
        _ => vec![],
    };
    advices.into_iter().filter(|(lacks, _)| *lacks).map(|(_, advice)| Advice::Mount(advice)).collect()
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
    fn what_a_share_lacks_is_said() {
        let cases = [
            ("nfs4", "rw,vers=4.2,hard,lookupcache=none", vec![]),
            ("nfs4", "rw,vers=4.2,hard,lookupcache=pos", vec![Advice::Mount(NAMES)]),
            ("nfs", "rw,vers=3,softerr", vec![Advice::Mount(NAMES), Advice::Mount(SOFT)]),
            ("cifs", "rw,cache=strict,soft,serverino,actimeo=0", vec![]),
            ("cifs", "rw,cache=loose,noserverino,actimeo=0", vec![Advice::Mount(LOOSE), Advice::Mount(OWN_NUMBERS)]),
            ("smb3", "rw,cache=strict,serverino,actimeo=1", vec![Advice::Mount(SECOND)]),
            ("fuse.sshfs", "rw,user_id=0", vec![Advice::Unknown]),
            ("ext4", "rw", vec![]),
            ("ceph", "rw", vec![]),
        ];
        for (kind, options, advices) in cases {
            assert_eq!(check_options(kind, options), advices, "{kind} {options}");
        }
    }
}
