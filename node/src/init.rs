//! `flotilla init` and `flotilla join`, which create the data folder for `flotilla serve`.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use flotilla_api::FIRST_TOKEN;
use flotilla_api::join_token::JoinToken;
use flotilla_auth::secret::random_text;
use flotilla_raft::{JOIN_VERSION, JoinError, JoinRequest, JoinResponse, Welcome, pki};
use sha2::{Digest, Sha256};

use crate::addresses;
use crate::bootstrap::{Bootstrap, CA_KEY, DemoUser, HOST_KEYS};
use crate::config::{
    AdminSection, Config, ConfigArgs, DEFAULT_CONFIG_PATH, Listen, NodeSection, PeersSection, StorageSection,
};
use crate::identity::{Identity, Member, NewIdentity, replace_private};
use crate::owner;
use crate::secrets::{Keyring, new_cluster_key};

/// The name of the file that holds a node's private key while the node joins a cluster. The key is saved because a
/// retried join must present the same key.
const JOINING_KEY: &str = "joining.key";
/// The example configuration that the package installs.
const EXAMPLE: &str = "/usr/share/doc/flotilla/examples/flotilla.toml";
/// The free disk space that a node needs for its first Raft log segments and snapshots. `flotilla join` checks for this
/// space before it uses the join token, which works only once.
const MIN_FREE_BYTES: usize = 4 << 20;
/// How long `join` keeps retrying the cluster's nodes. This outlasts a leader election, which takes a second or two.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
const JOIN_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Options shared by `init` and `join`.
#[derive(clap::Args)]
pub struct MachineArgs {
    /// The node's configuration file. If it does not exist, it is written from the options below.
    #[arg(long, default_value = DEFAULT_CONFIG_PATH)]
    config: PathBuf,
    /// Data folder for the identity, the log and snapshots. It must be empty or absent, and on a local file system.
    #[arg(long)]
    data: Option<PathBuf>,
    /// The node's name. Default: the host name.
    #[arg(long)]
    name: Option<String>,
    /// Listen address for the other nodes, which must be able to reach it.
    #[arg(long)]
    peer: Option<SocketAddr>,
    /// Listen address for the admin API.
    #[arg(long)]
    admin: Option<SocketAddr>,
    /// Listen address for SFTP.
    #[arg(long)]
    sftp: Option<SocketAddr>,
    /// A folder for the users' files. Can be repeated. Must be the same on all nodes.
    #[arg(long, value_name = "NAME=PATH")]
    storage: Vec<String>,
}

#[derive(clap::Args)]
pub struct InitArgs {
    #[command(flatten)]
    machine: MachineArgs,
    /// New file (mode 0600) for the first admin token. Default: `admin.token` in the data folder.
    #[arg(long)]
    token_out: Option<PathBuf>,
}

#[derive(clap::Args)]
pub struct JoinArgs {
    /// The token from `flotilla cluster token`, or - to read it from standard input. Prefer -, because other users of
    /// this machine can see arguments.
    #[arg(required_unless_present = "join_token_file")]
    token: Option<String>,
    /// File that holds the join token; - is standard input.
    #[arg(long, value_name = "FILE", conflicts_with = "token")]
    join_token_file: Option<PathBuf>,
    #[command(flatten)]
    machine: MachineArgs,
    /// Peer address of the node to contact, instead of those in the token.
    #[arg(long)]
    contact: Vec<String>,
}

impl JoinArgs {
    fn token(&self) -> Result<JoinToken> {
        match (self.token.as_deref(), &self.join_token_file) {
            (Some(text), _) if text != "-" => JoinToken::parse(text),
            (_, file) => crate::join_token::read(file.as_deref().unwrap_or(Path::new("-"))),
        }
    }
}

