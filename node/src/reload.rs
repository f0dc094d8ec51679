//! Reloads the configuration on SIGHUP. Applies the settings that can change at runtime, and logs the changed settings
//! that need a restart.

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::{Context, Result};
use parking_lot::Mutex;
use tokio::signal::unix::Signal;

use crate::config::{Config, ConfigArgs, LogSection, flat};
use crate::listener_tls::{Certificates, Section};
use crate::notifier::{Loaded, NodeNotifier};
use crate::telemetry::Logs;
use crate::{admin_tls, notify};

/// The keys that can change without a restart, apart from those under `mail.`, [`TLS_PREFIX`] and [`TLS_FILES`].
pub const RELOADABLE: [&str; 8] = [
    "log.level",
    "log.file",
    "log.requests",
    "receiver",
    "sftp.trusted_proxies",
    "sftp.login_grace_seconds",
    "sftp.idle_timeout",
    "sftp.max_connections",
];
/// The prefix of the admin listener's TLS keys, which can be reloaded only if TLS was enabled at startup. Each reload
/// rereads the certificate and key files, even if their paths are unchanged.
const TLS_PREFIX: &str = "admin.tls.";
/// The keys of the certificates for FTP and the portal, to which the same applies.
const TLS_FILES: [&str; 2] = [".certificate_file", ".key_file"];

/// The configuration currently in effect.
pub struct RunningConfig {
    config: Mutex<Config>,
    /// The lock that keeps configuration reloads and certificate renewals from overlapping. Each holds the lock while
    /// it reads its files, too.
    apply_lock: Arc<tokio::sync::Mutex<()>>,
}

impl RunningConfig {
    pub fn new(config: Config) -> RunningConfig {
        RunningConfig { config: Mutex::new(config), apply_lock: Arc::default() }
    }

    pub fn current(&self) -> Config {
        self.config.lock().clone()
    }

    /// Returns whether any listener trusts a proxy at this address.
    pub fn trusts_proxy(&self, address: IpAddr) -> bool {
        let config = self.config.lock();
        let of_portal = config.portal.iter().flat_map(|portal| &portal.trusted_proxies);
        let mut ranges = config.sftp.trusted_proxies.iter().chain(&config.admin.trusted_proxies).chain(of_portal);
        ranges.any(|text| text.parse::<flotilla_auth::Cidr>().is_ok_and(|range| range.contains(address)))
    }

    fn replace(&self, config: Config) {
        *self.config.lock() = config;
    }

    /// Runs `work` on the blocking pool under a lock, so that configuration reloads and certificate renewals never
    /// overlap.
    pub async fn apply<T: Send + 'static>(&self, work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
        let turn = Arc::clone(&self.apply_lock).lock_owned().await;
        let done = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            work()
        });
        done.await.context("the thread that applied it ended")?
    }
}

/// Applies a reloaded configuration to the node's components.
pub struct Reloader {
    pub arguments: ConfigArgs,
    pub running: Arc<RunningConfig>,
    pub logs: Logs,
    pub notifier: Arc<NodeNotifier>,
    pub ssh: flotilla_ssh::Handle,
    pub tls: Option<Arc<flotilla_api::Tls>>,
    pub certificates: Certificates,
}

/// The configuration keys that a reload found changed, split into those applied and those that need a restart.
#[derive(Debug, Default, PartialEq, Eq)]
struct Changes {
    applied: Vec<String>,
    needs_restart: Vec<String>,
}

impl Reloader {
    /// Reloads the configuration on every SIGHUP. A failed reload only reopens the log.
    pub async fn run(self, mut hangup: Signal) {
        let this = Arc::new(self);
        while hangup.recv().await.is_some() {
            notify::reloading();
            let own = Arc::clone(&this);
            match this.running.apply(move || own.reload().inspect_err(|_| own.reopen_log())).await {
                Ok(Changes { applied, needs_restart }) => tracing::info!(
                    sender = "config",
                    applied = applied.join(", "),
                    needs_restart = needs_restart.join(", "),
                    "reloaded"
                ),
                Err(error) => {
                    tracing::error!(
                        sender = "config",
                        error = format!("{error:#}"),
                        "not reloaded, nothing was changed"
                    );
                }
            }
            notify::reloaded();
        }
    }

