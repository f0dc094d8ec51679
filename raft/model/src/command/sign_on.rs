//! The commands that give a person of an identity provider an admin's token (protocol section 27).

use serde::{Deserialize, Serialize};

use super::{IssueToken, MakeJoinToken, PutApiKey, PutToken};
use crate::Person;

/// `maker` is the hash of the token with which a person asks. The new token gets that token's person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SignOnCommand {
    LogIn { token: IssueToken, person: Person },
    PutToken { token: PutToken, maker: [u8; 32] },
    PutApiKey { key: PutApiKey, maker: [u8; 32] },
    MakeJoinToken { token: MakeJoinToken, maker: [u8; 32] },
    KeepToken(KeepToken),
}

/// Parts a token or an API key from the person who has made it, and gives it a new expiry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepToken {
    pub name: String,
    /// Unix milliseconds. 0 means never.
    pub expires_at: u64,
}
