//! Mutual TLS between nodes. Each side presents a certificate from the cluster's CA, whose URI identifies the node.
//!
//! A node's certificate can be replaced while it runs. A joining machine has none yet, and may only call `Join`. It
//! pins the CA of its token, or checks the member's proof of the join secret.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use flotilla_model::NodeId;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme};
use sha2::{Digest, Sha256};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::pki;

/// The server name that a joining machine uses, because it does not know which node it will reach.
const JOIN_NAME: &str = "join.flotilla.invalid";
/// The application protocol of a join with the secret. A node of 0.4.0 refuses it in the handshake.
pub(super) const SECRET_PROTOCOL: &[u8] = b"flotilla-join-secret/1";

/// A failure to set up TLS or to authenticate a peer.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("certificate or key: {0}")]
    Pem(#[from] rustls::pki_types::pem::Error),
    #[error("tls: {0}")]
    Rustls(#[from] rustls::Error),
    #[error("tls: {0}")]
    Verifier(#[from] rustls::server::VerifierBuilderError),
    #[error("the peer showed no certificate of a node of this cluster")]
    NotAMember,
}

/// The node id and public key in a peer's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerIdentity {
    pub node: NodeId,
    /// The peer's public key, as DER SubjectPublicKeyInfo.
    pub public_key: Arc<[u8]>,
}

/// The server and client TLS configuration of a node.
#[derive(Clone)]
pub struct Tls {
    cluster_id: String,
    pub acceptor: TlsAcceptor,
    pub connector: TlsConnector,
    own: Arc<CertResolver>,
}

/// This node's certificate, for new connections of both directions.
struct CertResolver {
    ca: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    provider: Arc<CryptoProvider>,
    current: ArcSwap<CertifiedKey>,
    pem: ArcSwap<String>,
}

impl CertResolver {
    fn certified(&self, certificate_pem: &str) -> Result<CertifiedKey, TlsError> {
        let mut chain = CertificateDer::pem_slice_iter(certificate_pem.as_bytes()).collect::<Result<Vec<_>, _>>()?;
        // Include the CA, because a joining machine knows only its fingerprint.
        chain.extend(self.ca.iter().cloned());
        Ok(CertifiedKey::from_der(chain, self.key.clone_key(), &self.provider)?)
    }
}

impl fmt::Debug for CertResolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Own")
    }
}

impl ResolvesServerCert for CertResolver {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current.load_full())
    }
}

impl ResolvesClientCert for CertResolver {
    fn resolve(&self, _hints: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.current.load_full())
    }
    fn has_certs(&self) -> bool {
        true
    }
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

