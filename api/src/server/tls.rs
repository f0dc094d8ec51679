//! The admin listener's TLS certificate and trusted client CAs. Both can be replaced at runtime.

use std::sync::Arc;

use arc_swap::ArcSwap;
use flotilla_cluster::report::Certificate;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{RootCertStore, ServerConfig};
use x509_parser::certificate::Validity;
use x509_parser::time::ASN1Time;

use crate::peer::CertificateName;

/// An error in the listener's TLS setup.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("{0}: not PEM: {1}")]
    Pem(&'static str, rustls::pki_types::pem::Error),
    #[error("{0}: holds no certificate")]
    Empty(&'static str),
    #[error("key: it has a passphrase: write a copy without one, by `openssl pkey`")]
    EncryptedKey,
    #[error("certificate and key: {0}")]
    Pair(rustls::Error),
    #[error("client CA certificates: {0}")]
    ClientCa(String),
    #[error("certificate: cannot be read: {0}")]
    Certificate(String),
    #[error("certificate: {0}")]
    Validity(String),
}

/// The listener's certificates, key and trusted client CAs, as PEM.
pub struct TlsMaterial {
    /// The listener's certificate, followed by any intermediates.
    pub chain_pem: String,
    pub key_pem: String,
    /// The CAs for client certificates. If `None`, no client certificate is requested.
    pub client_ca_pem: Option<String>,
    pub require_client: bool,
}

impl TlsMaterial {
    /// Parses the chain and the key, and checks that they belong together. `name` names the listener in reports.
    pub fn certified(&self, name: &str) -> Result<ServerCertificate, TlsError> {
        let chain = certificates("certificate", &self.chain_pem)?;
        let Validity { not_before, not_after } = validity(chain.first().ok_or(TlsError::Empty("certificate"))?)?;
        let key = PrivateKeyDer::from_pem_slice(self.key_pem.as_bytes()).map_err(|error| {
            if self.key_pem.contains("ENCRYPTED") { TlsError::EncryptedKey } else { TlsError::Pem("key", error) }
        })?;
        let key = CertifiedKey::from_der(chain, key, &rustls::crypto::aws_lc_rs::default_provider());
        let validity = Certificate::from_seconds(name, not_before.timestamp(), not_after.timestamp());
        Ok(ServerCertificate { key: Arc::new(key.map_err(TlsError::Pair)?), validity })
    }

    /// Checks that the leaf certificate is currently valid. Intermediates are not checked, because clients may not need
    /// all of them.
    pub fn check_validity(&self) -> Result<(), TlsError> {
        let chain = certificates("certificate", &self.chain_pem)?;
        let Validity { not_before, not_after } = validity(chain.first().ok_or(TlsError::Empty("certificate"))?)?;
        let now = ASN1Time::now();
        if not_after < now {
            return Err(TlsError::Validity(format!("it has expired on {}", date(not_after))));
        }
        if not_before > now {
            return Err(TlsError::Validity(format!("it is not valid before {}", date(not_before))));
        }
        Ok(())
    }
}

/// A certificate chain with its key, ready for handshakes.
#[derive(Debug)]
pub struct ServerCertificate {
    pub key: Arc<CertifiedKey>,
    pub validity: Certificate,
}

impl ServerCertificate {
    /// Sets the gauge of the certificate's expiry. Call it when the certificate comes into use.
    pub fn publish_expiry(&self) {
        let Certificate { name, expires_at, .. } = self.validity.clone();
        metrics::gauge!("flotilla_certificate_expires_seconds", "certificate" => name).set((expires_at / 1_000) as f64);
    }
}

/// A listener's reloadable TLS configuration.
pub struct Tls {
    config: ArcSwap<ServerConfig>,
    certificate: ArcSwap<Certificate>,
}

impl Tls {
    pub fn new(material: &TlsMaterial) -> Result<Arc<Tls>, TlsError> {
        let (config, certificate) = server_config(material)?;
        Ok(Arc::new(Tls { config: ArcSwap::new(config), certificate: ArcSwap::from_pointee(certificate) }))
    }

    /// Replaces the configuration for new connections. On an error, the old one stays in use.
    pub fn replace(&self, material: &TlsMaterial) -> Result<(), TlsError> {
        let (config, certificate) = server_config(material)?;
        self.config.store(config);
        self.certificate.store(Arc::new(certificate));
        Ok(())
    }

    /// Returns the validity of the certificate in use.
    pub fn certificate(&self) -> Certificate {
        Certificate::clone(&self.certificate.load())
    }

    pub(super) fn acceptor(&self) -> tokio_rustls::TlsAcceptor {
        tokio_rustls::TlsAcceptor::from(self.config.load_full())
    }
}

fn server_config(material: &TlsMaterial) -> Result<(Arc<ServerConfig>, Certificate), TlsError> {
    let certificate = material.certified("admin")?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(TlsError::Pair)?;
    let builder = match client_verifier(material)? {
        Some(verifier) => builder.with_client_cert_verifier(verifier),
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&certificate.key))));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    certificate.publish_expiry();
    Ok((Arc::new(config), certificate.validity))
}

fn client_verifier(material: &TlsMaterial) -> Result<Option<Arc<dyn ClientCertVerifier>>, TlsError> {
    let Some(pem) = &material.client_ca_pem else { return Ok(None) };
    let mut roots = RootCertStore::empty();
    for certificate in certificates("client CA", pem)? {
        roots.add(certificate).map_err(|error| TlsError::ClientCa(error.to_string()))?;
    }
    if roots.is_empty() {
        return Err(TlsError::Empty("client CA"));
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
    let builder = if material.require_client { builder } else { builder.allow_unauthenticated() };
    builder.build().map(Some).map_err(|error| TlsError::ClientCa(error.to_string()))
}

fn certificates(what: &'static str, pem: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().map_err(|e| TlsError::Pem(what, e))
}

fn validity(certificate: &CertificateDer<'_>) -> Result<Validity, TlsError> {
    let parsed = x509_parser::parse_x509_certificate(certificate);
    let (_, certificate) = parsed.map_err(|error| TlsError::Certificate(error.to_string()))?;
    Ok(certificate.validity().clone())
}

/// Formats a time like `2026-12-01 08:00 UTC`.
fn date(time: ASN1Time) -> String {
    let time = time.to_datetime();
    let (date, hour, minute) = (time.date(), time.hour(), time.minute());
    format!("{date} {hour:02}:{minute:02} UTC")
}

/// Returns the subject's common name from a verified certificate, if it has exactly one.
pub(super) fn name_of(chain: Option<&[CertificateDer<'_>]>) -> Option<CertificateName> {
    let (_, certificate) = x509_parser::parse_x509_certificate(chain?.first()?).ok()?;
    let mut names = certificate.subject().iter_common_name();
    let name = names.next()?.as_str().ok()?.to_owned();
    names.next().is_none().then_some(CertificateName(name))
}
