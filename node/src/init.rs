//! `flotilla init`, which creates a cluster and the data folder of its first node.

mod contacts;
mod existing_cluster;
mod join;
mod machine;
mod next_steps;
mod secret_join;

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use flotilla_api::FIRST_TOKEN;
use flotilla_auth::secret::random_text;
use flotilla_raft::pki;
use sha2::{Digest, Sha256};

pub use self::join::{JoinArgs, join, join_folder};
use self::machine::MachineArgs;
pub use self::next_steps::how_to_start;
use crate::bootstrap::{Bootstrap, CA_KEY, DemoUser, HOST_KEYS};
use crate::config::Config;
use crate::identity::{Identity, Member, NewIdentity, replace_private};
use crate::owner;
use crate::secrets::{Keyring, new_cluster_key};
use crate::translate::{Translation, translate};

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
    /// Creates the cluster only if no node answers at join.contacts, and every storage answers that it has no marker.
    #[arg(long)]
    if_new: bool,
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
    if arguments.if_new {
        owner::block_on(data, existing_cluster::rule_out(config)).context("not creating a cluster")?;
    }
    if let Some(url) = &translation.database_url {
        replace_private(&arguments.url_file(), format!("{url}\n").as_bytes())?;
    }
    for (file, secret) in &translation.private_files {
        replace_private(file, format!("{secret}\n").as_bytes())?;
        owner::give(data, file)?;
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
