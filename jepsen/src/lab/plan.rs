//! Configures a lab's nodes, settings and file systems before it starts.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::{Lab, Mount};
use crate::launch::{Dev, Ports, Site, binary};

/// A builder for a [`Lab`].
pub struct Plan {
    nodes: usize,
    arguments: Vec<String>,
    settings: Vec<(usize, String)>,
    mounts: Vec<(String, u32)>,
    ports: Option<Ports>,
    parent: PathBuf,
    binary: Option<PathBuf>,
    files: Option<PathBuf>,
}

impl Plan {
    pub(super) fn new(nodes: usize) -> Plan {
        Plan {
            nodes,
            arguments: Vec::new(),
            settings: Vec::new(),
            mounts: Vec::new(),
            ports: None,
            parent: Site::default_parent(),
            binary: None,
            files: None,
        }
    }

    /// Puts the lab's folder into `parent`.
    pub fn under(mut self, parent: &Path) -> Plan {
        self.parent = parent.to_owned();
        self
    }

    /// Puts the storage into another folder.
    pub fn files_in(mut self, folder: &Path) -> Plan {
        self.files = Some(folder.to_owned());
        self
    }

    /// Runs the nodes from another `flotilla` binary.
    pub fn binary(mut self, path: &Path) -> Plan {
        self.binary = Some(path.to_owned());
        self
    }

    /// Adds arguments for `flotilla dev`.
    pub fn arguments(mut self, arguments: &[&str]) -> Plan {
        self.arguments.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        self
    }

    /// Adds a TOML fragment to a node's `conf.d`.
    pub fn configure(mut self, node: usize, toml: &str) -> Plan {
        self.settings.push((node, toml.to_owned()));
        self
    }

    pub fn configure_all(mut self, toml: &str) -> Plan {
        self.settings.extend((1..=self.nodes).map(|node| (node, toml.to_owned())));
        self
    }

    /// Makes the cluster use ports that the caller has already reserved. Also adds `settings`, which are pairs of a
    /// node number and TOML that may refer to those ports.
    pub fn on(mut self, ports: Ports, settings: Vec<(usize, String)>) -> Plan {
        self.ports = Some(ports);
        self.settings.extend(settings);
        self
    }

    /// Adds a file system of `mib` MiB at a path under the lab's folder.
    pub fn mount(mut self, path: &str, mib: u32) -> Plan {
        self.mounts.push((path.to_owned(), mib));
        self
    }

    /// Starts the test cluster with `flotilla dev`, and waits until that command prints `ready`.
    pub async fn start(self) -> Result<Lab> {
        let mut site = Site::claim_in(&self.parent, self.ports)?;
        if let Some(folder) = &self.files {
            std::os::unix::fs::symlink(folder, site.files())?;
        }
        let mut mounts = Vec::new();
        for (path, mib) in &self.mounts {
            mounts.push((path.clone(), Mount::at(&site.folder().join(path), *mib)?));
        }
        for (node, toml) in &self.settings {
            let conf_d = site.folder().join(format!("node{node}/conf.d"));
            std::fs::create_dir_all(&conf_d)?;
            let number = std::fs::read_dir(&conf_d)?.count();
            std::fs::write(conf_d.join(format!("{number}-lab.toml")), toml)?;
        }
        let binary = self.binary.map_or_else(binary, Ok)?;
        let dev = Dev::start(&binary, site.folder(), self.nodes, site.port_offset(), &self.arguments).await;
        Ok(Lab { dev: dev.inspect_err(|_| site.keep())?, mounts, site })
    }
}
