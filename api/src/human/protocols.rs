//! Names protocols, and describes stored lists of them.

use flotilla_model::Protocol;

/// Returns a protocol's name within a sentence.
pub fn phrase(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Ssh => "SFTP",
        Protocol::Ftp => "FTP",
        Protocol::Http => "the portal",
    }
}

/// Returns a protocol's name in a form.
pub fn label(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Ssh => "SFTP",
        Protocol::Ftp => "FTP",
        Protocol::Http => "The portal",
    }
}

/// Names the protocols that pass a test, such as "SFTP, FTP and the portal". The text is empty if none does.
pub fn list(conjunction: &str, is_wanted: impl Fn(Protocol) -> bool) -> String {
    let wanted = Protocol::ALL.into_iter().filter(|protocol| is_wanted(*protocol));
    join(&Vec::from_iter(wanted.map(phrase)), conjunction)
}

/// Returns the help of an option that takes a protocol.
pub fn help(purpose: &str, details: &str) -> String {
    format!("{purpose}: {}. {details}", join(&Protocol::FILTER_NAMES, "or"))
}

/// Describes `denied_protocols`. The text names every protocol, so that a reader overlooks no open one. It is empty if
/// none is denied.
pub fn denied(names: &[String]) -> String {
    let closed = list("and", |protocol| protocol.is_in(names));
    let open = list("or", |protocol| !protocol.is_in(names));

    match (closed.is_empty(), open.is_empty()) {
        (true, _) => String::new(),
        (false, true) => format!("denies {closed}"),
        (false, false) => format!("denies {closed}, but not {open}"),
    }
}

/// Names the protocols over which `two_factor_protocols` demands a code.
pub fn with_code(names: &[String]) -> String {
    list("and", |protocol| protocol.needs_code(names))
}

fn join(words: &[&str], conjunction: &str) -> String {
    match words {
        [] | [_] => words.concat(),
        [others @ .., last] => format!("{} {conjunction} {last}", others.join(", ")),
    }
}
