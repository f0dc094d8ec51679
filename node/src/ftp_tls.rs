//! The certificate of the FTP listeners, which a reload can replace.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use arc_swap::ArcSwap;
use flotilla_api::{ServerCertificate, TlsMaterial};
use flotilla_cluster::report::Certificate;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use crate::config::Config;
use crate::pem_files;

/// The certificate that new FTP connections get.
#[derive(Debug)]
pub struct FtpCertificate(ArcSwap<ServerCertificate>);

impl FtpCertificate {
    pub fn replace(&self, certificate: ServerCertificate) {
        certificate.publish_expiry();
        self.0.store(Arc::new(certificate));
    }

    pub fn validity(&self) -> Certificate {
        self.0.load().validity.clone()
    }
}

impl ResolvesServerCert for FtpCertificate {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.load().key))
    }
}

/// Loads the certificate, if a listener offers TLS. An expired one is only logged, so that the node still serves SFTP.
pub fn start(config: &Config) -> Result<Option<Arc<FtpCertificate>>> {
    let Some(files) = files(config) else { return Ok(None) };
    let (certificate, validity) = load(files)?;
    if let Err(error) = validity {
        tracing::error!(sender = "config", error = format!("{error:#}"), "clients refuse the FTP listeners");
    }
    certificate.publish_expiry();
    Ok(Some(Arc::new(FtpCertificate(ArcSwap::from_pointee(certificate)))))
}

/// Loads the certificate, if a listener offers TLS. Fails if it is expired or not yet valid.
pub fn load_valid(config: &Config) -> Result<Option<ServerCertificate>> {
    let Some(files) = files(config) else { return Ok(None) };
    let (certificate, validity) = load(files)?;
    validity.map(|()| Some(certificate))
}

/// Returns the files of the certificate and of its key, if a listener offers TLS.
pub fn files(config: &Config) -> Option<(&Path, &Path)> {
    let tls = &config.ftp.as_ref().filter(|ftp| ftp.tls_listener().is_some())?.tls;
    tls.certificate_file.as_deref().zip(tls.key_file.as_deref())
}

/// Returns the certificate, and the result of checking its dates.
fn load((certificate_file, key_file): (&Path, &Path)) -> Result<(ServerCertificate, Result<()>)> {
    let (chain_pem, key_pem) = pem_files::read_pair("ftp.tls", certificate_file, key_file)?;
    let material = TlsMaterial { chain_pem, key_pem, client_ca_pem: None, require_client: false };
    let named = format!("ftp.tls.certificate_file = {}", certificate_file.display());
    let certificate =
        material.certified("ftp").with_context(|| format!("{named}, key_file = {}", key_file.display()))?;
    Ok((certificate, material.check_validity().context(named)))
}
