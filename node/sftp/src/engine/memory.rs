//! Determines the memory available to this process, from its cgroup limits and the machine's memory.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::LazyLock,
};

/// The memory size to assume if neither a cgroup limit nor `/proc/meminfo` can be read.
const FALLBACK_BYTES: usize = 1 << 30;

/// The available memory. It is read once, so a change needs a restart.
static MEMORY: LazyLock<usize> = LazyLock::new(|| memory_under(Path::new("/")));

pub(super) fn available() -> usize {
    *MEMORY
}

fn memory_under(root: &Path) -> usize {
    let limits = group_folders(root).into_iter().flat_map(|folder| {
        // Two files of cgroup v2, then one of v1. A group without a limit has `max` or a huge number.
        ["memory.max", "memory.high", "memory.limit_in_bytes"].map(|name| number_in(&folder.join(name)))
    });
    let limits = limits.flatten().chain(machine_memory(root));
    usize::try_from(limits.min().unwrap_or(FALLBACK_BYTES as u64)).unwrap_or(usize::MAX)
}

/// Returns the folders of the process's memory cgroups and of all their ancestors. The root is included, because a
/// container finds its own cgroup there, whatever path `/proc/self/cgroup` gives.
fn group_folders(root: &Path) -> Vec<PathBuf> {
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let mut folders = Vec::new();
    for line in groups.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else { continue };
        let top = match controllers {
            "" => root.join("sys/fs/cgroup"),
            _ if controllers.split(',').any(|name| name == "memory") => root.join("sys/fs/cgroup/memory"),
            _ => continue,
        };
        let parts = Path::new(path.trim_start_matches('/'));
        folders.extend(parts.ancestors().map(|part| top.join(part)));
    }
    folders
}

fn number_in(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

fn machine_memory(root: &Path) -> Option<u64> {
    let meminfo = fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the memory detected under a root that contains these files.
    fn found(files: &[(&str, &str)]) -> usize {
        let root = tempfile::tempdir().unwrap();
        for (path, content) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        memory_under(root.path())
    }

    const MACHINE: (&str, &str) = ("proc/meminfo", "MemTotal:       16000000 kB\nMemFree:  5 kB\n");

    #[test]
    fn the_tightest_limit_of_the_groups_counts() {
        let own = ("proc/self/cgroup", "0::/kube/pod\n");
        let free = ("sys/fs/cgroup/kube/pod/memory.max", "max\n");
        assert_eq!(found(&[MACHINE, own, free]), 16_000_000 << 10);
        let above = ("sys/fs/cgroup/kube/memory.max", "2147483648\n");
        assert_eq!(found(&[MACHINE, own, free, above]), 2 << 30);
        let slowed = ("sys/fs/cgroup/kube/pod/memory.high", "1073741824\n");
        assert_eq!(found(&[MACHINE, own, free, above, slowed]), 1 << 30);
    }

    #[test]
    fn version_1_is_read_too_also_where_a_container_does_not_see_its_path() {
        let own = ("proc/self/cgroup", "5:cpu,cpuacct:/\n4:memory:/docker/abc\n0::/\n");
        let top = ("sys/fs/cgroup/memory/memory.limit_in_bytes", "536870912\n");
        assert_eq!(found(&[MACHINE, own, top]), 512 << 20);
        let none = ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(found(&[MACHINE, own, none]), 16_000_000 << 10);
    }

    #[test]
    fn without_any_of_these_files_there_is_a_number_all_the_same() {
        assert_eq!(found(&[]), FALLBACK_BYTES);
    }
}
