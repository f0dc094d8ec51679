//! Checks a login against the user's status, expiry, addresses, methods and protocols. Deny rules override allow rules.

use std::net::IpAddr;

use flotilla_auth::Cidr;
use flotilla_auth::utc;
use flotilla_model::{Filters, LoginMethods, PortalRight, State, Status, TotpOwner, User, UserSpec};

use crate::connection::Protocol;
use crate::login_monitor::{RefusalCause, RefusalReason};
use crate::rules::{LocalTime, Ruling, Source};

/// The most allowed ranges that a ruling lists.
const MAX_LISTED: usize = 8;

/// The reason why a user may not log in, even with a valid credential. Only operators see it. Clients get the same
/// reply as for a wrong credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginForbidden {
    #[error("user is disabled")]
    Disabled,
    /// The user expired at this time, in milliseconds since the Unix epoch.
    #[error("user expired on {}", utc::display(*.0))]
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
    #[error("user may not use the portal")]
    Portal,
    #[error("user lacks the portal's right {}", .0.name())]
    PortalRight(PortalRight),
}

impl LoginForbidden {
    /// Names the rule, and the group that sets it.
    pub fn ruling(self, state: &State, user: &User) -> Ruling {
        let source = |is_set: &dyn Fn(&UserSpec) -> bool| Source::of(state, user, is_set);
        let source = match self {
            LoginForbidden::Disabled => match user.lockout() {
                Some(why) if user.is_suspended() => {
                    return Source::User.refuses(format!("{self}, because it is {why}"));
                }
                Some(why) => return Source::User.refuses(format!("{self}, because its groups do not fit it: {why}")),
                None => return Source::User.refuses(format!("{self} by {}", state.disabled_by(user).join(" and "))),
            },
            LoginForbidden::Expired(_) => source(&|spec| spec.expiration_date != 0),
            LoginForbidden::AccessTime(_) => source(&|spec| !spec.rules.access_times.is_empty()),
            LoginForbidden::Address(address) => {
                let Ruling { rule, source, .. } = address_ruling(state, user, address);
                return source.refuses(format!("{self}: {rule}"));
            }
            LoginForbidden::Method(_) | LoginForbidden::SshdOnly => {
                Source::of(state, user, |spec| spec.filters.denied_login_methods.clone())
            }
            LoginForbidden::Protocol(protocol) => source(&|spec| denies_protocol(&spec.filters, protocol)),
            LoginForbidden::Tls => source(&|spec| spec.rules.require_ftp_tls),
            LoginForbidden::CodeBehindSshd => source(&|spec| !spec.rules.two_factor_protocols.is_empty()),
            LoginForbidden::Portal | LoginForbidden::PortalRight(_) => {
                Source::of(state, user, |spec| spec.rules.web_client.clone())
            }
        };
        source.refuses(self.to_string())
    }

