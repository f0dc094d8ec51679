//! `flotilla join`, which makes an empty data folder a member of a cluster.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use flotilla_api::join_token::JoinToken;
use flotilla_raft::{JOIN_VERSION, JoinError, JoinRequest, JoinResponse, Welcome, pki};

use super::machine::MachineArgs;
use super::secret_join::SecretJoin;
use super::{how_to_start, make_private_folder, next_steps, node_name};
use crate::config::Config;
use crate::identity::{Identity, Member, NewIdentity, replace_private};
use crate::{addresses, owner};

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
pub struct JoinArgs {
    /// The token from `flotilla cluster token`, or - to read it from standard input. Prefer -, because other users of
    /// this machine can see arguments.
    #[arg(required_unless_present_any = ["join_token_file", "with_secret"])]
    token: Option<String>,
    /// File that holds the join token; - is standard input.
    #[arg(long, value_name = "FILE", conflicts_with = "token")]
    join_token_file: Option<PathBuf>,
    /// Joins with the secret in join.secret_file, in place of a token.
    #[arg(long, conflicts_with_all = ["token", "join_token_file"])]
    with_secret: bool,
    /// How many seconds a join with the secret keeps trying. Default: 30.
    #[arg(long, requires = "with_secret", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    timeout: Option<u64>,
    #[command(flatten)]
    machine: MachineArgs,
    /// Peer address of the node to contact, instead of those in the token or in join.contacts.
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

pub async fn join(arguments: JoinArgs) -> Result<()> {
    let token = if arguments.with_secret { None } else { Some(arguments.token()?) };
    arguments.machine.require_peer()?;
    let prepared = arguments.machine.prepare(None)?;
    let config = &prepared.config;
    addresses::check_own(config)?;

    let (cluster_id, welcome) = match token {
        Some(token) => with_token(&arguments, config, token)?,
        None => owner::block_on(&config.node.data, with_secret(&arguments, config))?,
    };
    prepared.commit(&arguments.machine.config)?;

    eprintln!("joined cluster {cluster_id} as node {}", welcome.node);
    for note in &welcome.notes {
        eprintln!("note: {note}");
    }
    eprintln!("note: each node reads its own file. Give this one the others' hooks, directories and limits");
    next_steps::warn_of_obstacles(config, &arguments.machine.config);
    eprintln!("start it: {}", how_to_start(&arguments.machine.config));
    Ok(())
}

/// Returns the cluster's id and its welcome.
fn with_token(arguments: &JoinArgs, config: &Config, token: JoinToken) -> Result<(String, Welcome)> {
    let contacts = if arguments.contact.is_empty() { &token.addresses } else { &arguments.contact };
    let is_loopback = |contact: &String| contact.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback());
    if contacts.iter().all(is_loopback) && !is_loopback(&config.peers.address()) {
        eprintln!("warning: the cluster listens only on loopback. Set peers.listen there, and make a new token");
    }

    let welcome = owner::block_on(&config.node.data, join_folder(config, &token, contacts))?;
    Ok((token.cluster_id, welcome))
}

/// Returns the cluster's id and its welcome.
async fn with_secret(arguments: &JoinArgs, config: &Config) -> Result<(String, Welcome)> {
    let section = config.join.clone().unwrap_or_default();
    let secret_file = section.secret_file.as_deref().context("--with-secret needs join.secret_file")?;
    let contacts = if arguments.contact.is_empty() { &section.contacts } else { &arguments.contact };
    ensure!(!contacts.is_empty(), "--with-secret needs the nodes' peer addresses in join.contacts or --contact");

    let (key_pem, request) = prepare_folder(config)?;
    let time = arguments.timeout.map_or(JOIN_TIMEOUT, Duration::from_secs);
    let (cluster_id, welcome) = SecretJoin { secret_file, contacts, key_pem: &key_pem, request }.run(time).await?;

    write_identity(&config.node.data, &cluster_id, key_pem, &welcome)?;
    Ok((cluster_id, welcome))
}

/// Joins the cluster and writes the node's identity. It can be retried after a failure.
pub async fn join_folder(config: &Config, token: &JoinToken, contacts: &[String]) -> Result<Welcome> {
    let (key_pem, request) = prepare_folder(config)?;
    let request = JoinRequest { cluster_id: token.cluster_id.clone(), secret: token.secret.to_vec(), ..request };
    let welcome = request_join(token, contacts, request).await?;

    write_identity(&config.node.data, &token.cluster_id, key_pem, &welcome)?;
    Ok(welcome)
}

/// Makes the data folder ready for a join. Returns the node's private key, and its request without a token.
fn prepare_folder(config: &Config) -> Result<(String, JoinRequest)> {
    let data = &config.node.data;
    Identity::refuse_used(data)?;
    make_private_folder(data)?;
    check_free_space(data)?;

    let key_pem = joining_key(data)?;
    let request = JoinRequest {
        version: JOIN_VERSION,
        cluster_id: String::new(),
        secret: Vec::new(),
        public_key: pki::public_key(&key_pem)?,
        name: node_name(config),
        peer_address: config.peers.address(),
        admin_address: config.admin.listen.to_string(),
        sftp_address: config.sftp.listen.first().map(|listen| listen.address.to_string()).unwrap_or_default(),
        wall_ms: crate::authority::wall_ms(),
        program: flotilla_model::registered_as(env!("CARGO_PKG_VERSION")),
    };
    Ok((key_pem, request))
}

fn write_identity(data: &Path, cluster_id: &str, key_pem: String, welcome: &Welcome) -> Result<()> {
    let member = Member {
        cluster_id: cluster_id.to_owned(),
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
    let again = "the cluster has admitted this machine; run the same command again, which continues the join";
    Identity::write(data, &new).context(again)?;
    let _ = std::fs::remove_file(data.join(JOINING_KEY));
    Ok(())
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