impl MachineArgs {
    /// Loads the configuration file or, if it does not exist, builds a configuration from the command-line options. The
    /// returned `bool` is true in the second case.
    fn config(&self) -> Result<(Config, bool)> {
        let options = self.data.is_some()
            || self.name.is_some()
            || self.peer.is_some()
            || self.admin.is_some()
            || self.sftp.is_some()
            || !self.storage.is_empty();
        if self.config.exists() {
            ensure!(
                !options,
                "{} exists: change it there instead of giving --data, --name, --peer, --admin, --sftp or --storage",
                self.config.display()
            );
            return Ok((ConfigArgs::of(&self.config).load()?.config, false));
        }
        let text = toml::to_string_pretty(&self.new_config()?)?;
        let aside = self.temporary_config();
        if let Some(folder) = self.config.parent().filter(|folder| !folder.as_os_str().is_empty()) {
            std::fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
        }
        // The service's user must be able to read the file. It contains no secrets.
        std::fs::write(&aside, text)
            .and_then(|()| std::fs::set_permissions(&aside, std::fs::Permissions::from_mode(0o644)))
            .with_context(|| format!("writing {}; nothing else was done yet. Do it as root", aside.display()))?;
        Ok((ConfigArgs::of(&aside).load()?.config, true))
    }

    /// Returns the temporary path of a newly generated configuration file. The file stays there until the data folder
    /// is ready.
    fn temporary_config(&self) -> PathBuf {
        self.config.with_extension("toml.new")
    }

    fn new_config(&self) -> Result<Config> {
        let needed = [
            ("--data", self.data.is_none()),
            ("--peer", self.peer.is_none()),
            ("--sftp", self.sftp.is_none()),
            ("--storage", self.storage.is_empty()),
        ];
        let missing: Vec<&str> =
            needed.into_iter().filter_map(|(option, is_missing)| is_missing.then_some(option)).collect();
        let (Some(data), Some(peer), Some(sftp), []) = (&self.data, self.peer, self.sftp, &missing[..]) else {
            let example = match Path::new(EXAMPLE).exists() {
                true => format!("copy {EXAMPLE} there and write this machine's addresses into it"),
                false => "write it (docs/configuration.md)".to_owned(),
            };
            bail!("{} does not exist: {example}, or give {}", self.config.display(), missing.join(", "));
        };
        let storage = self.storage.iter().map(|text| parse_storage(text)).collect::<Result<Vec<_>>>()?;
        Ok(Config {
            quota: Default::default(),
            directory: Vec::new(),
            receiver: Vec::new(),
            mail: None,
            rules: Default::default(),
            history: Default::default(),
            actions: Default::default(),
            subsystem: None,
            ftp: None,
            portal: None,
            node: NodeSection { id: None, name: self.name.clone().unwrap_or_default(), data: data.clone() },
            peers: PeersSection { listen: peer, ..PeersSection::default() },
            sftp: crate::config::SftpSection {
                listen: vec![Listen { address: sftp, proxy_protocol: Default::default() }],
                ..Default::default()
            },
            admin: AdminSection {
                listen: self.admin.unwrap_or(AdminSection::default().listen),
                ..AdminSection::default()
            },
            health: Default::default(),
            log: Default::default(),
            raft: Default::default(),
            stores: Default::default(),
            storage,
        })
    }

    fn commit_config(&self, is_new: bool) -> Result<()> {
        if !is_new {
            return Ok(());
        }
        std::fs::rename(self.temporary_config(), &self.config)
            .with_context(|| format!("writing {}", self.config.display()))
    }
}

fn parse_storage(text: &str) -> Result<StorageSection> {
    let (name, path) = text.split_once('=').with_context(|| format!("--storage {text}: expected NAME=PATH"))?;
    Ok(StorageSection::folder(name, path))
}

/// Returns the configured node name, or else the host name.
pub fn node_name(config: &Config) -> String {
    if !config.node.name.is_empty() {
        return config.node.name.clone();
    }
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    if host.is_empty() { "node".to_owned() } else { host }
}

