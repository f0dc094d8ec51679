//! Finds a host's trusted keys in OpenSSH's `known_hosts`. russh's own lookup ignores `@revoked` and patterns.

use std::path::PathBuf;

use anyhow::{Context, Result};
use aws_lc_rs::hmac;
use flotilla_auth::text;
use flotilla_model::rights;
use russh::keys::ssh_key::known_hosts::{Entry, HostPatterns, Marker};
use russh::keys::ssh_key::public::KeyData;

use crate::target::{SSH_PORT, Target};

pub struct KnownHosts {
    pub file: PathBuf,
    entries: Vec<Entry>,
}

impl KnownHosts {
    /// Reads the named file, or else the user's own.
    pub fn read(named: Option<PathBuf>) -> Result<KnownHosts> {
        let own = std::env::home_dir().map(|home| home.join(".ssh/known_hosts"));
        let file = named.or(own).context("this user has no home: give --known-hosts")?;
        let saved = text::read_small(&file).with_context(|| format!("--known-hosts {}", file.display()))?;
        Ok(KnownHosts::parse(file, &saved))
    }

    /// Lines that cannot be read are ignored, as in OpenSSH.
    fn parse(file: PathBuf, saved: &str) -> KnownHosts {
        let lines = text::lines(saved).filter(|line| !line.trim_start().starts_with('#'));
        KnownHosts { file, entries: lines.filter_map(|line| line.parse().ok()).collect() }
    }

    pub fn trusted_keys(&self, target: &Target) -> Vec<KeyData> {
        let with_port = format!("[{}]:{}", target.host, target.port);
        let name = if target.port == SSH_PORT { &target.host } else { &with_port };

        let mut keys = self.keys(name, None);
        // OpenSSH too falls back to the entries without a port.
        if keys.is_empty() {
            keys = self.keys(&target.host, None);
        }

        for name in [name, &target.host] {
            let revoked = self.keys(name, Some(&Marker::Revoked));
            keys.retain(|key| !revoked.contains(key));
        }
        keys
    }

    fn keys(&self, name: &str, marker: Option<&Marker>) -> Vec<KeyData> {
        let applies = |entry: &&Entry| entry.marker() == marker && matches(entry.host_patterns(), name);
        self.entries.iter().filter(applies).map(|entry| entry.public_key().key_data().clone()).collect()
    }
}

fn matches(patterns: &HostPatterns, name: &str) -> bool {
    match patterns {
        HostPatterns::HashedName { salt, hash } => {
            let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, salt);
            hmac::verify(&key, name.as_bytes(), hash).is_ok()
        }
        HostPatterns::Patterns(patterns) => {
            // Brackets enclose a host here, and no class of characters.
            let fits = |pattern: &str| rights::fits(&pattern.to_lowercase().replace('[', r"\["), name.as_bytes());
            let is_excluded = patterns.iter().filter_map(|pattern| pattern.strip_prefix('!')).any(fits);
            !is_excluded && patterns.iter().any(|pattern| fits(pattern))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMUI+3i+r8n3exV15sqgDAkHP7ROYwhHJXrbQtamI3DY";

    #[test]
    fn a_key_is_trusted_only_for_its_hosts_and_until_it_is_revoked() {
        let target = "a@sftp.example.com:2022".parse().unwrap();
        for (saved, is_trusted) in [
            ("[sftp.example.com]:2022 KEY", true),
            ("damaged\r\n  other,[SFTP.example.com]:2022\tKEY comment\r\n", true),
            ("[*.example.com]:202? KEY", true),
            ("sftp.example.com KEY", true),
            ("[sftp.example.com]:2023 KEY", false),
            ("#other,* KEY", false),
            ("*,!*sftp.* KEY", false),
            ("@cert-authority * KEY", false),
            ("[sftp.example.com]:2022 KEY\n@revoked * KEY", false),
        ] {
            let known = KnownHosts::parse(PathBuf::new(), &saved.replace("KEY", KEY));
            assert_eq!(known.trusted_keys(&target).len(), usize::from(is_trusted), "{saved}");
        }
    }
}
