//! The `[sftp]` section, which configures the SSH server. Most defaults come from the server's own configuration types.

use std::time::Duration;

use anyhow::{Context, Result};
use flotilla_auth::Cidr;
use flotilla_model::UploadMode;
use flotilla_session::CoreConfig;
use flotilla_ssh::{AlgorithmList, Algorithms, Limits, ListError, Listen, Offer, PenaltyRules, Program};
use flotilla_vfs::Durability;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::check::ProblemCollector;

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct SftpSection {
    /// The listeners.
    pub listen: Vec<Listen>,
    /// The `HOST` or `HOST:PORT` that partners connect to, such as the balancer's. The console shows it in a partner's
    /// connection details.
    pub public_address: String,
    /// Addresses or CIDR ranges whose PROXY headers are trusted.
    pub trusted_proxies: Vec<String>,
    /// The [algorithms](compatibility.md#algorithms) to offer. `default` offers those for older clients last, and
    /// `strict` omits them.
    pub algorithms: Algorithms,
    /// Changes the key exchanges of `algorithms`. `+NAME` adds one, `-NAME` removes one, and plain names replace all.
    pub kex_algorithms: Vec<String>,
    /// Changes the ciphers in the same way.
    pub ciphers: Vec<String>,
    /// Changes the MACs in the same way.
    pub macs: Vec<String>,
    /// Changes the algorithms with which host keys and users' keys sign, in the same way.
    pub signature_algorithms: Vec<String>,
    /// Whether clients may ask for compression after their login.
    pub compression: bool,
    /// The time for a login. It is 30 s at most while `startups_begin` or more connections are logging in.
    pub login_grace_seconds: u64,
    /// The server's name after `SSH-2.0-`, of at most 245 printable ASCII characters. The default reveals no library or
    /// version.
    pub identification: String,
    /// A text of at most 4,096 bytes that SSH and FTP clients get before the login.
    pub login_banner: String,
    /// Whether a login may begin with a keyboard-interactive prompt for the password. Later steps may always use one.
    pub keyboard_interactive: bool,
    /// Minutes without a request or a transfer after which a session ends. 0: never.
    pub idle_timeout: u32,
    /// The most connections that this node accepts.
    pub max_connections: usize,
    /// Once this many connections are logging in, the node begins to drop new ones. It drops only those from addresses
    /// that have 8 or more such connections.
    pub startups_begin: usize,
    /// The share of those new connections that is dropped at `startups_begin`. It rises to 100 at `startups_full`.
    pub startups_percent: u32,
    /// Once this many connections are logging in, the node drops all new ones.
    pub startups_full: usize,
    /// The most connections that may be logging in from one address. An IPv6 /64 counts as one address.
    pub startups_per_source: usize,
    /// Temporary [bans](bans.md) for addresses whose connections fail.
    pub penalties: PenaltiesSection,
    /// With `close`, a file is on disk before CLOSE is answered. With `none`, the node does not wait for the disk, like
    /// OpenSSH. A power failure of the storage may then undo acknowledged uploads and removals, and leave a user over
    /// quota.
    pub durability: Durability,
    /// [When an upload becomes visible](transfers.md#choose-a-mode), numbered as in SFTPGo. 0: at OPEN. 1: at CLOSE, and
    /// resumes are refused. 2: at CLOSE, and resumes are allowed. A user's or group's `upload_mode` replaces it.
    #[schemars(range(max = 2))]
    pub upload_mode: u8,
    /// How long an interrupted upload can be resumed.
    pub keep_hours: u32,
    /// How changes of mode, owner and times are handled, numbered as in SFTPGo. 0 and 2: applied. 1: answered with OK,
    /// but ignored.
    #[schemars(range(max = 2))]
    pub setstat_mode: u8,
    /// Creates an upload's missing parent folders, if the user has `create_dirs`.
    pub create_missing_folders: bool,
    /// Lets SFTP's plain RENAME replace a file, as SFTPGo's does, if the user has `overwrite`. `posix-rename` and FTP's
    /// RNTO always do.
    pub rename_replaces: bool,
    /// The umask for new files and folders, as three or four octal digits up to `077`. Without it, the umask is `022`.
    /// The process's umask then applies to folders too, and a folder's default ACL replaces both.
    pub umask: Option<String>,
    /// The [commands](compatibility.md#scp-and-commands) that clients may run over SSH.
    pub commands: Vec<Program>,
    /// Whether uploads, downloads and commands enter the history. Those that an automation needs always do.
    pub file_events: bool,
    /// How long running transfers may continue after SIGTERM or `cluster drain` before the node ends them. At most an
    /// hour.
    pub drain_seconds: u32,
}