pub fn init(arguments: InitArgs) -> Result<()> {
    let (config, is_new) = arguments.machine.config()?;
    let token = random_text(40);
    let data = &config.node.data;
    let first = InitialCredentials {
        token_name: FIRST_TOKEN.to_owned(),
        token: token.clone(),
        demo: None,
        join_tokens: Vec::new(),
    };
    let cluster_id = uuid::Uuid::new_v4().to_string();
    owner::run(data, || {
        Identity::refuse_used(data)?;
        make_private_folder(data)
    })?;
    let token_file = match &arguments.token_out {
        Some(file) => new_secret(file, &token).map(|()| file.clone()),
        None => owner::run(data, || {
            let file = data.join("admin.token");
            new_secret(&file, &token).map(|()| file)
        }),
    }?;
    let founded = owner::run(data, || create_cluster(&config, &cluster_id, first));
    if let Err(error) = founded.and_then(|_| arguments.machine.commit_config(is_new)) {
        let _ = std::fs::remove_file(&token_file);
        return Err(error);
    }
    eprintln!("cluster {cluster_id} is created; this is node 1");
    eprintln!("admin token: {}", token_file.display());
    eprintln!("start it:    {}", how_to_start(&arguments.machine.config));
    if config.admin.console {
        eprintln!("console:     {} (it asks for that token, and creates the first admin)", console_url(&config));
    }
    eprintln!("then, for each further node: flotilla cluster token, and there flotilla join - (it reads the token)");
    Ok(())
}

/// Returns the console's URL. A listener on all addresses is named by the host that the other nodes use.
fn console_url(config: &Config) -> String {
    let (listen, peers) = (config.admin.listen, config.peers.address());
    let scheme = if config.admin.tls.is_some() { "https" } else { "http" };
    match peers.rsplit_once(':').filter(|_| listen.ip().is_unspecified()) {
        Some((host, _)) => format!("{scheme}://{host}:{}/web/admin", listen.port()),
        None => format!("{scheme}://{listen}/web/admin"),
    }
}

/// Returns the command that starts a node with this configuration on this machine.
pub fn how_to_start(config: &Path) -> String {
    if config == Path::new(DEFAULT_CONFIG_PATH) && Path::new("/run/systemd/system").exists() {
        return "systemctl enable --now flotilla (returns when the node serves; `systemctl status flotilla` says what it waits for)"
            .to_owned();
    }
    format!("flotilla serve --config {}", config.display())
}

/// The initial credentials of a new cluster.
pub struct InitialCredentials {
    pub token_name: String,
    pub token: String,
    pub demo: Option<DemoUser>,
    /// The SHA-256 hash of the secret of each join token that the new cluster will accept.
    pub join_tokens: Vec<[u8; 32]>,
}

/// Creates a cluster's CA, cluster key and host keys in an empty data folder. Returns the CA's certificate.
pub fn create_cluster(config: &Config, cluster_id: &str, first: InitialCredentials) -> Result<String> {
    let authority = pki::make_ca(cluster_id)?;
    let identity = pki::make_node(&authority, cluster_id, 1)?;
    let cluster_keys = new_cluster_key();
    let ring = Keyring::of(&cluster_keys)?;
    let host_keys: Vec<u8> =
        flotilla_ssh::generate_host_keys()?.export()?.iter().flat_map(|key| key.pem.expose().to_vec()).collect();
    let sealed =
        |name: &str, plain: &[u8]| anyhow::Ok((name.to_owned(), hex::encode(&ring.seal(cluster_id, name, plain)?)));
    // The host keys come last: they mark the work as done.
    let secrets = vec![sealed(CA_KEY, authority.key_pem.as_bytes())?, sealed(HOST_KEYS, &host_keys)?];
    let bootstrap = Bootstrap {
        token_name: first.token_name,
        token_sha256: hex::encode(Sha256::digest(first.token.as_bytes())),
        demo: first.demo,
        join_tokens: first.join_tokens.iter().map(hex::encode).collect(),
        secrets,
    };
    let member = Member { cluster_id: cluster_id.to_owned(), node: 1, founder: true, roster: None, voucher: None };
    let new = NewIdentity {
        member,
        ca_pem: authority.certificate_pem.clone(),
        certificate_pem: identity.certificate_pem,
        key_pem: identity.key_pem,
        cluster_keys,
        bootstrap: Some(serde_json::to_string_pretty(&bootstrap)?),
    };
    make_private_folder(&config.node.data)?;
    Identity::write(&config.node.data, &new)?;
    Ok(authority.certificate_pem)
}

