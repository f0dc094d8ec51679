//! The FTPS listeners of `flotilla dev`, and their self-signed certificate.

use std::net::TcpListener;
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use flotilla_ftp::{Listen, TlsMode};
use rcgen::{CertificateParams, DnType, KeyPair};

use super::quoted;
use crate::config::{FtpSection, FtpTlsSection, PortRange, ProxyProtocol};
use crate::identity::replace_private;

const CERTIFICATE_FILE: &str = "ftps.pem";
const KEY_FILE: &str = "ftps.key";
const CERTIFICATE_LIFE: Duration = Duration::from_secs(3_650 * 86_400);

/// The first control port. Further ones follow in steps of 100, and so miss the cluster's other ports.
const FIRST_PORT: u16 = 2130;
/// The number of passive ports, which follow a control port. Clusters whose offsets differ by 10 do not collide.
const PASSIVE_PORTS: u16 = 9;
const MAX_BLOCKS: u16 = 40;
/// The offset at which the ports start over. They stay below 32768, where the ephemeral ports begin.
const OFFSET_WRAP: u16 = 26_000;

/// Returns the control port of each node, skipping blocks with an occupied port. The last nodes may get none.
pub(super) fn free_ports(nodes: u16, offset: u16) -> Vec<u16> {
    let is_free =
        |first: &u16| (*first..=first + PASSIVE_PORTS).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
    let blocks = (0..MAX_BLOCKS).map(|block| FIRST_PORT + offset % OFFSET_WRAP + 100 * block);
    blocks.filter(is_free).take(nodes.into()).collect()
}

pub(super) fn section(dir: &Path, port: u16) -> FtpSection {
    let address = ([127, 0, 0, 1], port).into();
    let [certificate_file, key_file] = [CERTIFICATE_FILE, KEY_FILE].map(|name| Some(dir.join(name)));
    FtpSection {
        listen: vec![Listen { address, proxy_protocol: ProxyProtocol::Off, tls: TlsMode::Required, advertise: None }],
        tls: FtpTlsSection { certificate_file, key_file, ..FtpTlsSection::default() },
        passive_ports: PortRange(port + 1..=port + PASSIVE_PORTS),
        ..FtpSection::default()
    }
}

/// Creates the certificate and its key, unless both exist.
pub(super) fn ensure_certificate(dir: &Path) -> Result<()> {
    let [certificate_file, key_file] = [CERTIFICATE_FILE, KEY_FILE].map(|name| dir.join(name));
    if certificate_file.exists() && key_file.exists() {
        return Ok(());
    }
    let (key, mut params) =
        (KeyPair::generate()?, CertificateParams::new(["127.0.0.1", "localhost"].map(String::from))?);
    params.distinguished_name.push(DnType::CommonName, "flotilla dev");
    params.not_after = (SystemTime::now() + CERTIFICATE_LIFE).into();
    replace_private(&key_file, key.serialize_pem().as_bytes())?;
    replace_private(&certificate_file, params.self_signed(&key)?.pem().as_bytes())
}

/// Returns a shell command that lists the demo user's files. A second line names the ports of all nodes.
pub(super) fn how_to_connect(dir: &Path, ports: &[u16]) -> String {
    let Some(first) = ports.first() else { return "off, because its ports are occupied".to_owned() };
    let [certificate, password] = [CERTIFICATE_FILE, "demo.password"].map(|name| quoted(&dir.join(name)));
    let all = Vec::from_iter(ports.iter().map(u16::to_string)).join(", ");
    let command =
        format!("curl --ssl-reqd --cacert {certificate} -u \"demo:$(cat {password})\" ftp://127.0.0.1:{first}/");
    format!("{command}\n          (-T FILE uploads; the nodes' ports are {all})")
}
