//! The rows of the comparison.

use std::path::PathBuf;

use flotilla_jepsen::launch::Site;

use super::logins::Logins;
use super::transfer::{Transfer, Verb};
use super::{REFERENCE, share};
use crate::load::SMALL_FILE_BYTES;
use crate::{Size, TMPFS, WHOLE};

pub struct Row {
    pub name: &'static str,
    pub title: String,
    pub setting: Setting,
    pub work: Work,
}

/// Where the servers run. Each setting gets new servers, and all but `Disk` and `Unsynced` keep their data on tmpfs.
#[derive(Clone, Copy, PartialEq)]
pub enum Setting {
    Tmpfs,
    Disk,
    /// Like `Disk`, but Flotilla syncs no file, as OpenSSH does.
    Unsynced,
    /// The client is as far away as most partners are.
    NearClient,
    DistantClient,
    DistantNodes,
    /// The files are on a share.
    Share,
    /// One node, its client and an NFS server run in a virtual machine.
    Nfs,
}

#[derive(Clone, Copy)]
pub enum Work {
    /// Reads this row of `smaps_rollup`.
    Memory(&'static str),
    Logins(Logins),
    Transfer(Transfer),
    /// Lists a folder with this number of names.
    Listing(usize),
    /// Reads a line of `jepsen/shares/count.sh`.
    Counted {
        title: &'static str,
        unit: &'static str,
    },
}

pub fn all(size: &Size) -> Vec<Row> {
    use Setting::{Disk, DistantClient, DistantNodes, NearClient, Nfs, Share, Tmpfs, Unsynced};
    use Verb::{Get, Put, PutAndSync, Replace};
    let logins = |clients, stores| Work::Logins(Logins { clients, stores, is_lone: false });
    let files = |verb, sessions, count, bytes| Work::Transfer(Transfer { verb, sessions, count, bytes });
    let small = |verb, sessions| files(verb, sessions, size.small_files / sessions, SMALL_FILE_BYTES);
    let few = |verb| files(verb, 1, size.distant_files, SMALL_FILE_BYTES);
    let large = |verb| files(verb, 1, 1, size.large_mib << 20);
    let requests = |title| Work::Counted { title, unit: "requests/file" };
    let rows = [
        ("memory-resident", Tmpfs, Work::Memory("Rss")),
        ("memory-anonymous", Tmpfs, Work::Memory("Anonymous")),
        ("logins-1", Tmpfs, logins(1, false)),
        ("logins-8", Tmpfs, logins(8, false)),
        ("logins-store", Tmpfs, logins(8, true)),
        ("logins-lone", Tmpfs, Work::Logins(Logins { clients: 1, stores: true, is_lone: true })),
        ("small-up", Tmpfs, small(Put, 1)),
        ("small-replace", Tmpfs, small(Replace, 1)),
        ("small-down", Tmpfs, small(Get, 1)),
        ("transfers-up", Tmpfs, large(Put)),
        ("transfers-down", Tmpfs, large(Get)),
        ("disk-logins", Disk, logins(8, false)),
        ("disk-up-1", Disk, small(Put, 1)),
        ("disk-up-8", Disk, small(Put, 8)),
        ("disk-replace", Disk, small(Replace, 1)),
        ("disk-sync-1", Disk, small(PutAndSync, 1)),
        ("disk-sync-8", Disk, small(PutAndSync, 8)),
        ("disk-unsynced", Unsynced, small(Put, 1)),
        ("share-up", Share, few(Put)),
        ("nfs-new", Nfs, requests("a new file")),
        ("nfs-replace", Nfs, requests("a replaced file")),
        ("nfs-down", Nfs, requests("a download")),
        ("nfs-rename", Nfs, requests("an upload and its rename")),
        ("nfs-remove", Nfs, requests("a removal")),
        ("nfs-list", Nfs, Work::Counted { title: "a listing", unit: "waits in a row/name" }),
        ("near-small-up", NearClient, few(Put)),
        ("near-small-replace", NearClient, few(Replace)),
        ("near-large-up", NearClient, large(Put)),
        ("delay-list", DistantClient, Work::Listing(size.listed_names)),
        ("delay-small-up", DistantClient, few(Put)),
        ("delay-small-down", DistantClient, few(Get)),
        ("delay-large-up", DistantClient, large(Put)),
        ("delay-large-down", DistantClient, large(Get)),
        ("delay-logins-1", DistantNodes, logins(1, false)),
        ("delay-logins-8", DistantNodes, logins(8, false)),
    ];
    rows.map(|(name, setting, work)| Row { name, title: work.title() + setting.suffix(), setting, work }).into()
}

/// Returns the names that select rows.
pub fn names() -> Vec<&'static str> {
    all(&WHOLE).iter().flat_map(Row::names).collect()
}

