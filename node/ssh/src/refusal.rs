//! Explains to operators why a connection ended before its login, and which setting to fix. Scanners, health checks and
//! clients that just leave need no fix, and get no explanation.

use flotilla_net::Refusal;
use flotilla_session::{Protocol, RefusalCause, RefusalReason};
use russh::{AlgorithmKind, Error};

use crate::AlgorithmList;
use crate::connection::PreLoginError;
use crate::handler::HandlerError;

/// The maximum number of characters shown of the client's algorithm list, so that our own list fits too.
const MAX_CLIENT_LIST_CHARS: usize = 500;

pub(crate) fn refusal_reason(closed: &PreLoginError) -> Option<RefusalReason> {
    match closed {
        PreLoginError::UnexpectedProxy => Refusal::UnexpectedProxy.reason(Protocol::Ssh),
        PreLoginError::Handshake(HandlerError::Ssh(Error::NoCommonAlgo { kind, ours, theirs })) => {
            Some(RefusalCause::NoCommonAlgorithm.because(no_common(kind, ours, theirs)))
        }
        PreLoginError::Handshake(_) | PreLoginError::NoIdentification => None,
    }
}

fn no_common(kind: &AlgorithmKind, ours: &[String], theirs: &[String]) -> String {
    let (kind, list) = match kind {
        AlgorithmKind::Kex => ("key exchange", Some(AlgorithmList::KeyExchanges)),
        AlgorithmKind::Key => ("host key algorithm", Some(AlgorithmList::Signatures)),
        AlgorithmKind::Cipher => ("cipher", Some(AlgorithmList::Ciphers)),
        AlgorithmKind::Compression => ("compression", None),
        AlgorithmKind::Mac => ("MAC", Some(AlgorithmList::Macs)),
    };
    let remedy = remedy(list, theirs).map(|remedy| format!(" ({remedy} admits it)")).unwrap_or_default();
    let mut theirs = theirs.join(", ");
    if let Some((end, _)) = theirs.char_indices().nth(MAX_CLIENT_LIST_CHARS) {
        theirs.truncate(end);
        theirs.push('…');
    }
    format!("no common {kind}{remedy}: the client offers {theirs}; this node offers {}", ours.join(", "))
}

/// Returns the change that makes the server offer the best of the client's algorithms. No list stands for compression.
fn remedy(list: Option<AlgorithmList>, theirs: &[String]) -> Option<String> {
    let is_theirs = |name: &str| theirs.iter().any(|one| one == name);
    let Some(list) = list else { return is_theirs("zlib@openssh.com").then(|| "sftp.compression = true".into()) };
    let name = list.available().find(|name| is_theirs(name))?;
    let setting = format!("\"+{name}\" in {}", list.key());
    Some(match name {
        "rsa-sha2-512" | "rsa-sha2-256" => "an RSA key from `flotilla host-key add --type rsa`".into(),
        "ssh-rsa" => format!("an RSA host key with {setting}"),
        _ if list == AlgorithmList::Signatures => format!("a host key of that type with {setting}"),
        _ => setting,
    })
}
