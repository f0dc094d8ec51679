//! Explains to operators why a connection ended before its login, and which setting to fix. Scanners, health checks and
//! clients that just leave need no fix, and get no explanation.

use flotilla_net::proxy::ProxyError;
use flotilla_net::startups::DropReason;
use flotilla_session::{RefusalCause, RefusalReason};
use russh::{AlgorithmKind, Error};

use crate::config::Algorithms;
use crate::connection::Closed;
use crate::handler::Ended;

/// The maximum number of characters shown of the client's algorithm list, so that our own list fits too.
const THEIRS_CHARS: usize = 500;
const NO_PROXY: &str = "or this listener needs proxy_protocol = \"off\" (sftp.listen)";

pub(crate) fn why(closed: &Closed, algorithms: Algorithms) -> Option<RefusalReason> {
    match closed {
        Closed::Dropped(DropReason::Penalised) => Some(RefusalCause::Banned.because(closed.to_string())),
        Closed::Dropped(_) => Some(RefusalCause::TooManyConnections.because(format!("{closed} (sftp.startups_*)"))),
        Closed::Full => Some(RefusalCause::TooManyConnections.because(format!("{closed} (sftp.max_connections)"))),
        Closed::Untrusted(peer) => {
            Some(RefusalCause::ProxyHeader.because(format!("{} is no trusted proxy (sftp.trusted_proxies)", peer.ip())))
        }
        Closed::Proxy(error) => proxy(error),
        Closed::ProxyTimeout => {
            Some(RefusalCause::ProxyHeader.because(format!("no PROXY header came in time: the balancer must send one, {NO_PROXY}")))
        }
        Closed::UnexpectedProxy => Some(RefusalCause::ProxyHeader.because(
            "a PROXY header came, which this listener does not take: it needs proxy_protocol = \"required\" (sftp.listen)",
        )),
        Closed::Handshake(Ended::Ssh(Error::NoCommonAlgo { kind, ours, theirs })) => {
            Some(RefusalCause::NoCommonAlgorithm.because(no_common(kind, ours, theirs, algorithms)))
        }
        Closed::Handshake(_) | Closed::NoIdentification | Closed::Socket(_) => None,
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
    if let Some((end, _)) = theirs.char_indices().nth(THEIRS_CHARS) {
        theirs.truncate(end);
        theirs.push('…');
    }
    let more = match algorithms {
        Algorithms::Default => "",
        Algorithms::Strict => " (sftp.algorithms = \"default\" offers more)",
    };
    format!("no common {kind}: the client offers {theirs}; this node offers {}{more}", ours.join(", "))
}
