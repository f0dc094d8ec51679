//! A client for explicit FTPS. Unlike a library's, it can pipeline commands and stall a data connection.

mod control;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncWriteExt, BufReader};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto, version};

use self::control::Control;
pub use self::control::{Replies, Reply};
use super::tap::{Tap, Valve};
use crate::certificate::SERVER_NAME;

/// The way to one node's FTPS server.
#[derive(Clone)]
pub struct Endpoint {
    pub control: SocketAddr,
    /// The address that leads to each passive port.
    pub data: BTreeMap<u16, SocketAddr>,
    pub certificate: CertificateDer<'static>,
}

/// A logged-in FTPS session. If the server refuses a request, the error is its [`Reply`].
pub struct Ftps {
    pub local_address: SocketAddr,
    control: Control,
    tls: TlsConnector,
    data: BTreeMap<u16, SocketAddr>,
}

/// A transfer that the server has accepted. Dropping it ends the data connection without `close_notify`.
pub struct Transfer {
    pub stream: TlsStream<Tap>,
    pub valve: Valve,
    pub replies: Replies,
}

impl Ftps {
    /// Logs in, without a timeout.
    pub async fn login(endpoint: Endpoint, user: &str, password: &str) -> Result<Ftps> {
        let (tap, valve) = Tap::connect(endpoint.control).await?;
        let mut plain = BufReader::new(tap);
        Reply::read(&mut plain).await?.require(220)?;
        plain.write_all(b"AUTH TLS\r\n").await?;
        Reply::read(&mut plain).await?.require(234)?;
        let tls = connector(endpoint.certificate)?;
        let control = Control::start(tls.connect(SERVER_NAME.try_into()?, plain.into_inner()).await?);
        let ftps = Ftps { local_address: valve.local_address(), control, tls, data: endpoint.data };
        ftps.command(&format!("USER {user}"), 331).await?;
        ftps.command(&format!("PASS {password}"), 230).await?;
        for setting in ["PBSZ 0", "PROT P", "TYPE I"] {
            ftps.command(setting, 200).await?;
        }
        Ok(ftps)
    }

    /// Sends a command whose reply must have `code`, and returns the reply's text.
    pub async fn command(&self, line: &str, code: u16) -> Result<String> {
        self.control.send(line).await?.require(code).await
    }

    /// Opens a passive data connection, and starts the transfer `line` at `offset`.
    pub async fn transfer(&self, line: &str, offset: usize) -> Result<Transfer> {
        let offer = self.command("EPSV", 229).await?;
        let address = offer.split('|').nth(3).and_then(|port| self.data.get(&port.parse().ok()?));
        let (tap, valve) = Tap::connect(*address.with_context(|| format!("no port of this node: {offer}"))?).await?;
        if offset > 0 {
            self.command(&format!("REST {offset}"), 350).await?;
        }
        let mut replies = self.control.send(line).await?;
        replies.require(150).await?;
        Ok(Transfer { stream: self.tls.connect(SERVER_NAME.try_into()?, tap).await?, valve, replies })
    }

    pub fn is_closed(&self) -> bool {
        self.control.is_closed()
    }

    /// Ends the connection as a well-behaved client does.
    pub async fn leave(self) {
        let _ = tokio::time::timeout(Duration::from_secs(3), self.command("QUIT", 221)).await;
    }
}

/// Returns a connector with its own session store, so that data connections resume their control connection's session.
/// It speaks TLS 1.2, because rustls uses a TLS 1.3 ticket only once.
pub(super) fn connector(certificate: CertificateDer<'static>) -> Result<TlsConnector> {
    let mut roots = RootCertStore::empty();
    roots.add(certificate)?;
    let config = ClientConfig::builder_with_provider(Arc::new(crypto::aws_lc_rs::default_provider()))
        .with_protocol_versions(&[&version::TLS12])?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config).into())
}