pub async fn join(arguments: JoinArgs) -> Result<()> {
    let token = arguments.token()?;
    let (config, is_new) = arguments.machine.config()?;
    addresses::check_own(&config)?;
    let contacts = if arguments.contact.is_empty() { token.addresses.clone() } else { arguments.contact.clone() };
    let welcome = owner::block_on(&config.node.data, join_folder(&config, &token, &contacts))?;
    arguments.machine.commit_config(is_new)?;
    eprintln!("joined cluster {} as node {}", token.cluster_id, welcome.node);
    for note in &welcome.notes {
        eprintln!("note: {note}");
    }
    eprintln!("start it: {}", how_to_start(&arguments.machine.config));
    Ok(())
}

/// Joins the cluster and writes the node's identity. It can be retried after a failure.
pub async fn join_folder(config: &Config, token: &JoinToken, contacts: &[String]) -> Result<Welcome> {
    let data = &config.node.data;
    Identity::refuse_used(data)?;
    make_private_folder(data)?;
    check_free_space(data)?;
    let key_pem = joining_key(data)?;
    let admin = config.admin.listen.to_string();
    let sftp = config.sftp.listen.first().map(|listen| listen.address.to_string()).unwrap_or_default();
    let request = JoinRequest {
        version: JOIN_VERSION,
        cluster_id: token.cluster_id.clone(),
        secret: token.secret.to_vec(),
        public_key: pki::public_key(&key_pem)?,
        name: node_name(config),
        peer_address: config.peers.address(),
        admin_address: admin,
        sftp_address: sftp,
        wall_ms: crate::authority::wall_ms(),
        program: flotilla_model::registered_as(env!("CARGO_PKG_VERSION")),
    };
    let welcome = request_join(token, contacts, request).await?;
    let member = Member {
        cluster_id: token.cluster_id.clone(),
        node: welcome.node.0,
        founder: false,
        roster: Some(welcome.roster.clone()),
        voucher: Some(welcome.voucher.clone()),
    };
    let new = NewIdentity {
        member,
        ca_pem: welcome.ca_pem.clone(),
        certificate_pem: welcome.certificate_pem.clone(),
        key_pem,
        cluster_keys: welcome.cluster_key.clone(),
        bootstrap: None,
    };
    let again =
        "the cluster has admitted this machine; run the same command again, the token stays valid for this machine";
    Identity::write(data, &new).context(again)?;
    let _ = std::fs::remove_file(data.join(JOINING_KEY));
    Ok(welcome)
}