    pub(crate) fn reason(self, state: &State, user: &User) -> RefusalReason {
        let cause = match self {
            LoginForbidden::Disabled => RefusalCause::Disabled,
            LoginForbidden::Expired(_) => RefusalCause::Expired,
            LoginForbidden::AccessTime(_) => RefusalCause::AccessTime,
            LoginForbidden::Address(_) => RefusalCause::Address,
            LoginForbidden::Method(_) | LoginForbidden::SshdOnly => RefusalCause::Method,
            LoginForbidden::Protocol(_) | LoginForbidden::Portal | LoginForbidden::PortalRight(_) => {
                RefusalCause::Protocol
            }
            LoginForbidden::Tls => RefusalCause::Tls,
            LoginForbidden::CodeBehindSshd => RefusalCause::Code,
        };
        cause.because(self.to_string()).explained(self.ruling(state, user))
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
    /// Whether an FTP client uses TLS.
    pub has_tls: bool,
    /// Whether the client is the guest of a link for any address.
    pub is_free_of_address_rules: bool,
}

/// Returns the result of [`check_login`] with the rule that decides it.
pub fn login_ruling(state: &State, user: &User, attempt: LoginAttempt) -> Ruling {
    match check_login(user, attempt) {
        Err(forbidden) => forbidden.ruling(state, user),
        Ok(()) => {
            let Ruling { rule, source, .. } = address_ruling(state, user, attempt.address);
            source.allows(format!("user is enabled, and {rule}"))
        }
    }
}

/// Returns the refusal of a user who needs a one-time code and has no secret.
pub fn missing_secret(state: &State, user: &User, protocol: Protocol) -> Option<Ruling> {
    let has_secret = state.secret(&TotpOwner::User(user.username.clone()).secret_name()).is_some();
    (state.needs_code(user, protocol.filter_name()) && !has_secret).then(|| {
        code_source(state, user, protocol).refuses("a one-time code must follow, but user has no secret for it")
    })
}

/// Returns the refusal of a login by password, if the user must first finish its setup.
pub fn setup_ruling(state: &State, user: &User, is_portal: bool) -> Option<Ruling> {
    state.setup(&user.username).filter(|setup| setup.stops_password(is_portal))?;
    state.setup_summary(user, crate::rules::wall_time()).map(|summary| Source::User.refuses(summary))
}

/// Returns who demands a one-time code.
pub fn code_source(state: &State, user: &User, protocol: Protocol) -> Source {
    let demands = |name: &String| name == protocol.filter_name() || protocol == Protocol::Http;
    Source::of(state, user, |spec| spec.rules.two_factor_protocols.iter().any(demands))
}

fn address_ruling(state: &State, user: &User, address: IpAddr) -> Ruling {
    let Filters { allowed_ip, denied_ip, .. } = &*user.filters;
    let source = |is_set: &dyn Fn(&Filters) -> bool| Source::of(state, user, |spec| is_set(&spec.filters));
    let (source, rule) = match (matching_range(denied_ip, address), matching_range(allowed_ip, address)) {
        (Some(range), _) => (source(&|filters| filters.denied_ip.contains(range)), format!("{range} is denied")),
        (None, Some(range)) => (source(&|filters| filters.allowed_ip.contains(range)), format!("{range} is allowed")),
        (None, None) if allowed_ip.is_empty() => (Source::User, "no address rule applies".to_owned()),
        (None, None) => {
            let listed = allowed_ip[..allowed_ip.len().min(MAX_LISTED)].join(", ");
            let rest = if allowed_ip.len() > MAX_LISTED { " and others" } else { "" };
            (source(&|filters| filters.allowed_ip.is_empty()), format!("the allowed addresses are {listed}{rest}"))
        }
    };
    Ruling { allows: address_allowed(&user.filters, address), rule, source }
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
    check_origin(user, attempt)?;
    let lacks_tls = attempt.protocol == Protocol::Ftp && !attempt.has_tls && user.rules.require_ftp_tls;
    if lacks_tls { Err(LoginForbidden::Tls) } else { Ok(()) }
}

/// Checks the restrictions on a login's address, method and protocol.
pub(crate) fn check_origin(user: &User, attempt: LoginAttempt) -> Result<(), LoginForbidden> {
    if !attempt.is_free_of_address_rules && !address_allowed(&user.filters, attempt.address) {
        return Err(LoginForbidden::Address(attempt.address.to_canonical()));
    }
    if !method_allowed(&user.filters, attempt) {
        let denies_all = LoginMethods::denies_all(&user.filters.denied_login_methods);
        return Err(if denies_all { LoginForbidden::SshdOnly } else { LoginForbidden::Method(attempt.method) });
    }
    if denies_protocol(&user.filters, attempt.protocol) {
        return Err(LoginForbidden::Protocol(attempt.protocol));
    }
    if attempt.protocol == Protocol::Http && user.rules.portal_rights().next().is_none() {
        return Err(LoginForbidden::Portal);
    }
    Ok(())
}

/// Checks a part of the portal, for a user who may log in there.
pub fn check_portal_right(user: &User, right: PortalRight) -> Result<(), LoginForbidden> {
    if user.rules.portal_allows(right) { Ok(()) } else { Err(LoginForbidden::PortalRight(right)) }
}

fn denies_protocol(filters: &Filters, protocol: Protocol) -> bool {
    filters.denied_protocols.iter().any(|denied| denied == protocol.filter_name())
}

/// Returns the first range that contains `address`. A range that does not parse matches no address.
fn matching_range(ranges: &[String], address: IpAddr) -> Option<&String> {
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

pub fn address_allowed(filters: &Filters, address: IpAddr) -> bool {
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
