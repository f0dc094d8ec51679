//! The reasons for refusing a login, as operators see them. Clients get less detail.

use std::borrow::Cow;

/// The category of a refusal. Its [`Cause::word`] appears in the admin API and in log lines, and must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Disabled,
    Expired,
    Address,
    Method,
    Protocol,
    UnknownUser,
    WrongCredential,
    /// The client offered only keys, and none was accepted.
    NoKeyTaken,
    /// The client sent a username, and then left or timed out.
    NothingTried,
    SessionLimit,
    /// The credential was valid, but the session could not start.
    NoSession,
    /// The login could not be decided because of a missing quorum, a timeout or a shutdown.
    Unavailable,
    NoCommonAlgorithm,
    ProxyHeader,
    HeldOff,
    TooManyConnections,
}

impl Cause {
    pub fn word(self) -> &'static str {
        match self {
            Cause::Disabled => "disabled",
            Cause::Expired => "expired",
            Cause::Address => "address",
            Cause::Method => "method",
            Cause::Protocol => "protocol",
            Cause::UnknownUser => "unknown_user",
            Cause::WrongCredential => "wrong_credential",
            Cause::NoKeyTaken => "no_key_taken",
            Cause::NothingTried => "nothing_tried",
            Cause::SessionLimit => "session_limit",
            Cause::NoSession => "no_session",
            Cause::Unavailable => "unavailable",
            Cause::NoCommonAlgorithm => "no_common_algorithm",
            Cause::ProxyHeader => "proxy_header",
            Cause::HeldOff => "held_off",
            Cause::TooManyConnections => "too_many_connections",
        }
    }

    pub fn because(self, text: impl Into<Cow<'static, str>>) -> Why {
        Why { cause: self, text: text.into() }
    }
}

/// The reason for a refusal, as a [`Cause`] and a human-readable explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Why {
    pub cause: Cause,
    pub text: Cow<'static, str>,
}
