//! Why a sign-on has failed, in words for the person and for the operator.

use std::net::IpAddr;

use http::StatusCode;

/// The provider chooses a part of each reason.
const MAX_REASON_CHARS: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// This browser has not begun the login, or has begun another one since.
    NotBegun,
    /// The provider does not know the code. Only this cause counts as a guess.
    WrongCode,
    /// The provider, the settings or the account do not admit the person.
    Denied,
    /// The provider's answer is missing, or fails a check.
    NoAnswer,
    /// The site cannot decide now, as without a quorum.
    Postponed,
}

#[derive(Clone, Debug)]
pub struct Refusal {
    pub cause: Cause,
    pub reason: String,
    /// The person's `sub`, once the provider has confirmed it.
    pub(crate) subject: String,
    /// The names of the claims that the provider has sent. Their values are personal data, and stay out of the log.
    pub(crate) claims: String,
}

impl Cause {
    pub fn because(self, reason: impl ToString) -> Refusal {
        let reason = reason.to_string().chars().take(MAX_REASON_CHARS).collect();
        Refusal { cause: self, reason, subject: String::new(), claims: String::new() }
    }
}

impl Refusal {
    pub fn status(&self) -> StatusCode {
        match self.cause {
            Cause::NotBegun | Cause::WrongCode => StatusCode::BAD_REQUEST,
            Cause::Denied => StatusCode::FORBIDDEN,
            Cause::NoAnswer | Cause::Postponed => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// Says what the person can do. A failed request stays unexplained, because its reason may name internal hosts.
    pub fn for_person(&self) -> String {
        match self.cause {
            Cause::NotBegun | Cause::WrongCode => {
                "this sign-on has expired, or another tab has begun one: sign on again".into()
            }
            Cause::Denied => format!("your sign-on is refused: {}. Send this text to the site's operator", self.reason),
            Cause::Postponed => format!("a sign-on is not possible right now: {}", self.reason),
            Cause::NoAnswer => {
                "the identity provider gives no usable answer: try again later, or tell the site's operator".into()
            }
        }
    }

    pub fn log(&self, site: &str, address: Option<IpAddr>) {
        let ip = address.map(|address| address.to_canonical().to_string()).unwrap_or_default();
        let Refusal { reason, subject, claims, .. } = self;
        tracing::info!(sender = "sign_on", site, ip, subject, claims, reason, "sign-on refused");
    }
}

/// Returns an error with all of its causes. The outer errors of `openidconnect` say only which step has failed.
pub(crate) fn described(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", described(source)),
        None => error.to_string(),
    }
}
