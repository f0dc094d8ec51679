//! Why a connection was not admitted, and which setting an operator can fix.

use std::net::SocketAddr;

use flotilla_session::RefusalCause::{Banned, ProxyHeader, TooManyConnections};
use flotilla_session::{Protocol, RefusalReason};

use crate::proxy::ProxyError;
use crate::startups::DropReason;

/// Why a connection may not try to log in.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Dropped(#[from] DropReason),
    #[error("too many connections")]
    Full,
    #[error("{0} is no trusted proxy")]
    Untrusted(SocketAddr),
    #[error("PROXY header: {0}")]
    Proxy(#[from] ProxyError),
    #[error("PROXY header took too long")]
    ProxyTimeout,
    #[error("an unexpected PROXY header")]
    UnexpectedProxy,
    #[error("socket: {0}")]
    Socket(#[from] std::io::Error),
}

impl Refusal {
    /// Returns the explanation for operators. Health checks and clients that just leave need none.
    pub fn reason(&self, protocol: Protocol) -> Option<RefusalReason> {
        let listen = match protocol {
            Protocol::Ssh => "sftp.listen",
            Protocol::Ftp => "ftp.listen",
            Protocol::Http => "portal.listen",
        };
        let missing = |when| {
            ProxyHeader.because(format!(
                "no PROXY header came {when}: the balancer must send one, \
                 or this listener needs proxy_protocol = \"off\" ({listen})"
            ))
        };
        Some(match self {
            Refusal::Dropped(DropReason::Penalised) => Banned.because(self.to_string()),
            Refusal::Dropped(DropReason::Blocked(range)) => RefusalReason::blocked(*range),
            Refusal::Dropped(_) => TooManyConnections.because(format!("{self} (sftp.startups_*)")),
            Refusal::Full => TooManyConnections.because(format!("{self} (sftp.max_connections)")),
            Refusal::Untrusted(peer) => {
                ProxyHeader.because(format!("{} is no trusted proxy (sftp.trusted_proxies)", peer.ip()))
            }
            Refusal::Proxy(ProxyError::Silent | ProxyError::Failed(_)) | Refusal::Socket(_) => return None,
            Refusal::Proxy(ProxyError::NotAHeader) => missing("first"),
            Refusal::Proxy(error) => ProxyHeader.because(error.to_string()),
            Refusal::ProxyTimeout => missing("in time"),
            Refusal::UnexpectedProxy => ProxyHeader.because(format!(
                "a PROXY header came, which this listener does not take: \
                 it needs proxy_protocol = \"required\" ({listen})"
            )),
        })
    }
}
