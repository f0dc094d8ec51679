//! The reasons for refusing a login, as operators see them. Clients get less detail.

use std::borrow::Cow;

/// The category of a refusal. Its [`RefusalCause::as_str`] appears in the admin API and in log lines, and must not
/// change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalCause {
    Disabled,
    Expired,
    AccessTime,
    Address,
    Method,
    Protocol,
    UnknownUser,
    WrongCredential,
    /// A one-time code was wrong or used before, or the user cannot be asked for one.
    Code,
    /// The client gave no one-time code where it needs one.
    CodeMissing,
    /// The client gave no password after its key.
    PasswordMissing,
    /// The client offered only keys, and none was accepted.
    NoKeyTaken,
    /// The client sent a username, and then left or timed out.
    NothingTried,
    /// The password was right, but the user must first change it or set up codes in the portal.
    SetupNeeded,
    SessionLimit,
    /// The credential was valid, but the session could not start.
    NoSession,
    /// The login could not be decided because of a missing quorum, a timeout or a shutdown.
    Unavailable,
    NoCommonAlgorithm,
    /// An FTP client did not use TLS where it must, or its handshake failed.
    Tls,
    ProxyHeader,
    Banned,
    /// The address is on the block list.
    Blocked,
    TooManyConnections,
}

impl RefusalCause {
    pub fn as_str(self) -> &'static str {
        match self {
            RefusalCause::Disabled => "disabled",
            RefusalCause::Expired => "expired",
            RefusalCause::AccessTime => "access_time",
            RefusalCause::Address => "address",
            RefusalCause::Method => "method",
            RefusalCause::Protocol => "protocol",
            RefusalCause::UnknownUser => "unknown_user",
            RefusalCause::WrongCredential => "wrong_credential",
            RefusalCause::Code => "one_time_code",
            RefusalCause::CodeMissing => "code_missing",
            RefusalCause::PasswordMissing => "password_missing",
            RefusalCause::NoKeyTaken => "no_key_taken",
            RefusalCause::NothingTried => "nothing_tried",
            RefusalCause::SetupNeeded => "setup_needed",
            RefusalCause::SessionLimit => "session_limit",
            RefusalCause::NoSession => "no_session",
            RefusalCause::Unavailable => "unavailable",
            RefusalCause::NoCommonAlgorithm => "no_common_algorithm",
            RefusalCause::Tls => "tls",
            RefusalCause::ProxyHeader => "proxy_header",
            RefusalCause::Banned => "held_off",
            RefusalCause::Blocked => "blocked",
            RefusalCause::TooManyConnections => "too_many_connections",
        }
    }

    pub fn because(self, text: impl Into<Cow<'static, str>>) -> RefusalReason {
        RefusalReason { cause: self, text: text.into(), explanation: None }
    }
}

/// The reason for a refusal, as a [`RefusalCause`] and a human-readable explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusalReason {
    pub cause: RefusalCause,
    /// The short reason. A client that has proven its identity may learn it.
    pub text: Cow<'static, str>,
    /// The longer text that operators get instead.
    pub explanation: Option<String>,
}

impl RefusalReason {
    pub fn explained(self, explanation: impl ToString) -> RefusalReason {
        RefusalReason { explanation: Some(explanation.to_string()), ..self }
    }

    pub fn blocked(range: flotilla_model::Cidr) -> RefusalReason {
        RefusalCause::Blocked.because(format!("{range} is on the block list"))
    }
}
