//! A node's identity: the files under `identity/` in its data folder, created atomically by `init` or `join`.
//!
//! The node's certificate is renewed in place. Its key never changes.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use flotilla_raft::roster::{Roster, Voucher};
use serde::{Deserialize, Serialize};

use crate::secrets::Keyring;

const FOLDER: &str = "identity";
const MEMBER: &str = "member.json";
const CA: &str = "ca.pem";
const CERTIFICATE: &str = "node.pem";
const KEY: &str = "node.key";
const CLUSTER_KEY: &str = "cluster.key";
const BOOTSTRAP: &str = "bootstrap.json";

/// The node's membership data, stored in `member.json`.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    pub cluster_id: String,
    pub node: u64,
    /// Whether this node created the cluster.
    pub founder: bool,
    /// The cluster's members at the time this node joined. `None` on the node that created the cluster.
    pub roster: Option<Roster>,
    pub voucher: Option<Voucher>,
}

/// The certificates, keys and membership data of a new node, to be written to its data folder.
pub struct NewIdentity {
    pub member: Member,
    pub ca_pem: String,
    pub certificate_pem: String,
    pub key_pem: String,
    pub cluster_keys: String,
    /// The JSON with a new cluster's initial tokens and secrets. Only the node that creates the cluster has it.
    pub bootstrap: Option<String>,
}

/// A node's identity, as read from its data folder.
pub struct Identity {
    folder: PathBuf,
    pub member: Member,
    pub ca_pem: String,
    pub certificate_pem: String,
    pub key_pem: String,
}

impl Identity {
    /// Reads the identity. If there is none, the error explains how to create one.
    pub fn open(data: &Path) -> Result<Identity> {
        let folder = data.join(FOLDER);
        if !folder.is_dir() {
            bail!(
                "data folder {} belongs to no cluster yet: run `flotilla init` to make one, or `flotilla join \
                 --join-token-file FILE` with a token from `flotilla cluster token`",
                data.display()
            );
        }
        let read = |name: &str| read(&folder.join(name));
        let member = serde_json::from_str(&read(MEMBER)?).with_context(|| format!("{}/{MEMBER}", folder.display()))?;
        let (ca_pem, certificate_pem, key_pem) = (read(CA)?, read(CERTIFICATE)?, read(KEY)?);
        Ok(Identity { member, ca_pem, certificate_pem, key_pem, folder })
    }

    /// Fails if the folder contains any data of a node.
    pub fn refuse_used(data: &Path) -> Result<()> {
        if let Ok(found) = Identity::open(data) {
            bail!(
                "data folder {} is node {} of cluster {} already: start its service, \
                 or give an empty folder",
                data.display(),
                found.member.node,
                found.member.cluster_id
            );
        }
        for leftover in ["log", "snapshots", "START", "CLUSTER"] {
            ensure!(
                !data.join(leftover).exists(),
                "data folder {} holds {leftover} of an earlier node: give an empty folder",
                data.display()
            );
        }
        Ok(())
    }

    /// Saves a new node's identity in the data folder `data`. The files are written to a temporary folder, which is
    /// then renamed into place.
    pub fn write(data: &Path, new: &NewIdentity) -> Result<()> {
        let temporary = data.join("identity.new");
        let _ = std::fs::remove_dir_all(&temporary);
        std::fs::create_dir_all(&temporary).with_context(|| format!("making {}", temporary.display()))?;
        let member = serde_json::to_string_pretty(&new.member)?;
        let mut files = vec![
            (MEMBER, &member),
            (CA, &new.ca_pem),
            (CERTIFICATE, &new.certificate_pem),
            (KEY, &new.key_pem),
            (CLUSTER_KEY, &new.cluster_keys),
        ];
        files.extend(new.bootstrap.as_ref().map(|bootstrap| (BOOTSTRAP, bootstrap)));
        for (name, content) in files {
            replace_private(&temporary.join(name), content.as_bytes())?;
        }
        let folder = data.join(FOLDER);
        std::fs::rename(&temporary, &folder).with_context(|| format!("making {}", folder.display()))?;
        std::fs::File::open(data).and_then(|dir| dir.sync_all()).with_context(|| format!("syncing {}", data.display()))
    }

    pub fn keyring(&self) -> Result<Keyring> {
        Keyring::load(&self.folder.join(CLUSTER_KEY))
    }

    pub fn bootstrap_file(&self) -> PathBuf {
        self.folder.join(BOOTSTRAP)
    }

    /// Stores a renewed certificate.
    pub fn store_certificate(&self, certificate_pem: &str) -> Result<()> {
        replace_private(&self.folder.join(CERTIFICATE), certificate_pem.as_bytes())
    }
}

fn read(file: &Path) -> Result<String> {
    std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))
}

/// Returns the path of the node's certificate.
pub fn certificate_file(data: &Path) -> PathBuf {
    data.join(FOLDER).join(CERTIFICATE)
}

/// Returns the path of the CA's certificate.
pub fn ca_file(data: &Path) -> PathBuf {
    data.join(FOLDER).join(CA)
}

pub fn cluster_key_file(data: &Path) -> PathBuf {
    data.join(FOLDER).join(CLUSTER_KEY)
}

/// Replaces a file atomically and durably, with mode 0600.
pub fn replace_private(file: &Path, content: &[u8]) -> Result<()> {
    let temporary = file.with_extension("new");
    let write = || -> std::io::Result<()> {
        let _ = std::fs::remove_file(&temporary);
        let mut out = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
        out.write_all(content)?;
        out.sync_all()?;
        std::fs::rename(&temporary, file)?;
        std::fs::File::open(file.parent().unwrap_or(Path::new("/")))?.sync_all()
    };
    write().with_context(|| format!("writing {}", file.display()))
}