/// Sends the join request to each address in `contacts` in turn, until this node is admitted, is permanently refused,
/// or [`JOIN_TIMEOUT`] passes.
async fn request_join(token: &JoinToken, contacts: &[String], request: JoinRequest) -> Result<Welcome> {
    ensure!(!contacts.is_empty(), "the token names no address: give one with --contact HOST:PORT");
    let end = tokio::time::Instant::now() + JOIN_TIMEOUT;
    let mut failures = BTreeMap::new();
    loop {
        let mut other_clusters = 0;
        for contact in contacts {
            let request = JoinRequest { wall_ms: crate::authority::wall_ms(), ..request.clone() };
            match flotilla_raft::join(contact, token.ca_fingerprint, &request).await {
                Ok(JoinResponse::Welcome(welcome)) => return Ok(*welcome),
                Ok(JoinResponse::Refused { why, again: false }) => bail!("{contact} refuses: {why}"),
                Ok(JoinResponse::Refused { why, again: true }) => {
                    _ = failures.insert(contact, format!("{contact}: {why}"))
                }
                Err(error) => {
                    other_clusters += usize::from(matches!(error, JoinError::OtherCluster { .. }));
                    failures.insert(contact, error.to_string());
                }
            }
        }
        if other_clusters == contacts.len() || tokio::time::Instant::now() + JOIN_RETRY_DELAY > end {
            let all: Vec<String> = failures.into_values().collect();
            // An answer may have been lost after the cluster had decided.
            let advice = match other_clusters == contacts.len() {
                true => "nothing was changed there",
                false => {
                    "run the same command again: this machine can reuse the token, whatever the outcome of this \
                     attempt"
                }
            };
            bail!("no node let this machine in; {advice}. {}", all.join("; "));
        }
        tokio::time::sleep(JOIN_RETRY_DELAY).await;
    }
}

/// Loads or creates the joining node's private key. The key is saved before the first join request, because a retry
/// with the same token must present the same key.
fn joining_key(data: &Path) -> Result<String> {
    let file = data.join(JOINING_KEY);
    if let Ok(kept) = std::fs::read_to_string(&file)
        && pki::public_key(&kept).is_ok()
    {
        return Ok(kept);
    }
    let made = pki::make_key()?;
    replace_private(&file, made.as_bytes()).context("nothing was asked of the cluster yet")?;
    Ok(made)
}

/// Checks for free disk space, so that a join does not spend its single-use token and then fail on a full disk.
fn check_free_space(data: &Path) -> Result<()> {
    let file = data.join("room.tmp");
    let written = std::fs::File::create(&file).and_then(|mut out| {
        out.write_all(&vec![0; MIN_FREE_BYTES])?;
        out.sync_all()
    });
    let _ = std::fs::remove_file(&file);
    written.with_context(|| {
        format!("data folder {}: no room for {MIN_FREE_BYTES} bytes; nothing was asked of the cluster", data.display())
    })
}

fn make_private_folder(folder: &Path) -> Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder)
        .with_context(|| format!("making {}", folder.display()))
}

fn new_secret(file: &Path, text: &str) -> Result<()> {
    let mut out = std::fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(file)
        .with_context(|| format!("making {}", file.display()))?;
    out.write_all(format!("{text}\n").as_bytes())?;
    Ok(out.sync_all()?)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        join: JoinArgs,
    }

    #[test]
    fn a_join_token_comes_from_one_place() {
        let token = JoinToken::new("a-cluster".into(), [7; 32], Vec::new());
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), token.text()).expect("written");
        let (text, file) = (token.text(), file.path().to_str().expect("text"));
        let read = |words: &[&str]| Line::try_parse_from([&["join", "--config", "f.toml"], words].concat());
        for words in [&[&*text][..], &["--join-token-file", file]] {
            let line = read(words).unwrap_or_else(|error| panic!("{error}"));
            assert!(line.join.token().expect("a token") == token, "{words:?}");
        }
        assert!(read(&["-"]).is_ok() && read(&[]).is_err() && read(&[&*text, "--join-token-file", file]).is_err());
    }

    #[test]
    fn without_a_configuration_all_that_is_missing_is_named_at_once_and_nothing_is_made() {
        let folder = tempfile::tempdir().expect("a folder");
        let config = folder.path().join("etc/flotilla.toml");
        let words = ["join", "-", "--data", "/x", "--config", config.to_str().expect("text")];
        let line = Line::try_parse_from(words).unwrap_or_else(|error| panic!("{error}"));
        let text = line.join.machine.config().map(|_| ()).expect_err("no configuration").to_string();
        assert!(text.contains("does not exist") && text.ends_with("or give --peer, --sftp, --storage"), "{text}");
        assert!(!config.parent().expect("a folder").exists(), "nothing was made");
    }
}
