//! The folder and the ports of one test's cluster. The folder of a failed test is kept.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use anyhow::Result;

use super::ports::{Ports, port};
use crate::net::Plane;
use crate::stall::{Meter, SLOW, Stall};

/// A test's folder and ports. Dropping it removes the folder, unless the test panicked or called [`Site::keep`].
pub struct Site {
    meter: Option<Meter>,
    longest_stall: Arc<Mutex<Option<Stall>>>,
    is_kept: bool,
    folder: tempfile::TempDir,
    ports: Ports,
}

impl Site {
    /// Returns `FLOTILLA_LAB_DIR`, or else the folder for temporary files.
    pub fn default_parent() -> PathBuf {
        std::env::var_os("FLOTILLA_LAB_DIR").map_or_else(std::env::temp_dir, PathBuf::from)
    }

    pub fn claim(ports: Option<Ports>) -> Result<Site> {
        Site::claim_in(&Site::default_parent(), ports)
    }

    pub fn claim_in(parent: &Path, ports: Option<Ports>) -> Result<Site> {
        let folder = tempfile::Builder::new().prefix("flotilla-lab-").tempdir_in(parent)?;
        let longest_stall = Arc::new(Mutex::new(None));
        let longest = Arc::clone(&longest_stall);
        let meter = Meter::start(folder.path(), false, move |stall| {
            let mut longest = longest.lock().expect("nothing panics under this lock");
            *longest = (*longest).max(Some(stall));
        })?;
        let ports = ports.map_or_else(Ports::claim, Ok)?;
        Ok(Site { meter: Some(meter), longest_stall, is_kept: false, folder, ports })
    }

    /// Prevents the test's folder from being deleted on drop, so that it can be inspected.
    ///
    /// Call this if the cluster fails to start. A drop during a panic keeps the folder anyway, but a failed start drops
    /// the `Site` before the test panics.
    pub fn keep(&mut self) {
        self.is_kept = true;
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }
    /// Returns the storage folder.
    pub fn files(&self) -> PathBuf {
        self.folder().join("files")
    }
    pub fn port_offset(&self) -> u16 {
        self.ports.offset
    }
    pub fn sftp_port(&self, node: usize) -> u16 {
        port(self.ports.offset, Plane::Clients, node)
    }
    pub fn admin_port(&self, node: usize) -> u16 {
        port(self.ports.offset, Plane::Admin, node)
    }
    pub fn peer_port(&self, node: usize) -> u16 {
        port(self.ports.offset, Plane::Peers, node)
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        drop(self.meter.take());
        if !self.is_kept && !std::thread::panicking() {
            return;
        }
        self.folder.disable_cleanup(true);
        let stall = match *self.longest_stall.lock().expect("nothing panics under this lock") {
            Some(Stall { length, what }) => format!("the machine's longest stall was {length:.1?} ({what})"),
            None => format!("the machine had no stall over {SLOW:?}"),
        };
        eprintln!("kept {}; {stall}", self.folder().display());
        // `.ci/attempt` sees these lines, and gives the test no second run.
        panics_of_nodes(self.folder()).for_each(|line| eprintln!("{line}"));
    }
}

/// Returns the lines that report a panic from the nodes' logs, which are at most one folder deep.
fn panics_of_nodes(folder: &Path) -> impl Iterator<Item = String> {
    let entries = |folder: &Path| std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let files = entries(folder).flat_map(move |path| entries(&path).chain([path]));
    let logs = files.filter(|path| path.to_string_lossy().ends_with("log"));
    let texts = logs.filter_map(|path| std::fs::read_to_string(path).ok());
    texts.flat_map(|text| Vec::from_iter(text.lines().filter(|line| line.contains("panicked at ")).map(str::to_owned)))
}

#[cfg(test)]
mod tests {
    use super::{Site, panics_of_nodes};

    #[test]
    fn only_a_failed_test_keeps_its_folder() {
        for fails in [false, true] {
            let site = Site::claim(None).unwrap();
            let folder = site.folder().to_owned();
            let test = std::thread::spawn(move || assert!(!fails, "{}", site.port_offset()));
            assert_eq!(test.join().is_err(), fails);
            assert_eq!(std::fs::remove_dir_all(folder).is_ok(), fails);
        }
    }

    #[test]
    fn panics_are_found_in_the_logs_of_labs_and_fleets() {
        let site = Site::claim(None).unwrap();
        for file in ["node1/node.log", "m1/log", "node2.restarted.log", "files/upload"] {
            let path = site.folder().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, format!("started\npanicked at {file}\n")).unwrap();
        }
        let mut found: Vec<String> = panics_of_nodes(site.folder()).collect();
        found.sort();
        assert_eq!(found, ["panicked at m1/log", "panicked at node1/node.log", "panicked at node2.restarted.log"]);
    }
}
