//! Translates another server's configuration, for `flotilla init --from`.
//!
//! Each product's module takes the settings that it carries over out of [`Settings`]. A setting that remains, and
//! differs from its default, counts as a restriction unless the module lists it as harmless.

mod cloudfs;
mod settings;
mod sftpgo;
mod tahoe;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use flotilla_ssh::AlgorithmList;

use self::settings::Settings;
use crate::config::{NewFile, identification_flaw};

#[derive(Debug, Default, PartialEq)]
pub struct Translation {
    pub file: NewFile,
    /// The settings that are not carried over, or not whole, and whose loss opens nothing. Each has a remark.
    pub notes: BTreeMap<String, String>,
    /// The settings that are not carried over and may restrict access. Each has a remark.
    pub restrictions: BTreeMap<String, String>,
    /// The arguments of the `flotilla` commands that bring the users and the host keys.
    pub commands: Vec<Vec<String>>,
    /// The URL of the users' database, with its password.
    pub database_url: Option<String>,
    /// The secrets that the new settings name, each with its file.
    pub private_files: Vec<(PathBuf, String)>,
}

/// Reads `source`, and tells its product by its content. The commands expect the database's URL in `url_file`.
/// `accepted` names the losses that the operator accepts.
pub fn translate(source: &Path, url_file: &Path, accepted: &[String]) -> Result<Translation> {
    const KNOWN: &str = "it is not sftpgo.json, sftpgo.conf, sftpcloudfs.conf, or a tahoe.cfg with [sftpd] or [ftpd]";

    let text = flotilla_auth::text::read_small(source)?;
    let source = std::path::absolute(source)?;
    let folder = source.parent().unwrap_or(&source);

    if text.trim_start().starts_with('{') {
        let settings = Settings::of_json(&text, folder)?;
        if ["common", "sftpd", "ftpd", "data_provider", "httpd"].iter().any(|name| settings.has_section(name)) {
            return sftpgo::translate(settings, &source, url_file, accepted);
        }
        bail!(KNOWN);
    }
    if source.extension().is_some_and(|end| end.eq_ignore_ascii_case("yaml") || end.eq_ignore_ascii_case("yml")) {
        // The copy lies beside the original, where relative paths start. SFTPGo itself would read a `sftpgo.json`.
        let path = source.to_string_lossy();
        let file = shlex::try_quote(&path)?;
        bail!(
            "YAML is not read. Convert it, and give the new file to --from:\n  (umask 077; python3 -c \
             'import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)' <{file} >{file}.json)"
        );
    }

    let settings = Settings::of_ini(&text, folder).context(KNOWN)?;
    if settings.has_section("sftpcloudfs") {
        return cloudfs::translate(settings.into_section("sftpcloudfs"));
    }
    if settings.has("sftpd.enabled") || settings.has("ftpd.enabled") {
        return tahoe::translate(settings);
    }
    bail!(KNOWN)
}

impl Translation {
    /// Fails unless the operator has accepted the loss of each restriction.
    pub fn check_losses(&self, accepted: &[String]) -> Result<()> {
        let mut lines = String::new();
        for (key, remark) in &self.restrictions {
            if !is_accepted(accepted, key) {
                lines += &format!("\n  {key}: {remark}");
            }
        }

        if !lines.is_empty() {
            let keys = Vec::from_iter(self.restrictions.keys().cloned());
            bail!(
                "these settings may restrict access, and are not carried over:{lines}\n\
                 Nothing was written. To go on without them, add --accept-loss {}",
                shlex::try_quote(&keys.join(","))?
            );
        }
        Ok(())
    }

    fn note(&mut self, key: &str, remark: impl Into<String>) {
        self.notes.insert(key.to_owned(), remark.into());
    }

    fn restriction(&mut self, key: &str, remark: impl Into<String>) {
        self.restrictions.insert(key.to_owned(), remark.into());
    }

    /// Names a setting that no rule has taken.
    fn left_over(&mut self, key: &str, is_harmless: bool) {
        const REMARK: &str = "it has no translation";
        if is_harmless { self.note(key, REMARK) } else { self.restriction(key, REMARK) }
    }

    /// Offers those of the listed algorithms that a node has.
    fn algorithms(&mut self, settings: &mut Settings, key: &str, list: AlgorithmList) {
        let names = settings.list(key);
        if names.is_empty() {
            return;
        }

        let served = self.served(key, names, |name| list.available().any(|available| available == name));
        if served.is_empty() {
            self.restriction(key, "none of its algorithms is served, so the default ones would be offered");
        } else {
            self.file.set(list.key(), served);
        }
    }

    /// Returns the names that a node serves, and notes the others.
    fn served(&mut self, key: &str, names: Vec<String>, is_served: impl Fn(&str) -> bool) -> Vec<String> {
        let (served, others): (Vec<_>, Vec<_>) = names.into_iter().partition(|name| is_served(name));
        if !others.is_empty() {
            self.note(key, format!("these are not served: {}", others.join(", ").escape_debug()));
        }
        served
    }

    fn identification(&mut self, key: &str, software: &str) {
        match identification_flaw(software) {
            Some(flaw) => self.note(key, flaw),
            None => self.file.set("sftp.identification", software),
        }
    }

    fn import_host_keys(&mut self, files: Vec<String>) {
        let mut command = words("host-key import --only");
        if !files.iter().all(|file| file.ends_with("id_ed25519") || file.ends_with("id_ecdsa")) {
            command.push("--allow-rsa".to_owned());
        }
        command.extend(files);
        // It comes first, because an import that follows its source does not return.
        self.commands.insert(0, command);
    }
}

fn is_accepted(accepted: &[String], key: &str) -> bool {
    accepted.iter().any(|name| name.trim().eq_ignore_ascii_case(key))
}

fn words(command: &str) -> Vec<String> {
    command.split(' ').map(str::to_owned).collect()
}

/// Returns a listener's address. An empty host stands for all IPv4 addresses.
fn socket_address(key: &str, host: &str, port: u16) -> Result<SocketAddr> {
    let host = host.trim().trim_matches(['[', ']']);
    if host.is_empty() {
        return Ok((Ipv4Addr::UNSPECIFIED, port).into());
    }

    let found = (host, port).to_socket_addrs().into_iter().flatten();
    found.min_by_key(SocketAddr::is_ipv6).with_context(|| format!("{key}: {host:?} is not an address or a known name"))
}
