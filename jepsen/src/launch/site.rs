//! The place of one test's cluster: a folder, ports, and a turn among the tests.

use std::path::{Path, PathBuf};

use anyhow::Result;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::ports::{Ports, port};
use crate::net::Plane;

/// Clusters of one process that run at a time. Their nodes wait more than they compute.
pub const ALL_TURNS: u32 = 3;
static TURNS: Semaphore = Semaphore::const_new(ALL_TURNS as usize);

pub struct Site {
    folder: tempfile::TempDir,
    ports: Ports,
    _turn: SemaphorePermit<'static>,
}

impl Site {
    pub async fn claim(turns: u32, ports: Option<Ports>) -> Result<Site> {
        let turn = TURNS.acquire_many(turns).await?;
        let parent = std::env::var_os("FLOTILLA_LAB_DIR").map_or_else(std::env::temp_dir, PathBuf::from);
        let folder = tempfile::Builder::new().prefix("flotilla-lab-").tempdir_in(parent)?;
        Ok(Site { folder, ports: ports.map_or_else(Ports::claim, Ok)?, _turn: turn })
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }
    /// The storage.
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