/// Temporary bans for addresses whose connections fail, like OpenSSH's `PerSourcePenalties`. Times are in seconds.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PenaltiesSection {
    /// The penalty for a connection that ends after wrong credentials.
    pub auth_failed_seconds: u64,
    /// The penalty for a connection that ends without a login attempt.
    pub no_auth_seconds: u64,
    /// The penalty for a connection that reaches `login_grace_seconds`.
    pub grace_seconds: u64,
    /// The penalty for a connection that a crowded node has closed, because its login took too long.
    pub crowded_seconds: u64,
    /// The penalty for a connection that ends in a panic.
    pub crash_seconds: u64,
    /// An address is banned once its penalties add up to this time. The ban lasts until they expire.
    pub min_seconds: u64,
    /// The limit of an address's penalties together.
    pub max_seconds: u64,
    /// The number of addresses to track. 0 disables penalties.
    pub sources: usize,
    /// The addresses or CIDR ranges that get no penalty, and that only `startups_full` limits. List health checks, a
    /// balancer without the PROXY protocol, and addresses that many users share.
    pub exempt: Vec<String>,
}

impl Default for SftpSection {
    fn default() -> Self {
        let (limits, core) = (Limits::default(), CoreConfig::default());
        SftpSection {
            listen: Vec::new(),
            public_address: String::new(),
            trusted_proxies: Vec::new(),
            algorithms: Algorithms::default(),
            kex_algorithms: Vec::new(),
            ciphers: Vec::new(),
            macs: Vec::new(),
            signature_algorithms: Vec::new(),
            compression: true,
            identification: "Flotilla".to_owned(),
            login_banner: String::new(),
            keyboard_interactive: limits.keyboard_interactive,
            login_grace_seconds: limits.login_grace.as_secs(),
            idle_timeout: (limits.idle.as_secs() / 60) as u32,
            max_connections: limits.connections,
            startups_begin: limits.startups_begin,
            startups_percent: limits.startups_percent,
            startups_full: limits.startups_full,
            startups_per_source: limits.startups_per_source,
            penalties: PenaltiesSection::default(),
            durability: core.durability,
            setstat_mode: 0,
            create_missing_folders: core.create_missing_folders,
            rename_replaces: false,
            umask: None,
            commands: limits.commands,
            file_events: core.file_events,
            upload_mode: 1,
            keep_hours: (core.keep.as_secs() / 3_600) as u32,
            drain_seconds: limits.drain.as_secs() as u32,
        }
    }
}

impl Default for PenaltiesSection {
    fn default() -> Self {
        let rules = PenaltyRules::default();
        PenaltiesSection {
            auth_failed_seconds: rules.auth_failed.as_secs(),
            no_auth_seconds: rules.no_auth.as_secs(),
            grace_seconds: rules.grace.as_secs(),
            crowded_seconds: rules.crowded.as_secs(),
            crash_seconds: rules.crashed.as_secs(),
            min_seconds: rules.min.as_secs(),
            max_seconds: rules.max.as_secs(),
            sources: rules.sources,
            exempt: PenaltyRules::LOOPBACK.map(str::to_owned).into(),
        }
    }
}

impl SftpSection {
    pub fn core(&self) -> CoreConfig {
        CoreConfig {
            durability: self.durability,
            upload_mode: UploadMode::ALL[usize::from(self.upload_mode.min(2))],
            keep: Duration::from_hours(self.keep_hours.into()),
            ignore_attributes: self.setstat_mode == 1,
            create_missing_folders: self.create_missing_folders,
            file_events: self.file_events,
            ..CoreConfig::default()
        }
    }

