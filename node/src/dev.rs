//! `flotilla dev`: a cluster on loopback as child processes of this binary, with a demo user, an admin and a token.

mod admin;
mod client;
mod ftps;
mod portal;
mod ports;

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use flotilla_api::FIRST_TOKEN;
use flotilla_api::join_token::JoinToken;
use flotilla_auth::secret::random_text;
use tokio::process::{Child, Command};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::bootstrap::DemoUser;
use crate::config::{
    AdminSection, Config, Durability, HealthSection, Listen, LogSection, NodeSection, PeersSection, RaftSection,
    SftpSection, StorageSection,
};
use crate::init::{InitialCredentials, create_cluster, join_folder};
use crate::secrets::write_secret;
use client::AdminClient;
use ports::Ports;

/// The name of the file that holds a join token for each node after the first. It is removed once all nodes have
/// joined.
const JOIN_TOKENS: &str = "join.tokens";
/// The shell script that points `flotilla` at this cluster when sourced.
const SHELL_ENV_FILE: &str = "env";
/// How long the nodes may take to become ready.
const START_TIMEOUT: Duration = Duration::from_secs(45);
/// How many seconds a stopping node waits for running transfers. The time is short, so that the demo cluster stops
/// quickly.
const DRAIN_SECONDS: u32 = 4;
/// How long a node may take to exit before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(clap::Args)]
pub struct DevArgs {
    /// Number of nodes, up to 9. An odd number is best.
    #[arg(long, default_value_t = 3)]
    nodes: u16,
    /// Folder for the cluster's data, secrets and files.
    #[arg(long, default_value = "dev-data")]
    dir: PathBuf,
    /// Deletes the folder's nodes, secrets and files first.
    #[arg(long)]
    fresh: bool,
    /// Offset added to every port, to run several clusters at once. Default: the first multiple of 1000 at which all
    /// ports are free.
    #[arg(long)]
    port_offset: Option<u16>,
    /// With `close`, an upload is synced to disk before CLOSE is acknowledged. `none` skips the sync, as OpenSSH does.
    #[arg(long, default_value = "close")]
    durability: String,
    /// Log level of the nodes (`nodeN/node.log`).
    #[arg(long, default_value = "info")]
    log_level: String,
    /// Serves the portal too, and opens it to the demo user.
    #[arg(long)]
    portal: bool,
    /// The nodes' FTPS ports, which are chosen at the start.
    #[arg(skip)]
    ftps_ports: Vec<u16>,
}

impl DevArgs {
    fn ports(&self, node: u16) -> Ports {
        Ports::of(node, self.port_offset.unwrap_or_default())
    }
}

pub async fn run(mut arguments: DevArgs) -> Result<()> {
    ensure!((1..=9).contains(&arguments.nodes), "--nodes {}: between 1 and 9", arguments.nodes);
    // Validate first, so that an error leaves no folder.
    durability(&arguments)?;
    let offset = ports::free_offset(arguments.nodes, arguments.port_offset, arguments.portal)?;
    (arguments.port_offset, arguments.ftps_ports) = (Some(offset), ftps::free_ports(arguments.nodes, offset));
    let (dir, _in_use) = prepare_folder(&arguments)?;
    ftps::ensure_certificate(&dir)?;
    let binary = std::env::current_exe()?;
    let mut children = vec![start_node(&binary, &dir, 1)?];
    join_others(&arguments, &dir, &mut children).await?;
    for node in 2..=arguments.nodes {
        children.push(start_node(&binary, &dir, node)?);
    }
    wait_ready(&arguments, &mut children, &dir).await?;
    admin::ensure_exists(arguments.ports(1).admin, &dir).await?;
    if arguments.portal {
        portal::open_to_demo(arguments.ports(1).admin, &dir).await?;
    }
    write_shell_settings(&arguments, &binary, &dir)?;
    describe(&arguments, &binary, &dir);
    for (number, child) in (1..).zip(&children) {
        let pid = child.id().context("it was running just now")?;
        std::fs::write(dir.join(format!("node{number}/pid")), format!("{pid}\n"))?;

        let ports = arguments.ports(number);
        println!(
            "node {number} pid {pid} sftp 127.0.0.1:{} admin http://127.0.0.1:{} restart: {} serve --config {}",
            ports.sftp,
            ports.admin,
            binary.display(),
            node_config(&dir, number).display(),
        );
    }
    // Install the handlers before printing "ready". An unhandled signal would end this process without stopping its
    // nodes.
    let mut stop = [signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?];
    println!("ready");
    until_stopped(&mut stop, &mut children).await;
    stop_all(children).await;
    Ok(())
}

