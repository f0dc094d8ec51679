//! A node's configuration. Later layers win: defaults, the file, `conf.d/*.toml`, `FLOTILLA_SECTION__KEY`, flags.
//!
//! Unknown keys are refused. Secrets are never values: keys that end in `_file` point to them.

mod actions;
mod check;
pub mod command;
pub mod directory;
mod ftp;
mod history;
mod join;
mod layers;
mod literal_values;
mod new_file;
mod notifier;
mod parse;
mod port_range;
mod portal;
pub mod preflight;
mod problem;
mod quota;
mod refusals;
mod rules;
pub mod service_user;
mod sftp;
mod show;
mod sign_on;
mod storage;
#[cfg(test)]
mod tests;
mod type_errors;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use flotilla_api::{AddressHeader, TrustedProxies};
use flotilla_raft::StoreChoice;
pub use flotilla_ssh::{Listen, ProxyProtocol};
pub use flotilla_vfs::Durability;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::actions::{ActionsSection, KNOWN_ACTIONS};
pub use self::check::misread_values;
pub use self::ftp::{FtpSection, FtpTlsSection};
pub use self::join::JoinSection;
pub use self::layers::Layers;
#[cfg(test)]
use self::layers::Origin;
pub use self::new_file::{NewFile, listener, storage_folder};
pub use self::notifier::{MailSection, MailTls, ReceiverSection};
pub use self::port_range::PortRange;
pub use self::portal::{PortalSection, is_site_address};
pub use self::sftp::{SftpSection, identification_flaw};
pub use self::show::flat;
pub use self::sign_on::SignOnSection;
pub use self::storage::{StorageSection, StoresSection};

/// The default configuration path, used by the package and by `init`.
pub const DEFAULT_CONFIG_PATH: &str = "/etc/flotilla/flotilla.toml";

/// The configuration of a node.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// This node's name and data folder.
    pub node: NodeSection,
    /// The connections between the nodes.
    #[serde(default)]
    pub peers: PeersSection,
    /// Lets [nodes join by themselves](cluster.md#nodes-that-join-by-themselves). Give all nodes the same section.
    pub join: Option<JoinSection>,
    /// The SFTP server. Its timeouts, penalties, limits and upload rules also apply to FTP and the portal.
    #[serde(default)]
    pub sftp: SftpSection,
    /// The [FTP server](ftp.md). It trusts the proxies of `sftp.trusted_proxies`.
    pub ftp: Option<FtpSection>,
    /// The [portal](portal.md) for partners.
    pub portal: Option<PortalSection>,
    /// The [hook](actions.md) for file operations.
    #[serde(default)]
    pub actions: ActionsSection,
    /// Serves the users of this machine's sshd, as [Behind sshd](subsystem.md) describes. It is off without this
    /// section.
    pub subsystem: Option<SubsystemSection>,
    /// The listener for [administration](administer.md).
    #[serde(default)]
    pub admin: AdminSection,
    /// The listener for a load balancer's health checks.
    #[serde(default)]
    pub health: HealthSection,
    /// The replicated log.
    #[serde(default)]
    pub raft: RaftSection,
    /// The node's [log](logs.md).
    #[serde(default)]
    pub log: LogSection,
    /// Settings for all [object stores](object-storage.md).
    #[serde(default)]
    pub stores: StoresSection,
    /// The periodic [quota scans](operate.md#quota-scans).
    #[serde(default)]
    pub quota: quota::QuotaSection,
    /// The clock and the schedule of [users' rules](rules.md).
    #[serde(default)]
    pub rules: rules::RulesSection,
    /// The [history](history.md) that this node keeps.
    #[serde(default)]
    pub history: history::HistorySection,
    /// The storages, at least one. A user without `home_dir` gets a home in the first. All nodes must reach the same
    /// files. A storage is a folder, or an [object store](object-storage.md) if it has `s3`, `azure`, `swift` or
    /// `tahoe`.
    #[serde(default)]
    pub storage: Vec<StorageSection>,
    /// The [hooks and servers that check logins](directories.md), in the order in which they are asked about an unknown
    /// name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub directory: Vec<directory::DirectorySection>,
    /// The programs and URLs that [automations](automations.md) may call.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub receiver: Vec<ReceiverSection>,
    /// The server through which [automations](automations.md) send mail.
    pub mail: Option<MailSection>,
}