impl Tls {
    pub fn new(cluster_id: &str, ca_pem: &str, certificate_pem: &str, key_pem: &str) -> Result<Self, TlsError> {
        let ca = CertificateDer::pem_slice_iter(ca_pem.as_bytes()).collect::<Result<Vec<_>, _>>()?;
        let mut roots = RootCertStore::empty();
        for certificate in &ca {
            roots.add(certificate.clone())?;
        }
        let provider = provider();
        let key = PrivateKeyDer::from_pem_slice(key_pem.as_bytes())?;
        let none = CertifiedKey::new(Vec::new(), provider.key_provider.load_private_key(key.clone_key())?);
        let own = CertResolver {
            ca,
            key,
            provider: Arc::clone(&provider),
            current: ArcSwap::from_pointee(none),
            pem: ArcSwap::from_pointee(certificate_pem.to_owned()),
        };
        own.current.store(Arc::new(own.certified(certificate_pem)?));
        let own = Arc::new(own);
        let roots = Arc::new(roots);
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
            .allow_unauthenticated()
            .build()?;
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::clone(&own) as _);
        server.alpn_protocols = vec![b"h2".to_vec(), SECRET_PROTOCOL.to_vec()];
        // Disable resumption. A resumed session would present the certificate of its first connection.
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_root_certificates(roots)
            .with_client_cert_resolver(Arc::clone(&own) as _);
        client.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Tls {
            cluster_id: cluster_id.to_owned(),
            acceptor: TlsAcceptor::from(Arc::new(server)),
            connector: TlsConnector::from(Arc::new(client)),
            own,
        })
    }

    /// Replaces the certificate for new connections. It must be for the same key.
    pub fn replace_certificate(&self, certificate_pem: &str) -> Result<(), TlsError> {
        self.own.current.store(Arc::new(self.own.certified(certificate_pem)?));
        self.own.pem.store(Arc::new(certificate_pem.to_owned()));
        Ok(())
    }

    /// Returns the current certificate, as PEM.
    pub fn certificate(&self) -> String {
        self.own.pem.load().to_string()
    }

    pub fn server_name(node: NodeId) -> ServerName<'static> {
        ServerName::try_from(flotilla_cluster::node_dns(node.0)).expect("the name is a valid DNS name")
    }

    /// Extracts the peer's identity from its certificate. Fails if that names no node of this cluster.
    pub fn peer(&self, certificates: Option<&[CertificateDer<'_>]>) -> Result<PeerIdentity, TlsError> {
        let leaf = certificates.and_then(<[_]>::first).ok_or(TlsError::NotAMember)?;
        let (_, parsed) = x509_parser::parse_x509_certificate(leaf).map_err(|_| TlsError::NotAMember)?;
        let names = parsed.subject_alternative_name().ok().flatten().ok_or(TlsError::NotAMember)?;
        let prefix = pki::node_uri(&self.cluster_id, 0);
        let prefix = prefix.strip_suffix('0').expect("it ends with the number just given");
        let uri = names.value.general_names.iter().find_map(|name| match name {
            x509_parser::extensions::GeneralName::URI(uri) => uri.strip_prefix(prefix),
            _ => None,
        });
        let node = uri.and_then(|number| number.parse().ok()).map(NodeId).ok_or(TlsError::NotAMember)?;
        Ok(PeerIdentity { node, public_key: parsed.public_key().raw.into() })
    }
}

/// How a joining machine knows that it has reached its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JoinTrust {
    /// The server's CA has this SHA-256 fingerprint.
    Ca([u8; 32]),
    /// The handshake accepts any certificate, and the server proves the join secret afterwards.
    Secret,
}

/// Returns a connector for a machine that has no certificate yet. With [`JoinTrust::Secret`] it accepts any server, so
/// the caller must believe no answer without a proof.
pub(super) fn join_connector(trust: JoinTrust) -> Result<(TlsConnector, ServerName<'static>), TlsError> {
    let provider = provider();
    let verifier = JoinVerifier { trust, provider: Arc::clone(&provider) };
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    if trust == JoinTrust::Secret {
        client.alpn_protocols = vec![SECRET_PROTOCOL.to_vec()];
    }
    let name = ServerName::try_from(JOIN_NAME).expect("the name is a valid DNS name");
    Ok((TlsConnector::from(Arc::new(client)), name))
}

/// Checks the server's certificate as [`JoinTrust`] says. It ignores the current time, because this machine's clock may
/// be wrong. `Join` compares the clocks and reports a difference.
#[derive(Debug)]
struct JoinVerifier {
    trust: JoinTrust,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for JoinVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let JoinTrust::Ca(fingerprint) = self.trust else { return Ok(ServerCertVerified::assertion()) };

        let unknown = || rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);
        let ca = intermediates.iter().find(|shown| fingerprint == <[u8; 32]>::from(Sha256::digest(shown)));
        let mut roots = RootCertStore::empty();
        roots.add(ca.ok_or_else(unknown)?.clone().into_owned())?;
        let (_, parsed) = x509_parser::parse_x509_certificate(end_entity).map_err(|_| unknown())?;
        let until = u64::try_from(parsed.validity().not_after.timestamp()).unwrap_or(1);
        let within = UnixTime::since_unix_epoch(Duration::from_secs(until.saturating_sub(1)));
        let algorithms = self.provider.signature_verification_algorithms.all;
        let leaf = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &[], within, algorithms)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
