//! Puts the data folders and the storage on separate in-memory file systems, which can fill up or lose power.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};

use rand::rngs::StdRng;

use super::FaultCluster;
use crate::disk::DataLoss;
use crate::net::Place;

/// The capacity of a node's data folder, in MiB. It is large enough that only the `disk-full` fault fills it.
pub(super) const NODE_DISK_MIB: u32 = 384;
/// The capacity of the shared storage, in MiB. It must hold all uploads of the load balancer workload (W10), which
/// writes about 400 MiB in five minutes.
pub(super) const STORAGE_DISK_MIB: u32 = 3_072;
const BALLAST: &str = ".ballast";

/// The disk to fill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    Node(Place),
    Storage,
}

/// Mounts a tmpfs over `folder`, preserving its contents. Call this only inside the run's mount namespace.
pub(super) fn mount(folder: &Path, room: u32) -> Result<()> {
    std::fs::create_dir_all(folder)?;
    let script = "set -e\ncopy=$(mktemp -d)\ncp -a \"$1/.\" \"$copy\"\nmount -t tmpfs -o size=\"$2\"m none \"$1\"\n\
                  chmod --reference=\"$copy\" \"$1\"\ncp -a \"$copy/.\" \"$1\"\nrm -r \"$copy\"";
    let output =
        std::process::Command::new("sh").args(["-c", script, "sh"]).arg(folder).arg(room.to_string()).output()?;
    ensure!(output.status.success(), "mounting {}: {}", folder.display(), String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// A simulated disk that is mounted over a folder. Unmounted when dropped.
pub(super) struct FaultDisk {
    pub disk: Arc<crate::disk::Disk>,
    _session: fuser::BackgroundSession,
}

impl FaultDisk {
    pub fn over(folder: &Path) -> Result<FaultDisk> {
        let disk = Arc::new(crate::disk::Disk::of(folder)?);
        let session = crate::disk::mount::mount(Arc::clone(&disk), folder);
        let session = session.with_context(|| format!("mounting over {}", folder.display()))?;
        Ok(FaultDisk { disk, _session: session })
    }
}

impl FaultCluster {
    fn disk(&self, disk: Disk) -> PathBuf {
        match disk {
            Disk::Node(place) => self.folder.join(format!("node{place}/data")),
            Disk::Storage => self.files(),
        }
    }

    /// Returns the simulated disk that backs `disk`, if there is one. A simulated disk never runs out of space unless a
    /// test marks it as full.
    fn can_fail(&self, disk: Disk) -> Option<&crate::disk::Disk> {
        match disk {
            Disk::Node(place) => self.fault_disk(place).ok(),
            Disk::Storage => self.storage.as_ref().map(|found| &*found.disk),
        }
    }

    /// Returns the simulated disk that holds the node's data folder, or an error if the run does not simulate disks.
    pub fn fault_disk(&self, place: Place) -> Result<&crate::disk::Disk> {
        let found = self.disks.get(place - 1).context("this run's nodes have no disks that can fail")?;
        Ok(&found.disk)
    }

    /// Simulates a power cut: kills the process and discards a random part of the unsynced data.
    pub async fn cut_power(&self, place: Place, random: &mut StdRng) -> Result<DataLoss> {
        self.kill(place).await?;
        Ok(self.fault_disk(place)?.cut_power(random))
    }

    /// Simulates a power cut of the shared storage, which must be on a simulated disk and have no open files.
    pub fn cut_storage(&self, random: &mut StdRng) -> Result<DataLoss> {
        Ok(self.storage.as_ref().context("this run's storage has no power to cut")?.disk.cut_power(random))
    }

    /// Fills the disk and returns the number of bytes written. A simulated disk is only marked as full, and the result
    /// is then `None`.
    pub fn fill(&self, disk: Disk) -> Result<Option<u64>> {
        if let Some(disk) = self.can_fail(disk) {
            disk.be_full(true);
            return Ok(None);
        }
        let room = rustix::fs::statvfs(self.disk(disk))?;
        ensure!(
            room.f_blocks * room.f_frsize <= u64::from(STORAGE_DISK_MIB) << 20,
            "{disk:?} is no small disk of this run"
        );
        let file = self.disk(disk).join(BALLAST);
        let mut ballast = std::fs::File::create(&file).with_context(|| format!("making {}", file.display()))?;
        let mut filled = 0;
        // Use ever smaller writes, because the nodes write and remove files concurrently.
        for piece in [1 << 20, 64 << 10, 4 << 10] {
            let zeros = vec![0; piece];
            while ballast.write_all(&zeros).is_ok() {
                filled += piece as u64;
            }
        }
        Ok(Some(filled))
    }

    /// Undoes [`FaultCluster::fill`], if the disk was filled.
    pub fn empty(&self, disk: Disk) -> Result<()> {
        if let Some(disk) = self.can_fail(disk) {
            disk.be_full(false);
            return Ok(());
        }
        match std::fs::remove_file(self.disk(disk).join(BALLAST)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }
}
