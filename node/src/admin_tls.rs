//! TLS for the admin listener, with the operator's certificate or the node's certificate from the cluster's CA.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use flotilla_api::{Tls, TlsMaterial};

use crate::config::{AdminTlsSection, Config};
use crate::identity::Identity;
use crate::pem_files::{read, read_pair};

/// Reads the certificates and the key for `[admin.tls]`. Returns `None` without that section.
pub fn load(config: &Config) -> Result<Option<TlsMaterial>> {
    let Some(tls) = &config.admin.tls else { return Ok(None) };
    let (chain_pem, key_pem) = match (&tls.certificate_file, &tls.key_file) {
        (Some(certificate), Some(key)) => read_pair("admin.tls", certificate, key)?,
        _ => {
            let identity = Identity::open(&config.node.data)?;
            (identity.certificate_pem, identity.key_pem)
        }
    };
    let client_ca = tls.client_ca_file.as_deref().map(|file| read("admin.tls.client_ca_file", file)).transpose()?;
    Ok(Some(TlsMaterial {
        chain_pem,
        key_pem,
        client_ca_pem: client_ca,
        require_client: tls.require_client_certificate,
    }))
}

/// Like [`load`], but fails if the certificate in `admin.tls.certificate_file` is expired or not yet valid. Use it
/// where a failure leaves the node running, as in a check of the configuration.
///
/// A certificate issued by the cluster's CA is not checked, because the node renews it automatically.
pub fn load_valid(config: &Config) -> Result<Option<TlsMaterial>> {
    let material = load(config)?;
    if let Some(material) = &material {
        check_dates(material, config)?;
    }
    Ok(material)
}

/// Reads the files of `[admin.tls]` again. On an error, the listener stays as it is.
pub fn reload(tls: &Tls, config: &Config) -> Result<()> {
    let Some(material) = load(config)? else { return Ok(()) };

    if let Err(error) = check_dates(&material, config) {
        // The expiry of the certificate in use must not hold back a change of the client CAs.
        if material.certified("admin").context("admin.tls")?.validity != tls.certificate() {
            return Err(error);
        }
        tracing::error!(sender = "config", error = format!("{error:#}"), "callers refuse the admin listener");
    }

    tls.replace(&material).context("admin.tls")
}

fn check_dates(material: &TlsMaterial, config: &Config) -> Result<()> {
    let Some(file) = operator_certificate_file(config) else { return Ok(()) };
    material.check_validity().with_context(|| format!("admin.tls.certificate_file = {}", file.display()))
}

fn operator_certificate_file(config: &Config) -> Option<&Path> {
    config.admin.tls.as_ref()?.certificate_file.as_deref()
}

/// Sets up TLS for the admin listener, or returns `None` if TLS is not configured. An expired certificate is logged but
/// does not fail the call, so the node still serves SFTP.
pub fn start(config: &Config) -> Result<Option<Arc<Tls>>> {
    let material = load(config)?;
    if let Err(error) = load_valid(config) {
        tracing::error!(sender = "config", error = format!("{error:#}"), "callers refuse the admin listener");
    }
    material.map(|material| Tls::new(&material)).transpose().context("admin.tls")
}

/// Returns the addresses and DNS names that the node's certificate must cover while the admin listener uses it.
pub fn names(config: &Config) -> Vec<String> {
    let Some(tls @ AdminTlsSection { certificate_file: None, .. }) = &config.admin.tls else { return Vec::new() };
    let peers = config.peers.address();
    let host = peers.rsplit_once(':').map_or(peers.as_str(), |(host, _)| host).trim_matches(['[', ']']);
    let mut names = vec![config.admin.listen.ip().to_string(), host.to_owned()];
    names.extend(tls.names.iter().cloned());
    names.retain(|name| is_name(name) && !name.parse().is_ok_and(|address: IpAddr| address.is_unspecified()));
    names.sort();
    names.dedup();
    names
}

/// Checks that `text` can appear in a certificate: an IP address, or a DNS name without a trailing dot.
pub fn is_name(text: &str) -> bool {
    !text.ends_with('.') && rustls::pki_types::ServerName::try_from(text).is_ok()
}