    fn reload(&self) -> Result<Changes> {
        let next = self.arguments.load()?.config;
        let config = self.running.current();
        let needs_restart = compare(&config, &next, self.tls.is_some())?.needs_restart;
        let mut merged = self.merged(&config, &next);

        // All that can fail the whole reload comes first.
        let ssh = merged.sftp.limits()?.reloadable(merged.sftp.trusted_proxies()?);
        let notifier = Loaded::of(&merged)?;
        let log = self.logs.prepare(&merged.log)?;

        self.logs.replace(log);
        self.notifier.loaded.store(notifier);
        self.ssh.reload(ssh);
        self.reload_certificates(&config, &mut merged);
        self.running.replace(merged.clone());

        let applied = compare(&config, &merged, self.tls.is_some())?.applied;
        Ok(Changes { applied, needs_restart })
    }

    /// Reloads each listener's certificate by itself. A listener whose files are unusable keeps what it has, and its
    /// keys in `merged` return to those of `running`.
    fn reload_certificates(&self, running: &Config, merged: &mut Config) {
        let log = |error: anyhow::Error| {
            tracing::error!(sender = "config", error = format!("{error:#}"), "a listener keeps its old certificate");
        };

        if let Some(tls) = &self.tls
            && let Err(error) = admin_tls::reload(tls, merged)
        {
            log(error);
            merged.admin.tls = running.admin.tls.clone();
        }

        for section in Section::ALL {
            if let Err(error) = self.certificates.reload(section, merged) {
                log(error);
                section.follow(merged, running);
            }
        }
    }

    /// Reopens the log with the running settings, because the file may have been rotated.
    fn reopen_log(&self) {
        match self.logs.prepare(&self.running.current().log) {
            Ok(log) => self.logs.replace(log),
            Err(error) => tracing::error!(sender = "config", error = format!("{error:#}"), "the log was not reopened"),
        }
    }

    /// Returns the running configuration with the reloadable keys taken from `next`.
    fn merged(&self, running: &Config, next: &Config) -> Config {
        let mut config = running.clone();
        // `log.compat` needs a restart, because sessions take their sender names from it at startup.
        config.log = LogSection { compat: running.log.compat, ..next.log.clone() };
        (config.receiver, config.mail) = (next.receiver.clone(), next.mail.clone());
        config.sftp.trusted_proxies = next.sftp.trusted_proxies.clone();
        config.sftp.login_grace_seconds = next.sftp.login_grace_seconds;
        config.sftp.idle_timeout = next.sftp.idle_timeout;
        config.sftp.max_connections = next.sftp.max_connections;
        if self.tls.is_some() && next.admin.tls.is_some() {
            config.admin.tls = next.admin.tls.clone();
        }
        Section::ALL.into_iter().for_each(|section| section.follow(&mut config, next));
        config
    }
}

/// Returns whether a reload applies a change of `key`. A listener's certificate can change only if the listener has TLS
/// before and after the reload. `has_admin_tls` and `with_tls` say which listeners do.
pub fn is_reloadable(key: &str, has_admin_tls: bool, with_tls: &[Section]) -> bool {
    let is_tls_file = |section: &Section| key.strip_prefix(section.key()).is_some_and(|rest| TLS_FILES.contains(&rest));

    RELOADABLE.contains(&key)
        || key.starts_with("mail.")
        || (has_admin_tls && key.starts_with(TLS_PREFIX))
        || with_tls.iter().any(is_tls_file)
}

fn compare(old: &Config, new: &Config, tls: bool) -> Result<Changes> {
    let (before, after) = (flat(old)?, flat(new)?);
    let tls = tls && new.admin.tls.is_some();
    let with_tls = Vec::from_iter(Section::ALL.into_iter().filter(|it| it.files(old).and(it.files(new)).is_some()));
    let mut changes = Changes::default();
    let keys: std::collections::BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    for key in keys.into_iter().filter(|key| before.get(*key) != after.get(*key)) {
        let reloadable = is_reloadable(key, tls, &with_tls);
        if reloadable { &mut changes.applied } else { &mut changes.needs_restart }.push(key.clone());
    }
    Ok(changes)
}
