//! What a user may do in the portal, and the tickets of its logins there (protocol section 24).

use serde::{Deserialize, Serialize};

use crate::{LinkId, LogIndex, RuleValues, Session, State, User, Username, WallTime};

/// The protocol of the portal in rules, sessions and events.
pub const HTTP: &str = "HTTP";
/// The start of the comment of a key that a user has added in the portal.
pub const OWN_KEY_COMMENT: &str = "added-in-portal";
/// SFTPGo's denial of links without a password.
pub const NO_OPEN_LINKS: &str = "shares-without-password-disabled";
const NO_WRITES: &str = "write-disabled";
/// The values of SFTPGo's `web_client`. The last four deny what the portal never offers.
pub const WEB_CLIENT_DENIALS: [&str; 10] = [
    NO_WRITES,
    "shares-disabled",
    "password-change-disabled",
    "publickey-change-disabled",
    "mfa-disabled",
    NO_OPEN_LINKS,
    "password-reset-disabled",
    "info-change-disabled",
    "api-key-auth-change-disabled",
    "tls-cert-change-disabled",
];

/// The word in `portal` that frees the guests of new links from their owner's address rules. `all` does not include it.
pub const GUESTS_ANYWHERE: &str = "guests-anywhere";
/// The words that the rule `portal` can hold.
pub const PORTAL_WORDS: [&str; 6] = {
    let [files, links, password, keys, codes] = PortalRight::NAMES;
    [files, links, password, keys, codes, GUESTS_ANYWHERE]
};

/// A part of the portal that the rule `portal` grants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortalRight {
    Files,
    Links,
    Password,
    Keys,
    Codes,
}

impl PortalRight {
    pub const ALL: [PortalRight; 5] = [Self::Files, Self::Links, Self::Password, Self::Keys, Self::Codes];
    pub const NAMES: [&str; 5] = ["files", "links", "password", "keys", "codes"];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

impl RuleValues {
    /// Returns whether `portal` grants the right, and `web_client` does not deny it.
    pub fn portal_allows(&self, right: PortalRight) -> bool {
        let denials = [NO_WRITES, WEB_CLIENT_DENIALS[right as usize]];
        self.portal.iter().any(|name| name == right.name()) && !denials.iter().any(|denial| self.web_client_has(denial))
    }

    pub fn portal_rights(&self) -> impl Iterator<Item = PortalRight> {
        PortalRight::ALL.into_iter().filter(|right| self.portal_allows(*right))
    }

    pub fn admits_guests_anywhere(&self) -> bool {
        self.portal.iter().any(|word| word == GUESTS_ANYWHERE)
    }

    pub fn web_client_has(&self, denial: &str) -> bool {
        self.web_client.iter().any(|name| name == denial)
    }
}

/// Returns whether an `authorized_keys` line is a key that its user has added in the portal.
pub fn is_own_key(line: &str) -> bool {
    line.split_ascii_whitespace().nth(2) == Some(OWN_KEY_COMMENT)
}

/// The first half of the SHA-256 of a secret.
pub type SecretDigest = [u8; 16];

/// A login to the portal. It takes no slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    pub digest: SecretDigest,
    /// The revision of the enrolment whose code the login has spent.
    pub enrolment: Option<LogIndex>,
    pub expires: WallTime,
}

/// What one user has in the portal. It is removed with the user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PortalUser {
    pub username: Username,
    /// Oldest first, each with the number of the last event before it.
    pub tickets: Vec<(Ticket, u64)>,
    pub links: Vec<LinkId>,
    /// The links that a change of the user has ended. Undoing the change does not bring them back.
    pub lapsed: Vec<LinkId>,
}

/// Those of a user's tickets that scripts have asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ScriptTokens {
    pub username: Username,
    pub digests: Vec<SecretDigest>,
}

impl Ticket {
    /// The number of tickets that a user's browsers may have. Its scripts may have as many again.
    pub(crate) const MAX_PER_USER: usize = 64;
    const MARK: &str = "ticket/";

    /// Returns the suffix by which a session's `method` names the ticket.
    pub fn suffix(&self) -> String {
        format!("{}{:032x}", Self::MARK, u128::from_be_bytes(self.digest))
    }

    /// Returns the ticket that a session's `method` names.
    pub(crate) fn in_method(method: &str) -> Option<SecretDigest> {
        let digits = method.split_once(':')?.1.strip_prefix(Self::MARK)?;
        u128::from_str_radix(digits, 16).ok().map(u128::to_be_bytes)
    }
}

impl Session {
    /// Returns the link through which a guest has opened the session.
    pub fn link(&self) -> Option<LinkId> {
        self.protocol().link
    }
}

impl State {
    /// Returns a ticket that is valid at the time `now`.
    pub fn ticket(&self, user: &User, digest: &SecretDigest, now: WallTime) -> Option<&Ticket> {
        let (ticket, event) =
            self.portal_users.get(&user.username)?.tickets.iter().find(|it| it.0.digest == *digest)?;

        // A ticket has no date of issue, so any one may stem from the clock that was ahead.
        let is_valid = now < ticket.expires && !self.clock_was_set_back_after(*event);
        (is_valid && self.is_unbroken_since(*event)).then_some(ticket)
    }

    /// Returns whether no restore or recovery has followed the event. One may have lost a revocation.
    pub(crate) fn is_unbroken_since(&self, event: u64) -> bool {
        self.lost_periods().next_back().is_none_or(|period| period.next_event <= event)
    }
}
