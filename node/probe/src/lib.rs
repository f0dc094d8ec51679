//! `flotilla probe`: an SFTP client that checks a deployment as a partner meets it. It uses no admin interface.

mod files;
mod known_hosts;
mod login;
mod report;
mod round;
mod target;
mod thorough;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use flotilla_auth::text;
use russh::keys::PrivateKey;

use self::known_hosts::KnownHosts;
pub use self::report::Report;
use self::target::Target;

#[derive(clap::Args)]
pub struct ProbeArgs {
    /// The addresses to check, such as each node's and the balancer's. The default port is 22.
    #[arg(required = true, num_args = 1..=32, value_name = "USER@HOST:PORT")]
    targets: Vec<Target>,
    /// The user's private key, without a passphrase.
    #[arg(long, value_name = "KEY")]
    key_file: PathBuf,
    /// The file with the trusted host keys. Default: ~/.ssh/known_hosts.
    #[arg(long, value_name = "FILE")]
    known_hosts: Option<PathBuf>,
    /// Also try a large file and odd names through the first address, and compare their bytes. Use it to test a new
    /// store.
    #[arg(long)]
    thorough: bool,
    /// The time that each step may take. With --thorough the default is 300.
    #[arg(long, value_name = "SECONDS", default_value_t = 15, default_value_if("thorough", "true", "300"))]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=600))]
    timeout: u64,
}

/// Checks all addresses. A failed step is a part of the report. An error means that the key or the known hosts are
/// unusable, and that no address was tried.
pub async fn run(arguments: ProbeArgs) -> Result<Report> {
    let key_file = &arguments.key_file;
    let key = read_key(key_file).with_context(|| format!("--key-file {}", key_file.display()))?;
    let key = Arc::new(key);
    let known_hosts = KnownHosts::read(arguments.known_hosts)?;

    let mut report = Report::new(Duration::from_secs(arguments.timeout));
    let mut clients = Vec::new();
    for target in &arguments.targets {
        clients.extend(login::log_in(target, &key, &known_hosts, &mut report).await);
    }

    for writer in &clients {
        round::run(writer, &clients, &mut report).await;
    }

    if arguments.thorough && report.ok {
        thorough::run(&clients[0], &mut report).await;
    }

    for client in clients {
        client.leave().await;
    }
    Ok(report)
}

fn read_key(file: &Path) -> Result<PrivateKey> {
    let saved = text::read_small(file)?;
    let lines = Vec::from_iter(text::lines(&saved).map(str::trim_ascii).filter(|line| !line.is_empty()));

    match russh::keys::decode_secret_key(&lines.join("\n"), None) {
        Ok(key) => Ok(key),
        Err(russh::keys::Error::KeyIsEncrypted) => bail!("it has a passphrase: give the probe a key without one"),
        Err(error) => bail!("it is not a private key: {error}"),
    }
}