impl Config {
    /// Returns the `[ftp]` section if it has a listener.
    pub fn served_ftp(&self) -> Option<&FtpSection> {
        self.ftp.as_ref().filter(|ftp| !ftp.listen.is_empty())
    }

    /// Returns the `[portal]` section if it has a listener.
    pub fn served_portal(&self) -> Option<&PortalSection> {
        self.portal.as_ref().filter(|portal| !portal.listen.is_empty())
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeSection {
    /// If set, the data folder must belong to this node id. The cluster assigns ids and never reuses them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// The node's name, which is unique in the cluster. Default: the host's name.
    #[serde(default)]
    pub name: String,
    /// The folder for the node's identity, Raft log, snapshots and history. `init` or `join` creates it. It must be on
    /// a local file system, and only one process may use it.
    pub data: PathBuf,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PeersSection {
    /// If set, the data folder must belong to this cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The address for the other nodes, which connect with mutual TLS.
    pub listen: SocketAddr,
    /// The `host:port` at which the other nodes reach this one. Default: `listen`. A node that listens on 0.0.0.0 needs
    /// it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advertise: Option<String>,
    /// The lifetime of this node's certificate. It is renewed when a third remains.
    pub certificate_hours: u64,
    /// Overrides the advertised addresses of other nodes. Maps a node id to `host:port`.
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
    /// Returns the advertised peer address.
    pub fn address(&self) -> String {
        self.advertise.clone().unwrap_or_else(|| self.listen.to_string())
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AdminSection {
    /// The console, REST, gRPC, metrics and health on one listener. Anything but loopback needs `[admin.tls]`.
    pub listen: SocketAddr,
    /// The minimum number of characters in a new user or admin password. Hashes and imports are not checked.
    pub min_password_length: usize,
    /// With `true`, an admin's own API keys need its `allow_api_key_auth`, as in SFTPGo. Without the key, they work until
    /// that option is turned off. `false` is refused.
    pub revoke_as_sftpgo: Option<bool>,
    /// Serves the web console at `/web/admin`.
    pub console: bool,
    /// How long a login to the console lasts, from 1 to 720 hours.
    pub console_hours: u64,
    /// The address at which browsers open the console, such as `https://admin.example.com`. Sign-on needs it.
    pub public_url: String,
    /// [Single sign-on](sign-on.md) for the console.
    pub sign_on: Option<flotilla_sign_on::Settings>,
    /// The addresses or CIDR ranges of [proxies](operate.md#admins-behind-a-proxy). They must name each client in
    /// `proxy_header`.
    pub trusted_proxies: Vec<String>,
    /// `proxy-protocol` for proxies that pass TCP through, or `x-forwarded-for` for HTTP proxies.
    pub proxy_header: AddressHeader,
    /// [TLS for the listener](configuration.md#tls-for-administration). An empty section uses this node's certificate
    /// from the cluster's CA.
    pub tls: Option<AdminTlsSection>,
}

impl AdminSection {
    pub fn proxies(&self) -> Result<TrustedProxies> {
        Ok(TrustedProxies { addresses: sftp::ranges(&self.trusted_proxies)?, header: self.proxy_header })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AdminTlsSection {
    /// PEM chain of your own certificate, leaf first. Requires `key_file`.
    pub certificate_file: Option<PathBuf>,
    /// PEM private key of that certificate, readable by its owner only.
    pub key_file: Option<PathBuf>,
    /// Addresses and DNS names for the node's certificate, in addition to those of `admin.listen` and
    /// `peers.advertise`.
    pub names: Vec<String>,
    /// PEM file of the CAs trusted for client certificates. The subject's common name selects the admin, or else the
    /// token, whose permissions the caller gets. If unset, client certificates are not accepted.
    pub client_ca_file: Option<PathBuf>,
    /// Refuses connections without a client certificate.
    pub require_client_certificate: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct HealthSection {
    /// A plain listener with `/livez`, `/readyz` and `/healthz` only, for load balancers. A proxy in any
    /// `trusted_proxies` may begin a check with a PROXY header.
    pub listen: Option<SocketAddr>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RaftSection {
    /// The [storage engine of the log](configuration.md#sled-or-redb). It cannot be changed for an existing data
    /// folder.
    pub store: StoreChoice,
    /// The number of new log entries after which a snapshot is written and the log is purged.
    pub snapshot_entries: u64,
    /// The size of new log entries after which a snapshot is written and the log is purged.
    pub snapshot_bytes: u64,
    /// The number of entries before a snapshot that are retained for lagging followers. A follower that lags further
    /// receives the snapshot.
    pub keep_entries: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct LogSection {
    /// `error`, `warn`, `info`, `debug`, or a tracing filter.
    pub level: String,
    /// A file to append JSON lines to; standard error if absent.
    pub file: Option<PathBuf>,
    /// Logs each REST and gRPC request with its caller, address, route, status and duration.
    pub requests: bool,
    /// With `sftpgo-0.9`, log lines about files use that version's sender names, such as `SFTPUpload`. Each admin
    /// request also gets an `httpd` line.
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
    /// The Unix socket through which `flotilla subsystem` reaches the node.
    pub socket: PathBuf,
    /// System users with a lower uid are refused.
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
        AdminSection {
            listen: SocketAddr::from(([127, 0, 0, 1], 8080)),
            min_password_length: 0,
            revoke_as_sftpgo: None,
            console: true,
            console_hours: 12,
            public_url: String::new(),
            sign_on: None,
            trusted_proxies: Vec::new(),
            proxy_header: AddressHeader::default(),
            tls: None,
        }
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

/// A parsed configuration, and the file, variable or flag that set each value.
#[derive(Debug)]
pub struct LoadedConfig {
    pub config: Config,
    pub layers: Layers,
}

/// Options that select a configuration.
#[derive(Clone, Debug, clap::Args)]
pub struct ConfigArgs {
    /// The node's configuration file. `conf.d/*.toml` in its folder and FLOTILLA_SECTION__KEY variables override it.
    #[arg(long, default_value = DEFAULT_CONFIG_PATH)]
    pub config: PathBuf,
    /// Overrides a key in all other sources, as in `log.level=debug`. Can be repeated.
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    pub set: Vec<String>,
}

impl ConfigArgs {
    /// Selects `file`, with no `--set` overrides.
    pub fn of(file: &Path) -> ConfigArgs {
        ConfigArgs { config: file.to_owned(), set: Vec::new() }
    }

    /// Merges the configuration files, environment variables and `--set` flags, and validates the values. Does not
    /// check the files that those values point to.
    pub fn load(&self) -> Result<LoadedConfig> {
        let mut environment = Vec::new();
        for (name, value) in std::env::vars_os() {
            let name = name.to_string_lossy().into_owned();
            if name.starts_with("FLOTILLA_") && name.contains("__") {
                let value = value.into_string().ok().with_context(|| format!("the variable {name} is not UTF-8"))?;
                environment.push((name, value));
            }
        }
        load(&self.config, environment.into_iter(), &self.set)
    }
}

fn load(file: &Path, environment: impl Iterator<Item = (String, String)>, flags: &[String]) -> Result<LoadedConfig> {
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
    Ok(LoadedConfig { config: parse::parse(&layers)?, layers })
}
