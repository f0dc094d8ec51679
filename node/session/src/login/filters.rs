//! Checks a login against the user's status, expiry, addresses, methods and protocols. Deny rules override allow rules.

use std::net::IpAddr;

use flotilla_auth::Cidr;
use flotilla_model::{Filters, LoginMethods, Status, User};

use crate::connection::Protocol;
use crate::login_monitor::{RefusalCause, RefusalReason};
use crate::rules::LocalTime;
use crate::text::utc;

/// The reason why a user may not log in, even with a valid credential. Only operators see it. Clients get the same
/// reply as for a wrong credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginForbidden {
    #[error("user is disabled")]
    Disabled,
    /// The user expired at this time, in milliseconds since the Unix epoch.
    #[error("user expired on {}", utc(*.0))]
    Expired(u64),
    #[error("user may not log in on {0}")]
    AccessTime(LocalTime),
    #[error("user may not come from {0}")]
    Address(IpAddr),
    #[error("user may not use {0}")]
    Method(&'static str),
    #[error("user may log in only behind sshd")]
    SshdOnly,
    #[error("user may not use {}", .0.filter_name())]
    Protocol(Protocol),
    #[error("user may use FTP only with TLS")]
    Tls,
    #[error("user needs a one-time code, which cannot be asked for behind sshd")]
    CodeBehindSshd,
}

impl LoginForbidden {
    pub fn reason(self) -> RefusalReason {
        let cause = match self {
            LoginForbidden::Disabled => RefusalCause::Disabled,
            LoginForbidden::Expired(_) => RefusalCause::Expired,
            LoginForbidden::AccessTime(_) => RefusalCause::AccessTime,
            LoginForbidden::Address(_) => RefusalCause::Address,
            LoginForbidden::Method(_) | LoginForbidden::SshdOnly => RefusalCause::Method,
            LoginForbidden::Protocol(_) => RefusalCause::Protocol,
            LoginForbidden::Tls => RefusalCause::Tls,
            LoginForbidden::CodeBehindSshd => RefusalCause::Code,
        };
        cause.because(self.to_string())
    }
}

/// The properties of a login attempt that the filters check.
#[derive(Clone, Copy, Debug)]
pub struct LoginAttempt {
    pub address: IpAddr,
    pub protocol: Protocol,
    pub method: &'static str,
    /// Milliseconds since the Unix epoch. Expiry dates are set by people, so they use the wall clock.
    pub wall_ms: u64,
    pub local_time: LocalTime,
}

pub fn check_login(user: &User, attempt: LoginAttempt) -> Result<(), LoginForbidden> {
    if user.status == Status::Disabled {
        return Err(LoginForbidden::Disabled);
    }
    if user.expiration_date != 0 && user.expiration_date <= attempt.wall_ms {
        return Err(LoginForbidden::Expired(user.expiration_date));
    }
    if !attempt.local_time.is_within(&user.rules.access_times) {
        return Err(LoginForbidden::AccessTime(attempt.local_time));
    }
    check_origin(user, attempt)
}

/// Checks the restrictions on a login's address, method and protocol.
pub(crate) fn check_origin(user: &User, attempt: LoginAttempt) -> Result<(), LoginForbidden> {
    if !address_allowed(&user.filters, attempt.address) {
        return Err(LoginForbidden::Address(attempt.address.to_canonical()));
    }
    if !method_allowed(&user.filters, attempt) {
        let denies_all = LoginMethods::denies_all(&user.filters.denied_login_methods);
        return Err(if denies_all { LoginForbidden::SshdOnly } else { LoginForbidden::Method(attempt.method) });
    }
    if user.filters.denied_protocols.iter().any(|denied| denied == attempt.protocol.filter_name()) {
        return Err(LoginForbidden::Protocol(attempt.protocol));
    }
    Ok(())
}

/// Returns the first range that contains `address`. A range that does not parse matches no address.
pub fn matching_range(ranges: &[String], address: IpAddr) -> Option<&String> {
    ranges.iter().find(|range| range.parse::<Cidr>().is_ok_and(|range| range.contains(address)))
}

/// Returns whether the method may be a step of a login.
fn method_allowed(filters: &Filters, attempt: LoginAttempt) -> bool {
    let ssh = LoginMethods::over_ssh(filters);
    match (attempt.protocol, attempt.method) {
        (Protocol::Ssh, "publickey") => ssh.key || ssh.has_two_steps(),
        (Protocol::Ssh, "password") => ssh.password,
        (Protocol::Ssh, "keyboard-interactive") => ssh.prompt,
        (_, method) => !filters.denied_login_methods.iter().any(|denied| denied == method),
    }
}

fn address_allowed(filters: &Filters, address: IpAddr) -> bool {
    let within = |ranges: &[String]| matching_range(ranges, address).is_some();
    !within(&filters.denied_ip) && (filters.allowed_ip.is_empty() || within(&filters.allowed_ip))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().expect("a test's address")
    }

    #[test]
    fn a_denied_address_inside_an_allowed_block_is_denied() {
        let filters = Filters {
            allowed_ip: vec!["10.0.0.0/8".into()],
            denied_ip: vec!["10.1.2.3/32".into()],
            ..Filters::default()
        };
        assert!(address_allowed(&filters, address("10.1.2.4")));
        assert!(!address_allowed(&filters, address("10.1.2.3")));
        assert!(!address_allowed(&filters, address("11.0.0.1")));
    }

    #[test]
    fn mapped_addresses_are_judged_as_what_they_map() {
        let filters = Filters { allowed_ip: vec!["192.0.2.0/24".into()], ..Filters::default() };
        assert!(address_allowed(&filters, address("::ffff:192.0.2.7")));
        assert!(!address_allowed(&filters, address("2001:db8::1")));
    }

    #[test]
    fn a_ban_that_was_stored_in_mapped_form_bans() {
        let filters = Filters { denied_ip: vec!["::ffff:192.0.2.7".into(), "x/8".into()], ..Filters::default() };
        assert!(!address_allowed(&filters, address("192.0.2.7")));
        assert!(address_allowed(&filters, address("192.0.2.8")));
    }
}
