//! Resume tokens, which name a position in one cluster's history.

use std::sync::Arc;

use flotilla_model::State;

use super::view::masked;
use crate::error::{ApiError, Code};
use crate::service::Service;

/// The prefix of resume tokens that read only administrative changes. The prefix alone is also a valid token, which
/// starts at the oldest retained change.
pub(super) const CHANGES: &str = "changes";

/// A position in the history: the cluster id, and the number and hash of the last event read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResumeToken {
    pub changes_only: bool,
    pub cluster: String,
    pub number: u64,
    pub hash: [u8; 32],
}

impl std::fmt::Display for ResumeToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.changes_only {
            write!(f, "{CHANGES}:")?;
        }
        write!(f, "{}.{}.{}", self.cluster, self.number, hex::encode(self.hash))
    }
}

impl ResumeToken {
    pub(super) fn parse(text: &str) -> Result<ResumeToken, ApiError> {
        let bad = || ApiError::field("resume_token", "expected CLUSTER_ID.NUMBER.HASH");
        let of_changes = text.strip_prefix(CHANGES).and_then(|rest| rest.strip_prefix(':'));
        let mut parts = of_changes.unwrap_or(text).rsplitn(3, '.');
        let (Some(hash), Some(number), Some(cluster)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(bad());
        };
        let hash = hex::FromHex::from_hex(hash).map_err(|_| bad())?;
        let number = number.parse().map_err(|_| bad())?;
        Ok(ResumeToken { changes_only: of_changes.is_some(), cluster: cluster.to_owned(), number, hash })
    }
}

impl Service {
    /// Fails if the token is from another cluster or history. Returns `false` if no node knows the hash to compare.
    pub(super) async fn check_token(&self, state: &Arc<State>, token: &ResumeToken) -> Result<bool, ApiError> {
        let conflict = |text| ApiError { field: Some("resume_token".into()), ..ApiError::new(Code::Conflict, text) };
        let (ResumeToken { cluster, number, .. }, own) = (token, cluster_id(state));
        if *cluster != own {
            return Err(conflict(format!("the resume token is from cluster {cluster}, this is {own}")));
        }
        match self.event_hash(state, *number).await {
            Some(hash) if ![hash, masked(hash)].contains(&token.hash) => {
                Err(conflict(format!("event {number} differs here: the resume token is from another history")))
            }
            hash => Ok(hash.is_some()),
        }
    }

    /// Returns an event's hash. The following event has it too, so it is also known at the end of a gap.
    pub(super) async fn event_hash(&self, state: &Arc<State>, number: u64) -> Option<[u8; 32]> {
        let of_change =
            || Some(state.last_change_through(number)).filter(|(at, _)| *at == number).map(|(_, hash)| hash);
        if let Some(hash) = state.event_hash(number).or_else(of_change) {
            return Some(hash);
        }
        match self.bounded_history().get(state, number.checked_add(1)?).await.and_then(|next| next.previous) {
            Some(hash) => Some(hash),
            None => self.bounded_history().get(state, number).await.map(|event| event.hash),
        }
    }
}

pub(super) fn cluster_id(state: &State) -> String {
    state.settings().map(|settings| settings.cluster_id.clone()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resume_token_reads_as_it_was_written_and_nothing_else_reads() {
        for changes_only in [false, true] {
            let token = ResumeToken { changes_only, cluster: "a.b".into(), number: 7, hash: [0xab; 32] };
            assert_eq!(ResumeToken::parse(&token.to_string()).expect("reads"), token);
        }
        for bad in ["", "a", "a.1", "a.x.00", &format!("a.1.{}", "z".repeat(64)), &format!("a.1.{}", "é".repeat(32))] {
            assert!(ResumeToken::parse(bad).is_err(), "{bad}");
        }
    }
}
