//! Client-side TLS for a node's admin listener.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::Globals;
use super::failure::CliError;

/// Builds the TLS configuration for https endpoints.
pub(super) fn client_config(globals: &Globals) -> Result<Arc<ClientConfig>, CliError> {
    let Some(ca_file) = &globals.ca_file else {
        return Err(CliError::usage(
            "an https endpoint needs --ca-file FILE (or FLOTILLA_CA_FILE): the cluster's ca.pem, or the CAs of your own certificate",
        ));
    };
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = AdminCertVerifier::new(certificates("--ca-file", ca_file)?, &provider);
    let verifier = verifier.map_err(|error| CliError::usage(format!("--ca-file {}: {error}", ca_file.display())))?;
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(|error| CliError::other(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match (&globals.cert, &globals.key) {
        (Some(cert), Some(key)) => {
            let own = PrivateKeyDer::from_pem_file(key);
            let own = own.map_err(|error| CliError::usage(format!("--key {}: {error}", key.display())))?;
            let paired = builder.with_client_auth_cert(certificates("--cert", cert)?, own);
            paired.map_err(|error| CliError::usage(format!("--cert {}: {error}", cert.display())))?
        }
        _ => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}

fn certificates(flag: &str, file: &Path) -> Result<Vec<CertificateDer<'static>>, CliError> {
    let failed = |why: String| CliError::usage(format!("{flag} {}: {why}", file.display()));
    let read = CertificateDer::pem_file_iter(file).and_then(|found| found.collect::<Result<Vec<_>, _>>());
    match read {
        Ok(found) if found.is_empty() => Err(failed("holds no PEM certificate".into())),
        Ok(found) => Ok(found),
        Err(error) => Err(failed(error.to_string())),
    }
}

/// Verifies the certificate of a node's admin listener. The certificate may be for the host that the client connected
/// to. It may also be for any node of the cluster, because clients connect to nodes by address.
///
/// The certificate must be issued by a CA in `--ca-file`, or be in that file itself. The second case admits self-signed
/// certificates from `openssl req -x509`, which are marked as CAs.
#[derive(Debug)]
struct AdminCertVerifier {
    trusted: Vec<CertificateDer<'static>>,
    verifier: Arc<WebPkiServerVerifier>,
}

impl AdminCertVerifier {
    fn new(trusted: Vec<CertificateDer<'static>>, provider: &Arc<CryptoProvider>) -> anyhow::Result<AdminCertVerifier> {
        let mut roots = RootCertStore::empty();
        trusted.iter().try_for_each(|certificate| roots.add(certificate.clone()))?;
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider)).build()?;
        Ok(AdminCertVerifier { trusted, verifier })
    }
}

/// Checks the validity period and the name of a server certificate that is itself listed in `--ca-file`. The TLS
/// handshake separately proves that the server has the private key.
fn verify_pinned(leaf: &CertificateDer<'_>, name: &ServerName<'_>, now: UnixTime) -> Result<ServerCertVerified, Error> {
    let unreadable = Error::InvalidCertificate(CertificateError::BadEncoding);
    let (_, parsed) = x509_parser::parse_x509_certificate(leaf).map_err(|_| unreadable)?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < parsed.validity().not_before.timestamp() {
        return Err(Error::InvalidCertificate(CertificateError::NotValidYet));
    }
    if now > parsed.validity().not_after.timestamp() {
        return Err(Error::InvalidCertificate(CertificateError::Expired));
    }
    verify_server_name(&ParsedCertificate::try_from(leaf)?, name)?;
    Ok(ServerCertVerified::assertion())
}

impl ServerCertVerifier for AdminCertVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let by_name = self.verifier.verify_server_cert(leaf, chain, name, ocsp, now);
        let unusual = matches!(&by_name, Err(Error::InvalidCertificate(CertificateError::Other(_))));
        if unusual && self.trusted.contains(leaf) {
            return verify_pinned(leaf, name, now);
        }
        let other_name = matches!(
            &by_name,
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
            ))
        );
        match node_name(leaf) {
            Some(node) if other_name => self.verifier.verify_server_cert(leaf, chain, &node, ocsp, now),
            _ => by_name,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

/// Returns the node's internal DNS name, if the certificate has a node URI (`flotilla://CLUSTER/nodes/N`).
fn node_name(leaf: &CertificateDer<'_>) -> Option<ServerName<'static>> {
    let (_, parsed) = x509_parser::parse_x509_certificate(leaf).ok()?;
    let names = parsed.subject_alternative_name().ok().flatten()?;
    let node = names.value.general_names.iter().find_map(|name| match name {
        x509_parser::extensions::GeneralName::URI(uri) => uri.strip_prefix("flotilla://")?.split_once("/nodes/"),
        _ => None,
    });
    ServerName::try_from(flotilla_cluster::node_dns(node?.1.parse().ok()?)).ok()
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

    use super::*;

    /// Creates a self-signed CA certificate, as `openssl req -x509` does.
    fn self_signed(name: &str) -> CertificateDer<'static> {
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    #[test]
    fn a_certificate_that_signed_itself_is_believed_where_it_was_given_for_its_name_and_time() {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let (own, other) = (self_signed("192.0.2.1"), self_signed("192.0.2.1"));
        let verifier = AdminCertVerifier::new(vec![own.clone()], &provider).unwrap();
        let verify = |leaf: &CertificateDer<'_>, name: &str, now: UnixTime| {
            let name = ServerName::try_from(name.to_owned()).unwrap();
            verifier.verify_server_cert(leaf, &[], &name, &[], now).map(|_| ()).map_err(|error| error.to_string())
        };
        verify(&own, "192.0.2.1", UnixTime::now()).unwrap();
        let wrong = verify(&own, "192.0.2.2", UnixTime::now()).unwrap_err();
        assert!(wrong.contains("not valid for name"), "{wrong}");
        let late = UnixTime::since_unix_epoch(std::time::Duration::from_secs(1 << 40));
        assert!(verify(&own, "192.0.2.1", late).unwrap_err().contains("expired"));
        verify(&other, "192.0.2.1", UnixTime::now()).unwrap_err();
    }
}
