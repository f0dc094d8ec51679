//! A self-signed certificate for the FTPS and HTTPS servers of a fault run or a benchmark.

use std::fs::Permissions;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// The only name in the certificate.
pub const SERVER_NAME: &str = "127.0.0.1";

/// An ECDSA P-256 certificate, with the PEM files of itself and its key.
pub struct Certificate {
    pub der: CertificateDer<'static>,
    pub file: PathBuf,
    key_file: PathBuf,
}

impl Certificate {
    /// Writes `ftps.crt` and `ftps.key` into `folder`.
    pub fn create(folder: &Path) -> Result<Certificate> {
        let made = rcgen::generate_simple_self_signed([SERVER_NAME.to_owned()])?;
        let (file, key_file) = (folder.join("ftps.crt"), folder.join("ftps.key"));
        std::fs::write(&file, made.cert.pem())?;
        std::fs::write(&key_file, made.signing_key.serialize_pem())?;
        std::fs::set_permissions(&key_file, Permissions::from_mode(0o600))?;
        Ok(Certificate { der: made.cert.der().clone(), file, key_file })
    }

    /// Returns the `[portal]` section of a node that serves HTTPS with this certificate.
    pub fn portal_section(&self, address: SocketAddr) -> toml::Table {
        let ([file, key_file], address) =
            ([&self.file, &self.key_file].map(|path| path.display().to_string()), address.to_string());
        toml::toml! {
            [portal]
            listen = [{ address = address }]
            tls = { certificate_file = file, key_file = key_file }
        }
    }

    /// Returns the `[ftp]` section of a node that serves explicit FTPS with this certificate.
    pub fn ftp_section(&self, address: SocketAddr, passive: RangeInclusive<u16>, require_reuse: bool) -> toml::Table {
        let (address, passive) = (address.to_string(), format!("{}-{}", passive.start(), passive.end()));
        let [file, key_file] = [&self.file, &self.key_file].map(|path| path.display().to_string());
        toml::toml! {
            [ftp]
            listen = [{ address = address }]
            passive_ports = passive
            tls = { certificate_file = file, key_file = key_file, require_reuse = require_reuse }
        }
    }
}
