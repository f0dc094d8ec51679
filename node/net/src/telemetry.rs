//! The names under which each protocol's connections are logged and counted.

use flotilla_session::Protocol;
use metrics::{Counter, Gauge, counter, gauge};

pub(crate) fn sender(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Ssh => "ssh",
        Protocol::Ftp => "ftp",
        Protocol::Http => "portal",
    }
}

pub(crate) fn connections(protocol: Protocol) -> Gauge {
    match protocol {
        Protocol::Ssh => gauge!("flotilla_ssh_connections"),
        Protocol::Ftp => gauge!("flotilla_ftp_connections"),
        Protocol::Http => gauge!("flotilla_portal_connections"),
    }
}

pub(crate) fn closed_before_login(protocol: Protocol) -> Counter {
    match protocol {
        Protocol::Ssh => counter!("flotilla_ssh_closed_before_login_total"),
        Protocol::Ftp => counter!("flotilla_ftp_closed_before_login_total"),
        Protocol::Http => counter!("flotilla_portal_closed_before_login_total"),
    }
}

pub(crate) fn sources_penalised(protocol: Protocol) -> Counter {
    match protocol {
        Protocol::Ssh => counter!("flotilla_ssh_sources_penalised_total"),
        Protocol::Ftp => counter!("flotilla_ftp_sources_penalised_total"),
        Protocol::Http => counter!("flotilla_portal_sources_penalised_total"),
    }
}

pub(crate) fn accept_errors(protocol: Protocol) -> Counter {
    match protocol {
        Protocol::Ssh => counter!("flotilla_ssh_accept_errors_total"),
        Protocol::Ftp => counter!("flotilla_ftp_accept_errors_total"),
        Protocol::Http => counter!("flotilla_portal_accept_errors_total"),
    }
}
