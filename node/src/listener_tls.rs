//! The certificates of the listeners for FTP and for the portal, which a reload can replace.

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

/// A section of the configuration that has a certificate for partners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    Ftp,
    Portal,
}

/// The certificates that new connections get. A section has one if its listeners offered TLS at the start.
#[derive(Clone)]
pub struct Certificates(Vec<(Section, Arc<Current>)>);

#[derive(Debug)]
struct Current(ArcSwap<ServerCertificate>);

impl ResolvesServerCert for Current {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.load().key))
    }
}

impl Certificates {
    /// Loads the certificates. An expired one is only logged, so that the node still serves SFTP.
    pub fn start(config: &Config) -> Result<Certificates> {
        let mut all = Vec::new();
        for section in Section::ALL {
            let Some((certificate, validity)) = section.load(config)? else { continue };
            if let Err(error) = validity {
                let error = format!("{error:#}");
                match section {
                    Section::Ftp => tracing::error!(sender = "config", error, "clients refuse the FTP listeners"),
                    Section::Portal => tracing::error!(sender = "config", error, "clients refuse the portal"),
                }
            }
            certificate.publish_expiry();
            all.push((section, Arc::new(Current(ArcSwap::from_pointee(certificate)))));
        }
        Ok(Certificates(all))
    }

    pub fn of(&self, section: Section) -> Option<Arc<dyn ResolvesServerCert>> {
        self.0.iter().find(|(known, _)| *known == section).map(|(_, current)| Arc::clone(current) as _)
    }

    pub fn validities(&self) -> impl Iterator<Item = Certificate> {
        self.0.iter().map(|(_, current)| current.0.load().validity.clone())
    }

    /// Reads a section's files again. On an error, the old certificate stays in use.
    pub fn reload(&self, section: Section, config: &Config) -> Result<()> {
        if let Some((_, current)) = self.0.iter().find(|(known, _)| *known == section)
            && let Some(new) = section.load_valid(config)?
        {
            new.publish_expiry();
            current.0.store(Arc::new(new));
        }
        Ok(())
    }
}

impl Section {
    pub const ALL: [Section; 2] = [Section::Ftp, Section::Portal];

    /// Returns the key of the table that names the files.
    pub fn key(self) -> &'static str {
        if self == Section::Ftp { "ftp.tls" } else { "portal.tls" }
    }

    /// Returns the files of the certificate and of its key, if a listener offers TLS.
    pub fn files(self, config: &Config) -> Option<(&Path, &Path)> {
        if self == Section::Portal {
            return config.served_portal()?.tls.as_ref().map(|tls| (&*tls.certificate_file, &*tls.key_file));
        }
        let tls = &config.ftp.as_ref().filter(|ftp| ftp.tls_listener().is_some())?.tls;
        tls.certificate_file.as_deref().zip(tls.key_file.as_deref())
    }

    /// Takes the names of the files from `next`, if both configurations have some.
    pub fn follow(self, config: &mut Config, next: &Config) {
        let Some((certificate, key)) = self.files(next).filter(|_| self.files(config).is_some()) else { return };
        match (self, &mut config.ftp, config.portal.as_mut().and_then(|portal| portal.tls.as_mut())) {
            (Section::Ftp, Some(ftp), _) => {
                (ftp.tls.certificate_file, ftp.tls.key_file) = (Some(certificate.into()), Some(key.into()))
            }
            (Section::Portal, _, Some(tls)) => (tls.certificate_file, tls.key_file) = (certificate.into(), key.into()),
            _ => {}
        }
    }

    /// Loads the certificate, if a listener offers TLS. Fails if it is expired or not yet valid.
    pub fn load_valid(self, config: &Config) -> Result<Option<ServerCertificate>> {
        self.load(config)?.map(|(certificate, validity)| validity.map(|()| certificate)).transpose()
    }

    /// Returns the certificate, and the result of checking its dates.
    fn load(self, config: &Config) -> Result<Option<(ServerCertificate, Result<()>)>> {
        let Some((certificate_file, key_file)) = self.files(config) else { return Ok(None) };
        let (chain_pem, key_pem) = pem_files::read_pair(self.key(), certificate_file, key_file)?;
        let material = TlsMaterial { chain_pem, key_pem, client_ca_pem: None, require_client: false };
        let named = format!("{}.certificate_file = {}", self.key(), certificate_file.display());
        let certificate = material.certified(self.key().trim_end_matches(".tls"));
        let certificate = certificate.with_context(|| format!("{named}, key_file = {}", key_file.display()))?;
        Ok(Some((certificate, material.check_validity().context(named))))
    }
}
