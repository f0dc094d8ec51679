//! Explains to operators why a connection ended before its login, and which setting to fix. Scanners, health checks and
//! clients that just leave need no fix, and get no explanation.

use flotilla_net::proxy::ProxyError;
use flotilla_net::startups::DropReason;
use flotilla_session::{RefusalCause, RefusalReason};
use russh::{AlgorithmKind, Error};

use crate::config::Algorithms;
use crate::connection::PreLoginError;
use crate::handler::HandlerError;

/// The maximum number of characters shown of the client's algorithm list, so that our own list fits too.
const MAX_CLIENT_LIST_CHARS: usize = 500;
const NO_PROXY: &str = "or this listener needs proxy_protocol = \"off\" (sftp.listen)";

pub(crate) fn refusal_reason(closed: &PreLoginError, algorithms: Algorithms) -> Option<RefusalReason> {
    match closed {
        PreLoginError::Dropped(DropReason::Penalised) => Some(RefusalCause::Banned.because(closed.to_string())),
        PreLoginError::Dropped(_) => Some(RefusalCause::TooManyConnections.because(format!("{closed} (sftp.startups_*)"))),
        PreLoginError::Full => Some(RefusalCause::TooManyConnections.because(format!("{closed} (sftp.max_connections)"))),
        PreLoginError::Untrusted(peer) => {
            Some(RefusalCause::ProxyHeader.because(format!("{} is no trusted proxy (sftp.trusted_proxies)", peer.ip())))
        }
        PreLoginError::Proxy(error) => proxy(error),
        PreLoginError::ProxyTimeout => {
            Some(RefusalCause::ProxyHeader.because(format!("no PROXY header came in time: the balancer must send one, {NO_PROXY}")))
        }
        PreLoginError::UnexpectedProxy => Some(RefusalCause::ProxyHeader.because(
            "a PROXY header came, which this listener does not take: it needs proxy_protocol = \"required\" (sftp.listen)",
        )),
        PreLoginError::Handshake(HandlerError::Ssh(Error::NoCommonAlgo { kind, ours, theirs })) => {
            Some(RefusalCause::NoCommonAlgorithm.because(no_common(kind, ours, theirs, algorithms)))
        }
        PreLoginError::Handshake(_) | PreLoginError::NoIdentification | PreLoginError::Socket(_) => None,
    }
}

fn proxy(error: &ProxyError) -> Option<RefusalReason> {
    let text = match error {
        ProxyError::Silent | ProxyError::Failed(_) => return None,
        ProxyError::NotAHeader => format!("no PROXY header came first: the balancer must send one, {NO_PROXY}"),
        ProxyError::Damaged(_) | ProxyError::TooLong | ProxyError::Ended => error.to_string(),
    };
    Some(RefusalCause::ProxyHeader.because(text))
}

fn no_common(kind: &AlgorithmKind, ours: &[String], theirs: &[String], algorithms: Algorithms) -> String {
    let kind = match kind {
        AlgorithmKind::Kex => "key exchange",
        AlgorithmKind::Key => "host key algorithm",
        AlgorithmKind::Cipher => "cipher",
        AlgorithmKind::Compression => "compression",
        AlgorithmKind::Mac => "MAC",
    };
    let mut theirs = theirs.join(", ");
    if let Some((end, _)) = theirs.char_indices().nth(MAX_CLIENT_LIST_CHARS) {
        theirs.truncate(end);
        theirs.push('…');
    }
    let more = match algorithms {
        Algorithms::Default => "",
        Algorithms::Strict => " (sftp.algorithms = \"default\" offers more)",
    };
    format!("no common {kind}: the client offers {theirs}; this node offers {}{more}", ours.join(", "))
}
