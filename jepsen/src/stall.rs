//! Measures stalls of the test machine, in which threads are not scheduled or the disk does not respond.
//!
//! The checkers ignore missed deadlines during a stall, but still report safety violations.

use std::io::{Seek, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::disk::Disk;
use crate::disk::mount::mount;

/// The name of the history records that report a [`Stall`] of the test machine.
pub const STALL: &str = "machine.stall";

const EVERY: Duration = Duration::from_millis(20);
const DISK_EVERY: Duration = Duration::from_millis(500);
/// The length above which a delay is reported as a stall.
pub const SLOW: Duration = Duration::from_millis(250);

/// A period in which the machine made no progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stall {
    pub length: Duration,
    /// The part of the machine that stalled: `threads` or `disk`.
    pub what: &'static str,
}

/// Measures stalls until it is dropped.
pub struct Meter {
    over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
    /// The FUSE mount on which disk stalls are measured, if any. It is unmounted after the measuring threads have
    /// ended.
    _ours: Option<fuser::BackgroundSession>,
}

impl Meter {
    /// Starts measuring, and calls `report` for each stall. Disk stalls are measured by syncing a file in `folder`.
    /// With `fault_disks`, that file is on a simulated FUSE disk like those of the nodes, but without injected faults.
    pub fn start(folder: &Path, fault_disks: bool, report: impl Fn(Stall) + Clone + Send + 'static) -> Result<Meter> {
        let over = Arc::new(AtomicBool::new(false));
        let folder = folder.join("stall");
        std::fs::create_dir(&folder).with_context(|| format!("making {}", folder.display()))?;
        let ours = fault_disks.then(|| mount(Arc::new(Disk::new()), &folder)).transpose();
        let ours = ours.with_context(|| format!("mounting over {}", folder.display()))?;
        let mut file = std::fs::File::create(folder.join("file")).context("a file to measure the disk with")?;
        let note_disk = move |what, length| {
            if length > SLOW {
                report(Stall { length, what });
            }
        };
        let (note_threads, ends) = (note_disk.clone(), Arc::clone(&over));
        let threads = std::thread::spawn(move || {
            while !ends.load(Ordering::Acquire) {
                let before = Instant::now();
                std::thread::park_timeout(EVERY);
                note_threads("threads", before.elapsed().saturating_sub(EVERY));
            }
        });
        let ends = Arc::clone(&over);
        let disk = std::thread::spawn(move || {
            while !ends.load(Ordering::Acquire) {
                std::thread::park_timeout(DISK_EVERY);
                let before = Instant::now();
                let synced = file.rewind().and_then(|()| file.write_all(&[1; 4096])).and_then(|()| file.sync_data());
                if synced.is_ok() {
                    note_disk("disk", before.elapsed());
                }
            }
        });
        Ok(Meter { over, threads: vec![threads, disk], _ours: ours })
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Release);
        for thread in self.threads.drain(..) {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::Meter;

    #[test]
    fn it_measures_a_disk_like_the_nodes() {
        for fault_disks in [false, true] {
            let folder = tempfile::tempdir().expect("a folder");
            let meter = match Meter::start(folder.path(), fault_disks, drop) {
                Ok(meter) => meter,
                Err(error) if fault_disks => {
                    eprintln!("skipped: this machine cannot mount FUSE file systems: {error:#}");
                    return;
                }
                Err(error) => panic!("{error:#}"),
            };
            let device = |name: &str| std::fs::metadata(folder.path().join(name)).expect("it is there").dev();
            assert_eq!(device("stall/file") != device("."), fault_disks);
            drop(meter);
            assert_eq!(device("stall"), device("."), "it is unmounted");
        }
    }
}