    /// Returns each list of algorithms with its entries.
    fn lists(&self) -> impl Iterator<Item = (AlgorithmList, &Vec<String>)> {
        AlgorithmList::ALL.into_iter().zip([
            &self.kex_algorithms,
            &self.ciphers,
            &self.macs,
            &self.signature_algorithms,
        ])
    }

    pub fn offer(&self) -> Result<Offer> {
        let mut offer = Offer::from(self.algorithms);
        offer.compression = self.compression;
        self.lists().try_for_each(|(list, entries)| offer.set(list, self.algorithms, entries).context(list.key()))?;
        Ok(offer)
    }

    pub(super) fn check_algorithms(&self, found: &mut ProblemCollector<'_>) {
        for (list, entries) in self.lists() {
            let Err(error) = list.select(self.algorithms, entries) else { continue };
            let verb = if error == ListError::Empty { "keep one of" } else { "choose from" };
            found.note(
                list.key(),
                error.to_string(),
                format!("{verb} {}", Vec::from_iter(list.available()).join(", ")),
            );
        }
    }

    pub(super) fn warn_of_weak_algorithms(&self, found: &mut ProblemCollector<'_>) {
        for (list, entries) in self.lists() {
            for name in list.select(self.algorithms, entries).unwrap_or_default() {
                let Some(why) = list.weakness(name) else { continue };
                let remedy = format!("remove it once `flotilla login clients --uses {name}` lists nobody");
                found.note(list.key(), format!("{name} is weak: {why}"), remedy);
            }
        }
    }

    pub fn umask(&self) -> Option<u32> {
        u32::from_str_radix(self.umask.as_ref()?, 8).ok().filter(|mask| *mask <= 0o077)
    }

    pub fn trusted_proxies(&self) -> Result<Vec<Cidr>> {
        ranges(&self.trusted_proxies).context("sftp.trusted_proxies")
    }

    pub fn limits(&self) -> Result<Limits> {
        Ok(Limits {
            login_grace: Duration::from_secs(self.login_grace_seconds),
            connections: self.max_connections,
            idle: Duration::from_secs(u64::from(self.idle_timeout) * 60),
            startups_begin: self.startups_begin,
            startups_percent: self.startups_percent,
            startups_full: self.startups_full,
            startups_per_source: self.startups_per_source,
            penalties: self.penalties.rules()?,
            drain: Duration::from_secs(self.drain_seconds.into()),
            commands: self.commands.clone(),
            keyboard_interactive: self.keyboard_interactive,
            ..Limits::default()
        })
    }
}

impl PenaltiesSection {
    fn rules(&self) -> Result<PenaltyRules> {
        Ok(PenaltyRules {
            auth_failed: Duration::from_secs(self.auth_failed_seconds),
            no_auth: Duration::from_secs(self.no_auth_seconds),
            grace: Duration::from_secs(self.grace_seconds),
            crowded: Duration::from_secs(self.crowded_seconds),
            crashed: Duration::from_secs(self.crash_seconds),
            min: Duration::from_secs(self.min_seconds),
            max: Duration::from_secs(self.max_seconds),
            sources: self.sources,
            exempt: ranges(&self.exempt).context("sftp.penalties.exempt")?,
        })
    }
}

/// Returns why a text cannot be `sftp.identification`.
pub fn identification_flaw(software: &str) -> Option<&'static str> {
    /// RFC 4253 section 4.2 allows 255 bytes, with `SSH-2.0-` and the line's end.
    const MAX_BYTES: usize = 245;
    const REVERSED_SYMLINKS: [&str; 5] = ["openssh", "paramiko", "dropbear", "sun_ssh", "mod_sftp"];

    let is_printable = software.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ');
    if !is_printable || software.trim() != software || !(1..=MAX_BYTES).contains(&software.len()) {
        return Some("it must have 1 to 245 printable ASCII characters, without a space at either end");
    }
    if software.starts_with("SSH-") {
        return Some("the node adds SSH-2.0- by itself");
    }
    if REVERSED_SYMLINKS.iter().any(|name| software.to_ascii_lowercase().contains(name)) {
        return Some("clients would take the node for that server, and swap the arguments of SYMLINK");
    }
    None
}

pub(super) fn ranges(texts: &[String]) -> Result<Vec<Cidr>> {
    texts.iter().map(|text| Ok(text.parse()?)).collect()
}
