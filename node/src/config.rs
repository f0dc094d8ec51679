//! Configuration: defaults < file < `conf.d/*.toml` beside it < `FLOTILLA_SECTION__KEY` < flags. Unknown keys are refused.
//! Secrets are only ever named by keys that end with `_file`.

mod actions;
mod check;
pub mod command;
mod kind;
mod layers;
mod look;
mod parse;
mod problem;
mod quota;
pub mod secret_file;
pub mod service_user;
mod sftp;
mod show;
mod storage;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::Result;
use flotilla_raft::StoreChoice;
pub use flotilla_ssh::{Listen, ProxyProtocol};
pub use flotilla_vfs::Durability;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::actions::ActionsSection;
pub use self::layers::Layers;
#[cfg(test)]
use self::layers::Origin;
pub use self::sftp::SftpSection;
pub use self::show::flat;
pub use self::storage::{StorageSection, StoresSection};

/// Where the package and `init` put a machine's configuration.
pub const INSTALLED: &str = "/etc/flotilla/flotilla.toml";

/// Everything a node reads at start.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    pub node: NodeSection,
    #[serde(default)]
    pub peers: PeersSection,
    #[serde(default)]
    pub sftp: SftpSection,
    #[serde(default)]
    pub actions: ActionsSection,
    /// With this section the node serves `flotilla subsystem`, for users whom this machine's sshd lets in.
    pub subsystem: Option<SubsystemSection>,
    #[serde(default)]
    pub admin: AdminSection,
    #[serde(default)]
    pub health: HealthSection,
    #[serde(default)]
    pub raft: RaftSection,
    #[serde(default)]
    pub log: LogSection,
    #[serde(default)]
    pub stores: StoresSection,
    #[serde(default)]
    pub quota: quota::QuotaSection,
    /// At least one; a user without `home_dir` lives under the first.
    #[serde(default)]
    pub storage: Vec<StorageSection>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeSection {
    /// If given, the data folder must be that node's. Node ids come from the log and are never reused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    #[serde(default)]
    pub name: String,
    /// Identity, Raft log, snapshots: what `init` or `join` made. One process per folder, on a local file system.
    pub data: PathBuf,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PeersSection {
    /// If given, the data folder must be of that cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    pub listen: SocketAddr,
    /// `host:port` at which the other nodes reach this one; `listen` if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advertise: Option<String>,
    /// This node's certificate is made anew when a third of this is left.
    pub certificate_hours: u64,
    /// Node id to `host:port`, for nodes that this one reaches elsewhere than where they say.
    pub routes: BTreeMap<String, String>,
}

impl Default for PeersSection {
    fn default() -> Self {
        PeersSection {
            cluster_id: None,
            listen: SocketAddr::from(([127, 0, 0, 1], 8082)),
            advertise: None,
            certificate_hours: 30 * 24,
            routes: BTreeMap::new(),
        }
    }
}

impl PeersSection {
    /// Where the other nodes reach this one.
    pub fn address(&self) -> String {
        self.advertise.clone().unwrap_or_else(|| self.listen.to_string())
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AdminSection {
    /// REST, gRPC, metrics and health on one listener. Anything but loopback needs `[admin.tls]`.
    pub listen: SocketAddr,
    /// Characters that a new password of a user or an admin must have. Hashes and imports are not checked.
    pub min_password_length: usize,
    /// TLS for the listener. An empty section serves this node's certificate of the cluster's CA.
    pub tls: Option<AdminTlsSection>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AdminTlsSection {
    /// PEM chain of a certificate of your own, the node's own first. Goes with `key_file`.
    pub certificate_file: Option<PathBuf>,
    /// PEM private key of that certificate, readable by its owner only.
    pub key_file: Option<PathBuf>,
    /// Further addresses and DNS names for the node's own certificate, beside those of `admin.listen` and `peers.advertise`.
    pub names: Vec<String>,
    /// PEM certificates of the CAs whose client certificates are believed: the subject's common name is the name of the
    /// admin, or else of the token, whose permissions the caller has. Absent: callers show tokens only.
    pub client_ca_file: Option<PathBuf>,
    /// Refuse connections without a client certificate, too.
    pub require_client_certificate: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct HealthSection {
    /// A plain listener with `/livez` and `/readyz` only, for load balancers.
    pub listen: Option<SocketAddr>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RaftSection {
    /// The engine that keeps the log: `sled` or `redb`. A data folder stays with the one that began it.
    pub store: StoreChoice,
    /// A snapshot is written, and the log purged, after this many entries since the last one …
    pub snapshot_entries: u64,
    /// … or this many bytes of them.
    pub snapshot_bytes: u64,
    /// Entries kept behind a snapshot for followers that were away; one that missed more gets the snapshot.
    pub keep_entries: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct LogSection {
    /// `error`, `warn`, `info`, `debug`, or a tracing filter.
    pub level: String,
    /// A file to append JSON lines to; standard error if absent.
    pub file: Option<PathBuf>,
    /// A line for each REST and gRPC request: who, from where, route, status, time taken.
    pub requests: bool,
    /// `sftpgo-0.9`: lines about files have that version's senders, such as `SFTPUpload`.
    pub compat: Option<LogCompat>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
pub enum LogCompat {
    #[serde(rename = "sftpgo-0.9")]
    Sftpgo09,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SubsystemSection {
    pub socket: PathBuf,
    /// Accounts with a smaller uid are the system's own, and are refused.
    pub min_uid: u32,
    /// The only folder that `flotilla subsystem -d` may name. Any user can run that command.
    pub base_home_dir: Option<PathBuf>,
}

impl Default for SubsystemSection {
    fn default() -> Self {
        SubsystemSection { socket: "/run/flotilla/subsystem.sock".into(), min_uid: 1_000, base_home_dir: None }
    }
}

impl Default for AdminSection {
    fn default() -> Self {
        AdminSection { listen: SocketAddr::from(([127, 0, 0, 1], 8080)), min_password_length: 0, tls: None }
    }
}

impl Default for RaftSection {
    fn default() -> Self {
        RaftSection {
            store: StoreChoice::default(),
            snapshot_entries: flotilla_raft::Config::SNAPSHOT_ENTRIES,
            snapshot_bytes: flotilla_raft::Config::SNAPSHOT_BYTES,
            keep_entries: flotilla_raft::Config::KEEP_ENTRIES,
        }
    }
}

impl Default for LogSection {
    fn default() -> Self {
        LogSection { level: "info".into(), file: None, requests: false, compat: None }
    }
}

/// A configuration with where each value came from.
#[derive(Debug)]
pub struct Loaded {
    pub config: Config,
    pub layers: Layers,
}

/// Where a configuration is read from.
#[derive(Clone, Debug, clap::Args)]
pub struct ConfigArgs {
    /// The node's configuration file; `conf.d/*.toml` beside it and FLOTILLA_SECTION__KEY are laid over it.
    #[arg(long)]
    pub config: PathBuf,
    /// Sets a key over everything else, as `log.level=debug`. Can be given several times.
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    pub set: Vec<String>,
}

impl ConfigArgs {
    /// Without flags.
    pub fn of(file: &Path) -> ConfigArgs {
        ConfigArgs { config: file.to_owned(), set: Vec::new() }
    }

    /// Reads all layers, in their order, and checks what can be checked without looking at other files.
    pub fn load(&self) -> Result<Loaded> {
        let environment = std::env::vars().filter(|(name, _)| name.starts_with("FLOTILLA_") && name.contains("__"));
        load(&self.config, environment, &self.set)
    }
}

fn load(file: &Path, environment: impl Iterator<Item = (String, String)>, flags: &[String]) -> Result<Loaded> {
    let mut layers = Layers::default();
    layers.file(file)?;
    for extra in layers::conf_d(file)? {
        layers.file(&extra)?;
    }
    for (name, value) in environment {
        layers.environment(&name, &value)?;
    }
    for flag in flags {
        layers.flag(flag)?;
    }
    Ok(Loaded { config: parse::parse(&layers)?, layers })
}