impl Row {
    /// Returns the names that select this row: `compare`, its own, and each part of that before a hyphen.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        let name = self.name;
        name.match_indices('-').map(move |(end, _)| &name[..end]).chain([name, "compare"])
    }

    /// Returns the unit of the samples' count, if it says something about this row.
    pub fn count_unit(&self) -> Option<&'static str> {
        match (self.setting, self.work) {
            (Setting::Share, _) => Some("requests to the share/file"),
            (Setting::Tmpfs, Work::Logins(_)) => Some("log entries/login"),
            (Setting::Tmpfs, Work::Transfer(Transfer { verb: Verb::Replace, .. })) => Some("log entries/file"),
            _ => None,
        }
    }
}

impl Setting {
    /// Returns the folder in which the servers get theirs.
    pub fn parent(self) -> PathBuf {
        if matches!(self, Setting::Disk | Setting::Unsynced) { Site::default_parent() } else { TMPFS.into() }
    }

    pub fn has_peer(self, name: &str) -> bool {
        match self {
            Setting::Tmpfs => true,
            Setting::Disk | Setting::NearClient => [REFERENCE, "SFTPGo"].contains(&name),
            _ => name == REFERENCE,
        }
    }

    pub fn delays_client(self) -> bool {
        matches!(self, Setting::NearClient | Setting::DistantClient)
    }

    pub async fn share(self) -> anyhow::Result<Option<share::Share>> {
        Ok(if self == Setting::Share { Some(share::Share::mount().await?) } else { None })
    }

    pub fn round_trip_ms(self) -> Option<u64> {
        match self {
            Setting::Tmpfs | Setting::Disk | Setting::Unsynced | Setting::Share | Setting::Nfs => None,
            Setting::NearClient => Some(20),
            Setting::DistantClient => Some(50),
            Setting::DistantNodes => Some(2),
        }
    }

    fn suffix(self) -> &'static str {
        match self {
            Setting::Tmpfs => "",
            Setting::Disk => ", on disk",
            Setting::Unsynced => ", on disk, with `durability = \"none\"`",
            Setting::NearClient => ", 20 ms away",
            Setting::DistantClient => ", 50 ms away",
            Setting::DistantNodes => ", nodes 2 ms apart",
            Setting::Share => ", on sshfs 1 ms away",
            Setting::Nfs => ", on NFS",
        }
    }
}

impl Work {
    fn title(self) -> String {
        match self {
            Work::Memory("Rss") => "resident memory of an idle node".to_owned(),
            Work::Memory(kind) => format!("{} memory of an idle node", kind.to_lowercase()),
            Work::Logins(Logins { is_lone: true, .. }) => "lone logins that store 1 KiB, without the pauses".to_owned(),
            Work::Logins(Logins { clients, stores: false, .. }) => format!("logins by key, {clients} at a time"),
            Work::Logins(Logins { clients, stores: true, .. }) => {
                format!("logins that store 1 KiB, {clients} at a time")
            }
            Work::Transfer(transfer) => transfer.title(),
            Work::Listing(names) => format!("a listing of {names} names"),
            Work::Counted { title, .. } => title.to_owned(),
        }
    }

    /// Returns the units of a sample's value and of its CPU time.
    pub fn units(self) -> [&'static str; 2] {
        match self {
            Work::Memory(_) => ["MiB", ""],
            Work::Logins(_) => ["logins/s", "CPU ms/login"],
            Work::Transfer(transfer) if transfer.is_large() => ["MiB/s", "CPU ms/MiB"],
            Work::Transfer(_) => ["files/s", "CPU ms/file"],
            Work::Listing(_) => ["names/s", "CPU ms/name"],
            Work::Counted { unit, .. } => [unit, ""],
        }
    }
}