/// Joins every node after the first to the cluster, as `flotilla join` would, with the tokens in [`JOIN_TOKENS`].
async fn join_others(arguments: &DevArgs, dir: &Path, first: &mut [Child]) -> Result<()> {
    let tokens = dir.join(JOIN_TOKENS);
    let Ok(text) = std::fs::read_to_string(&tokens) else { return Ok(()) };
    let cluster_id = std::fs::read_to_string(dir.join("cluster.uuid"))?;
    let joining = async {
        for (node, token) in (2..).zip(text.lines()) {
            let config = config(arguments, dir, node, cluster_id.trim())?;
            if config.node.data.join("identity").is_dir() {
                continue;
            }
            let token = JoinToken::parse(token)?;
            // The token may name ports of an earlier try, one of which was occupied.
            let first = [first_peer(arguments)];
            let joined = join_folder(&config, &token, &first).await;
            joined.with_context(|| format!("node {node} joins"))?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        joined = joining => joined?,
        ended = first[0].wait() => {
            let errors = std::fs::read_to_string(dir.join("node1/stderr.log")).unwrap_or_default();
            bail!("node 1 ended with {:?}:\n{errors}", ended?);
        }
    }
    Ok(std::fs::remove_file(&tokens)?)
}

/// Returns the first node's peer address.
fn first_peer(arguments: &DevArgs) -> String {
    format!("127.0.0.1:{}", arguments.ports(1).peer)
}

fn node_config(dir: &Path, node: u16) -> PathBuf {
    dir.join(format!("node{node}/flotilla.toml"))
}

/// Locks the folder against other `flotilla dev` processes until the returned file is dropped.
fn lock_folder(dir: &Path) -> Result<File> {
    let folder = File::open(dir)?;
    match folder.try_lock() {
        Ok(()) => Ok(folder),
        Err(TryLockError::WouldBlock) => {
            bail!("the cluster in {} is running: choose another folder with --dir", dir.display())
        }
        Err(TryLockError::Error(error)) => Err(error).with_context(|| format!("locking {}", dir.display())),
    }
}

/// Creates the cluster's folder, or reuses an existing one. Returns its path and its lock.
fn prepare_folder(arguments: &DevArgs) -> Result<(PathBuf, File)> {
    if arguments.fresh && arguments.dir.exists() {
        ensure!(
            arguments.dir.join("cluster.uuid").exists(),
            "--fresh: {} was not made by flotilla dev; nothing was deleted",
            arguments.dir.display()
        );
        let _in_use = lock_folder(&arguments.dir)?;
        std::fs::remove_dir_all(&arguments.dir).with_context(|| format!("deleting {}", arguments.dir.display()))?;
    }
    std::fs::create_dir_all(arguments.dir.join("files"))
        .with_context(|| format!("making {}", arguments.dir.display()))?;
    let dir = std::fs::canonicalize(&arguments.dir)?;
    let in_use = lock_folder(&dir)?;
    let id_file = dir.join("cluster.id");
    if !id_file.exists() {
        ensure!(
            !dir.join("cluster.uuid").exists(),
            "{} was left half made by an earlier try: use --fresh to start over",
            dir.display()
        );
        make_cluster(arguments, &dir)?;
        std::fs::write(&id_file, "")?;
    }
    // Rewrite the configurations with this run's ports, log level and durability. The identities persist.
    let cluster_id = std::fs::read_to_string(dir.join("cluster.uuid"))?.trim().to_owned();
    for node in 1..=arguments.nodes {
        ensure!(
            dir.join(format!("node{node}")).is_dir(),
            "{} holds a cluster with fewer nodes than {}: use --fresh to start over",
            dir.display(),
            arguments.nodes
        );
        let text = toml::to_string(&config(arguments, &dir, node, &cluster_id)?)?;
        std::fs::write(node_config(&dir, node), text)?;
    }
    ensure!(
        !dir.join(format!("node{}", arguments.nodes + 1)).exists(),
        "{} holds a cluster with more nodes than {}: give their number, or --fresh to start over",
        dir.display(),
        arguments.nodes
    );
    Ok((dir, in_use))
}

/// Creates the first node's identity, the other nodes' join tokens, and the demo credentials.
fn make_cluster(arguments: &DevArgs, dir: &Path) -> Result<()> {
    let cluster_id = uuid::Uuid::new_v4().to_string();
    std::fs::write(dir.join("cluster.uuid"), &cluster_id)?;
    for node in 1..=arguments.nodes {
        std::fs::create_dir_all(dir.join(format!("node{node}")))?;
    }
    let token = random_text(40);
    write_secret(&dir.join("admin.token"), token.as_bytes())?;
    let password = random_text(20);
    write_secret(&dir.join("demo.password"), password.as_bytes())?;
    let user_key = flotilla_ssh::generate_host_keys()?;
    let private = user_key.export()?;
    let private = private.first().context("an ed25519 key was just made")?;
    write_secret(&dir.join("demo.key"), private.pem.expose())?;
    let public_key = user_key.public_lines().into_iter().next().context("an ed25519 key was just made")?;
    let demo = DemoUser {
        username: "demo".into(),
        password_hash: flotilla_auth::hash_password(password.as_bytes())?,
        public_key,
        storage: "files".into(),
    };
    let contact = vec![first_peer(arguments)];
    let mut tokens: Vec<JoinToken> =
        (1..arguments.nodes).map(|_| JoinToken::new(cluster_id.clone(), [0; 32], contact.clone())).collect();
    let join_tokens = tokens.iter().map(JoinToken::hash).collect();
    let first = InitialCredentials { token_name: FIRST_TOKEN.into(), token, demo: Some(demo), join_tokens };
    let ca_pem = create_cluster(&config(arguments, dir, 1, &cluster_id)?, &cluster_id, first)?;
    let fingerprint = flotilla_raft::pki::fingerprint(&ca_pem)?;
    tokens.iter_mut().for_each(|token| token.ca_fingerprint = fingerprint);
    let text: String = tokens.iter().map(|token| format!("{}\n", token.text())).collect();
    write_secret(&dir.join(JOIN_TOKENS), text.as_bytes())
}

fn durability(arguments: &DevArgs) -> Result<Durability> {
    match arguments.durability.as_str() {
        "close" => Ok(Durability::Close),
        "none" => Ok(Durability::None),
        other => bail!("--durability {other}: `close` or `none`"),
    }
}

fn config(arguments: &DevArgs, dir: &Path, node: u16, cluster_id: &str) -> Result<Config> {
    let folder = dir.join(format!("node{node}"));
    let own = arguments.ports(node);
    let local = |port: u16| std::net::SocketAddr::from(([127, 0, 0, 1], port));
    Ok(Config {
        directory: Vec::new(),
        join: None,
        receiver: Vec::new(),
        mail: None,
        rules: Default::default(),
        history: Default::default(),
        quota: Default::default(),
        actions: Default::default(),
        subsystem: None,
        node: NodeSection { id: Some(u64::from(node)), name: format!("node{node}"), data: folder.join("data") },
        peers: PeersSection {
            cluster_id: Some(cluster_id.to_owned()),
            listen: local(own.peer),
            ..PeersSection::default()
        },
        sftp: SftpSection {
            listen: vec![Listen { address: local(own.sftp), proxy_protocol: Default::default() }],
            durability: durability(arguments)?,
            drain_seconds: DRAIN_SECONDS,
            ..SftpSection::default()
        },
        ftp: arguments.ftps_ports.get(usize::from(node - 1)).map(|port| ftps::section(dir, *port)),
        portal: arguments.portal.then(|| portal::section(local(own.portal))),
        admin: AdminSection { listen: local(own.admin), ..AdminSection::default() },
        health: HealthSection::default(),
        raft: RaftSection::default(),
        log: LogSection {
            level: arguments.log_level.clone(),
            file: Some(folder.join("node.log")),
            ..LogSection::default()
        },
        stores: Default::default(),
        storage: vec![StorageSection::folder("files", dir.join("files"))],
    })
}

fn start_node(binary: &Path, dir: &Path, node: u16) -> Result<Child> {
    let errors =
        std::fs::OpenOptions::new().create(true).append(true).open(dir.join(format!("node{node}/stderr.log")))?;
    Command::new(binary)
        .args(["serve", "--with-parent", "--config"])
        .arg(node_config(dir, node))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(errors)
        .spawn()
        .with_context(|| format!("starting node {node}"))
}

async fn wait_ready(arguments: &DevArgs, children: &mut [Child], dir: &Path) -> Result<()> {
    let end = tokio::time::Instant::now() + START_TIMEOUT;
    let mut every = tokio::time::interval(Duration::from_millis(50));
    for (number, child) in (1..).zip(children) {
        let node = AdminClient::new(arguments.ports(number).admin, dir)?;
        while !is_ready(&node).await {
            every.tick().await;
            let folder = dir.join(format!("node{number}"));
            if let Some(status) = child.try_wait()? {
                let errors = std::fs::read_to_string(folder.join("stderr.log")).unwrap_or_default();
                bail!("node {number} ended with {status}:\n{errors}");
            }
            ensure!(
                tokio::time::Instant::now() < end,
                "node {number} is not ready after {START_TIMEOUT:?}; see {}/node.log",
                folder.display()
            );
        }
    }
    // Wait for all voters, so that the cluster tolerates as many failures as its size implies.
    let first = AdminClient::new(arguments.ports(1).admin, dir)?;
    let wanted = usize::from(arguments.nodes - (1 - arguments.nodes % 2)).min(flotilla_cluster::voters::MAX_VOTERS);
    while voters(&first).await < wanted {
        every.tick().await;
        ensure!(tokio::time::Instant::now() < end, "fewer than {wanted} nodes have a vote after {START_TIMEOUT:?}");
    }
    Ok(())
}

async fn is_ready(node: &AdminClient) -> bool {
    node.get("/readyz").await.is_ok_and(|(status, _)| status.is_success())
}

/// Returns the number of voters that a node reports.
async fn voters(node: &AdminClient) -> usize {
    let Ok((_, cluster)) = node.get("/api/v2/cluster").await else { return 0 };

    let members = cluster["nodes"].as_array().into_iter().flatten();
    members.filter(|member| member["role"] == "leader" || member["role"] == "voter").count()
}

fn describe(arguments: &DevArgs, binary: &Path, dir: &Path) {
    let first = arguments.ports(1);
    println!("cluster of {} nodes under {}", arguments.nodes, dir.display());
    println!("connect:  sftp -P {} -i {}/demo.key demo@127.0.0.1   (any node's port)", first.sftp, dir.display());
    println!("ftps:     {}", ftps::how_to_connect(dir, &arguments.ftps_ports));
    if arguments.portal {
        println!("portal:   http://127.0.0.1:{}/   (log in as demo)", first.portal);
    }
    println!("password: {}/demo.password", dir.display());
    println!(
        "admin:    FLOTILLA_ENDPOINT={} {} --token-file {}/admin.token user list",
        admin_endpoints(arguments),
        binary.display(),
        dir.display()
    );
    println!("console:  http://127.0.0.1:{}/web/admin   ({})", first.admin, admin::how_to_log_in(dir));
    println!("files:    {}/files/demo", dir.display());
    println!("shell:    . {}   (`flotilla` and its settings, in another terminal)", quoted(&dir.join(SHELL_ENV_FILE)));
}

/// Writes a shell script that sets `PATH`, `FLOTILLA_ENDPOINT` and `FLOTILLA_TOKEN` for this cluster. The
/// documentation's examples rely on these variables.
fn write_shell_settings(arguments: &DevArgs, binary: &Path, dir: &Path) -> Result<()> {
    let programs = binary.parent().context("a program lies in a folder")?;
    let text = format!(
        "export PATH={}:\"$PATH\" FLOTILLA_ENDPOINT={} FLOTILLA_TOKEN=\"$(cat {})\"\n",
        quoted(programs),
        admin_endpoints(arguments),
        quoted(&dir.join("admin.token")),
    );
    Ok(std::fs::write(dir.join(SHELL_ENV_FILE), text)?)
}

/// Lists the addresses of all nodes, so that admin commands go on working after a node is killed.
fn admin_endpoints(arguments: &DevArgs) -> String {
    let endpoints = (1..=arguments.nodes).map(|node| format!("http://127.0.0.1:{}", arguments.ports(node).admin));
    Vec::from_iter(endpoints).join(",")
}

/// Quotes a path as one shell word.
fn quoted(path: &Path) -> String {
    format!("'{}'", path.display().to_string().replace('\'', r"'\''"))
}

/// Waits for Ctrl-C or SIGTERM. A node that exits is reported but not restarted, since killing one is part of the demo.
async fn until_stopped([terminate, interrupt]: &mut [Signal; 2], children: &mut [Child]) {
    let mut reported = vec![false; children.len()];
    let mut child_ended = match signal(SignalKind::child()) {
        Ok(signal) => signal,
        Err(_) => return,
    };
    loop {
        tokio::select! {
            _ = terminate.recv() => return,
            _ = interrupt.recv() => return,
            _ = child_ended.recv() => {}
        }
        for (at, child) in children.iter_mut().enumerate() {
            if !reported[at]
                && let Ok(Some(status)) = child.try_wait()
            {
                reported[at] = true;
                println!("node {} ended: {status}", at + 1);
            }
        }
    }
}

/// Sends SIGTERM to all nodes, and SIGKILL after [`STOP_TIMEOUT`].
async fn stop_all(mut children: Vec<Child>) {
    for child in &children {
        if let Some(pid) = child.id().and_then(|pid| rustix::process::Pid::from_raw(pid as i32)) {
            let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
        }
    }
    let all = async {
        for child in &mut children {
            let _ = child.wait().await;
        }
    };
    if tokio::time::timeout(STOP_TIMEOUT, all).await.is_err() {
        for child in &mut children {
            let _ = child.kill().await;
        }
    }
}
