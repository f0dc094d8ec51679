//! Explains to operators why a connection ended before its login, and which setting to fix. Scanners, health checks and
//! clients that just leave need no fix, and get no explanation.

use flotilla_net::Refusal;
use flotilla_session::{Protocol, RefusalCause, RefusalReason};
use russh::{AlgorithmKind, Error};

use crate::config::Algorithms;
use crate::connection::PreLoginError;
use crate::handler::HandlerError;

/// The maximum number of characters shown of the client's algorithm list, so that our own list fits too.
const MAX_CLIENT_LIST_CHARS: usize = 500;

pub(crate) fn refusal_reason(closed: &PreLoginError, algorithms: Algorithms) -> Option<RefusalReason> {
    match closed {
        PreLoginError::UnexpectedProxy => Refusal::UnexpectedProxy.reason(Protocol::Ssh),
        PreLoginError::Handshake(HandlerError::Ssh(Error::NoCommonAlgo { kind, ours, theirs })) => {
            Some(RefusalCause::NoCommonAlgorithm.because(no_common(kind, ours, theirs, algorithms)))
        }
        PreLoginError::Handshake(_) | PreLoginError::NoIdentification => None,
    }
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
