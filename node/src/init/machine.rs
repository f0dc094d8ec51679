//! The options that `init` and `join` share, and the configuration file that they write.

use std::fs::Permissions;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::config::{Config, ConfigArgs, DEFAULT_CONFIG_PATH, NewFile, listener, storage_folder};
use crate::owner;

const DEFAULT_DATA: &str = "/var/lib/flotilla/data";
const DEFAULT_FOLDER: &str = "/srv/flotilla";
const DEFAULT_SFTP_PORT: u16 = 2022;
/// The example configuration that the package installs.
const EXAMPLE: &str = "/usr/share/doc/flotilla/examples/flotilla.toml";

/// Options shared by `init` and `join`.
#[derive(clap::Args)]
pub struct MachineArgs {
    /// The node's configuration file. If it does not exist, it is written from the options below.
    #[arg(long, default_value = DEFAULT_CONFIG_PATH)]
    pub config: PathBuf,
    /// Data folder for the identity, the log and snapshots. It must be empty or absent, and on a local file system.
    /// Default: /var/lib/flotilla/data.
    #[arg(long)]
    data: Option<PathBuf>,
    /// The node's name. Default: the host name.
    #[arg(long)]
    name: Option<String>,
    /// Listen address for the other nodes, which must be able to reach it. Default for `init`: 127.0.0.1:8082.
    #[arg(long)]
    peer: Option<SocketAddr>,
    /// Listen address for the admin API. Default: 127.0.0.1:8080.
    #[arg(long)]
    admin: Option<SocketAddr>,
    /// Listen address for SFTP. Default: 0.0.0.0:2022.
    #[arg(long)]
    sftp: Option<SocketAddr>,
    /// A folder for the users' files. Can be repeated. Must be the same on all nodes. Default: files=/srv/flotilla.
    #[arg(long, value_name = "NAME=PATH")]
    storage: Vec<String>,
}

/// A valid configuration. If it is new, its file has a temporary name until the data folder is ready.
pub struct Prepared {
    pub config: Config,
    temporary: Option<TemporaryFile>,
    /// Whether nobody has named a storage.
    has_default_folder: bool,
}

/// A file that is removed on drop, unless it was renamed.
struct TemporaryFile(PathBuf);

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

impl MachineArgs {
    /// Fails if a new file would get the default peer address, which no other machine can reach.
    pub fn require_peer(&self) -> Result<()> {
        if self.config.exists() || self.peer.is_some() {
            return Ok(());
        }
        let example = if Path::new(EXAMPLE).exists() {
            format!("copy {EXAMPLE} there and write this machine's addresses into it")
        } else {
            "write it (docs/configuration.md)".to_owned()
        };
        bail!("{} does not exist: {example}, or give --peer", self.config.display())
    }

    /// Loads the configuration file. If it does not exist, makes one from the options and the `translated` settings.
    pub fn prepare(&self, translated: Option<NewFile>) -> Result<Prepared> {
        let is_translated = translated.is_some();
        let mut file = self.with_options(translated.unwrap_or_default())?;
        if self.config.exists() {
            ensure!(
                file == NewFile::default(),
                "{} exists: change it there instead of giving --data, --name, --peer, --admin, --sftp or --storage",
                self.config.display()
            );
            let config = ConfigArgs::of(&self.config).load()?.config;
            return Ok(Prepared { config, temporary: None, has_default_folder: false });
        }

        // A node has no defaults for these three keys.
        if !file.has("node.data") {
            file.set("node.data", DEFAULT_DATA);
        }
        if !file.has("sftp.listen") {
            file.push("sftp.listen", listener((Ipv4Addr::UNSPECIFIED, DEFAULT_SFTP_PORT).into()));
        }
        let is_unnamed = !file.has("storage");
        if is_unnamed {
            file.push("storage", storage_folder("files", DEFAULT_FOLDER));
        }

        let temporary = TemporaryFile(self.config.with_extension("toml.new"));
        let path = &temporary.0;
        write_private(path, &file.text())
            .with_context(|| format!("writing {}; nothing else was done yet. Do it as root", path.display()))?;
        let loaded = ConfigArgs::of(path).load()?;

        // The service's user must be able to read the file. A translated hook's URL may hold a password.
        if is_translated && rustix::process::geteuid().is_root() {
            chown(path, None, Some(owner::of(&loaded.config.node.data)?.gid()))?;
        }
        std::fs::set_permissions(path, Permissions::from_mode(if is_translated { 0o640 } else { 0o644 }))?;

        // A file in `conf.d` may name the storages.
        let has_default_folder = is_unnamed && loaded.layers.is_set_in("storage", path);
        Ok(Prepared { config: loaded.config, temporary: Some(temporary), has_default_folder })
    }

    fn with_options(&self, mut file: NewFile) -> Result<NewFile> {
        if let Some(data) = &self.data {
            file.set("node.data", data.to_str().context("--data is not UTF-8")?);
        }
        if let Some(name) = &self.name {
            file.set("node.name", name.as_str());
        }
        for (key, address) in [("peers.listen", self.peer), ("admin.listen", self.admin)] {
            if let Some(address) = address {
                file.set(key, address.to_string());
            }
        }

        if let Some(address) = self.sftp {
            let mut listeners = file.get("sftp.listen").and_then(toml::Value::as_array).cloned().unwrap_or_default();
            match listeners.first_mut() {
                // A translated listener goes on requiring its PROXY header.
                Some(first) => first["address"] = address.to_string().into(),
                None => listeners.push(listener(address).into()),
            }
            file.set("sftp.listen", listeners);
        }

        let mut storages = Vec::new();
        for text in &self.storage {
            let (name, path) = text.split_once('=').with_context(|| format!("--storage {text}: expected NAME=PATH"))?;
            storages.push(storage_folder(name, path));
        }
        if !storages.is_empty() {
            file.set("storage", storages);
        }
        Ok(file)
    }
}

impl Prepared {
    /// Makes the default storage for the service's user. A named folder is never made, because it may be a share that
    /// is not mounted. For the same reason, an existing folder keeps its owner.
    pub fn make_default_folder(&self) -> Result<()> {
        let folder = Path::new(DEFAULT_FOLDER);
        if !self.has_default_folder || folder.symlink_metadata().is_ok() {
            return Ok(());
        }

        std::fs::create_dir_all(folder)
            .with_context(|| format!("making {DEFAULT_FOLDER}. Do it as root, or give --storage"))?;
        if rustix::process::geteuid().is_root() {
            let service = owner::of(&self.config.node.data)?;
            chown(folder, Some(service.uid()), Some(service.gid()))?;
        }
        Ok(std::fs::set_permissions(folder, Permissions::from_mode(0o750))?)
    }

    /// Gives a new file its name.
    pub fn commit(&self, file: &Path) -> Result<()> {
        let Some(TemporaryFile(temporary)) = &self.temporary else { return Ok(()) };
        std::fs::rename(temporary, file).with_context(|| format!("writing {}", file.display()))
    }
}

fn write_private(file: &Path, text: &str) -> std::io::Result<()> {
    if let Some(folder) = file.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let mut out = std::fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(file)?;
    out.write_all(text.as_bytes())?;
    out.sync_all()
}
