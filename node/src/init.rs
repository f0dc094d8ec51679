//! `flotilla init` and `flotilla join`, which create the data folder for `flotilla serve`.

mod machine;
mod next_steps;

use std::collections::BTreeMap;
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use flotilla_api::FIRST_TOKEN;
use flotilla_api::join_token::JoinToken;
use flotilla_auth::secret::random_text;
use flotilla_raft::{JOIN_VERSION, JoinError, JoinRequest, JoinResponse, Welcome, pki};
use sha2::{Digest, Sha256};

use self::machine::MachineArgs;
pub use self::next_steps::how_to_start;
use crate::addresses;
use crate::bootstrap::{Bootstrap, CA_KEY, DemoUser, HOST_KEYS};
use crate::config::Config;
use crate::identity::{Identity, Member, NewIdentity, replace_private};
use crate::owner;
use crate::secrets::{Keyring, new_cluster_key};
use crate::translate::{Translation, translate};

/// The name of the file that holds a node's private key while the node joins a cluster. The key is saved because a
/// retried join must present the same key.
const JOINING_KEY: &str = "joining.key";
/// The free disk space that a node needs for its first Raft log segments and snapshots. `flotilla join` checks for this
/// space before it uses the join token, which works only once.
const MIN_FREE_BYTES: usize = 4 << 20;
/// How long `join` keeps retrying the cluster's nodes. This outlasts a leader election, which takes a second or two.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
const JOIN_RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(clap::Args)]
pub struct InitArgs {
    #[command(flatten)]
    machine: MachineArgs,
    /// New file (mode 0600) for the first admin token. Default: `admin.token` in the data folder.
    #[arg(long)]
    token_out: Option<PathBuf>,
    /// Translates another server's configuration: sftpgo.json, sftpgo.conf, sftpcloudfs.conf or tahoe.cfg. SFTPGo's
    /// env.d and sftpgo.env are read with it. The other options override it.
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Goes on without these settings of that file, although they may restrict access.
    #[arg(long, value_name = "SETTINGS", value_delimiter = ',', requires = "from")]
    accept_loss: Vec<String>,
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

impl InitArgs {
    fn translation(&self) -> Result<Option<Translation>> {
        let Some(source) = &self.from else { return Ok(None) };
        let config = &self.machine.config;
        ensure!(!config.exists(), "{} exists, and --from only writes a new file", config.display());

        let translation =
            translate(source, &self.url_file(), &self.accept_loss).with_context(|| source.display().to_string())?;
        translation.check_losses(&self.accept_loss)?;
        Ok(Some(translation))
    }

    /// Returns the file for the URL of the other server's database.
    fn url_file(&self) -> PathBuf {
        self.machine.config.with_file_name("sftpgo.url")
    }
}

impl JoinArgs {
    fn token(&self) -> Result<JoinToken> {
        match (self.token.as_deref(), &self.join_token_file) {
            (Some(text), _) if text != "-" => JoinToken::parse(text),
            (_, file) => crate::join_token::read(file.as_deref().unwrap_or(Path::new("-"))),
        }
    }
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
    let translation = arguments.translation()?;
    let prepared = arguments.machine.prepare(translation.as_ref().map(|translation| translation.file.clone()))?;
    let translation = translation.unwrap_or_default();
    let config = &prepared.config;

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
    prepared.make_default_folder()?;
    if let Some(url) = &translation.database_url {
        replace_private(&arguments.url_file(), format!("{url}\n").as_bytes())?;
    }

    let token_file = match &arguments.token_out {
        Some(file) => new_secret(file, &token).map(|()| file.clone()),
        None => owner::run(data, || {
            let file = data.join("admin.token");
            new_secret(&file, &token).map(|()| file)
        }),
    }?;
    let founded = owner::run(data, || create_cluster(config, &cluster_id, first));
    if let Err(error) = founded.and_then(|_| prepared.commit(&arguments.machine.config)) {
        let _ = std::fs::remove_file(&token_file);
        return Err(error);
    }
    eprintln!("cluster {cluster_id} is created; this is node 1");
    eprintln!("admin token: {}", token_file.display());
    next_steps::print(config, &arguments.machine.config, &translation);
    Ok(())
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
    arguments.machine.require_peer()?;
    let prepared = arguments.machine.prepare(None)?;
    let config = &prepared.config;
    addresses::check_own(config)?;
    let contacts = if arguments.contact.is_empty() { token.addresses.clone() } else { arguments.contact.clone() };
    let is_loopback = |contact: &String| contact.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback());
    if contacts.iter().all(is_loopback) && !is_loopback(&config.peers.address()) {
        eprintln!("warning: the cluster listens only on loopback. Set peers.listen there, and make a new token");
    }
    let welcome = owner::block_on(&config.node.data, join_folder(config, &token, &contacts))?;
    prepared.commit(&arguments.machine.config)?;
    eprintln!("joined cluster {} as node {}", token.cluster_id, welcome.node);
    for note in &welcome.notes {
        eprintln!("note: {note}");
    }
    eprintln!("note: each node reads its own file. Give this one the others' hooks, directories and limits");
    next_steps::warn_of_obstacles(config, &arguments.machine.config);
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
    fn a_join_without_a_configuration_needs_the_peer_address() {
        let folder = tempfile::tempdir().expect("a folder");
        let config = folder.path().join("etc/flotilla.toml");
        let words = ["join", "-", "--data", "/x", "--config", config.to_str().expect("text")];
        let line = Line::try_parse_from(words).unwrap_or_else(|error| panic!("{error}"));
        let text = line.join.machine.require_peer().expect_err("no configuration").to_string();
        assert!(text.contains("does not exist") && text.ends_with("or give --peer"), "{text}");
    }
}
