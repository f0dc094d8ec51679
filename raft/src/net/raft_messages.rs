//! The two Raft messages whose layout in openraft differs from that of wire version 1.
//!
//! Released nodes send the old layout, so a cluster could not be upgraded node by node without these conversions.

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest};
use serde::{Deserialize, Serialize};

use super::codec::{DecodeError, decode};
use crate::types::{LogId, TypeConfig, Vote};

/// A follower's response to a single append. The leader knows its request, so the response need not repeat it.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppendResponse {
    Success,
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<TypeConfig>> for AppendResponse {
    fn from(result: AppendResult<TypeConfig>) -> AppendResponse {
        match result {
            Ok(_) => AppendResponse::Success,
            Err(AppendError::Conflict { .. }) => AppendResponse::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendResponse::HigherVote(vote),
        }
    }
}

impl AppendResponse {
    /// Returns what this response means for `request`. Fails for a conflict that the request cannot have caused.
    pub fn result_of(self, request: &AppendEntriesRequest<TypeConfig>) -> Result<AppendResult<TypeConfig>, String> {
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);

        match self {
            AppendResponse::Success => Ok(Ok(last)),
            AppendResponse::PartialSuccess(matched) => Ok(Ok(matched)),
            AppendResponse::HigherVote(vote) => Ok(Err(AppendError::HigherVote(vote))),
            AppendResponse::Conflict => {
                let log_id = request.prev_log_id.ok_or("the peer reports a conflict before the first entry")?;
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
        }
    }
}

/// Decodes a request for a vote. `own_vote` is this node's current vote.
///
/// In a transfer of leadership, the request ends with the vote of the leader that asked for it. Nodes up to 0.4.0 send
/// only a flag there. They read the other layout as that flag, because `Some` is encoded like `true`.
pub fn decode_vote_request(bytes: &[u8], own_vote: Vote) -> Result<VoteRequest<TypeConfig>, DecodeError> {
    if let Ok(request) = decode(bytes) {
        return Ok(request);
    }

    let (vote, last_log_id, is_transfer): (Vote, Option<LogId>, bool) = decode(bytes)?;

    // The candidate has raised its leader's term by one, and a term has only one leader. So that leader is this node's
    // leader if the terms fit. Otherwise the request counts as an ordinary election, which waits for the leader's lease.
    let has_same_leader = own_vote.committed && own_vote.leader_id.term + 1 == vote.leader_id.term;
    let leadership_transfer_from = (is_transfer && has_same_leader).then_some(own_vote);

    Ok(VoteRequest { vote, last_log_id, leadership_transfer_from })
}

#[cfg(test)]
mod tests {
    use openraft::raft::{StreamAppendError, StreamAppendResult};
    use openraft::vote::leader_id_std::CommittedLeaderId;

    use super::*;
    use crate::net::codec::encode;

    /// Node 3 asks for votes in term 8. Its last entry is entry 40 of term 7. The flag of a transfer follows.
    const RELEASED_VOTE_REQUEST: [u8; 8] = [1, 8, 1, 3, 0, 1, 7, 40];

    fn log_id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(7), index)
    }

    fn released_request(is_transfer: bool) -> Vec<u8> {
        [&RELEASED_VOTE_REQUEST[..], &[u8::from(is_transfer)]].concat()
    }

    fn request(leadership_transfer_from: Option<Vote>) -> VoteRequest<TypeConfig> {
        VoteRequest { vote: Vote::new(8, 3), last_log_id: Some(log_id(40)), leadership_transfer_from }
    }

    #[test]
    fn responses_to_appends_have_the_released_bytes() {
        let vote = Vote::new_committed(9, 2);
        let conflict = AppendError::Conflict { log_id: log_id(40), hint: None };

        assert_eq!(encode(&AppendResponse::from(Ok(Some(log_id(41))))), [1, 0]);
        assert_eq!(encode(&AppendResponse::from(Err(conflict))), [1, 2]);
        assert_eq!(encode(&AppendResponse::from(Err(AppendError::HigherVote(vote)))), [1, 3, 9, 1, 2, 1]);

        let streamed = |result: StreamAppendResult<TypeConfig>| encode(&result);
        assert_eq!(streamed(Ok(Some(log_id(41)))), [1, 0, 1, 7, 41]);
        assert_eq!(streamed(Err(StreamAppendError::Conflict(log_id(40)))), [1, 1, 0, 7, 40]);
        assert_eq!(streamed(Err(StreamAppendError::HigherVote(vote))), [1, 1, 1, 9, 1, 2, 1]);
    }

    #[test]
    fn a_response_refers_to_the_entry_before_its_request() {
        let heartbeat = |prev_log_id| AppendEntriesRequest::<TypeConfig> {
            vote: Vote::new_committed(7, 2),
            prev_log_id,
            entries: Vec::new(),
            leader_commit: None,
        };
        let request = heartbeat(Some(log_id(40)));
        let conflict = AppendError::Conflict { log_id: log_id(40), hint: None };

        assert_eq!(AppendResponse::Success.result_of(&request), Ok(Ok(Some(log_id(40)))));
        assert_eq!(AppendResponse::Conflict.result_of(&request), Ok(Err(conflict)));
        assert!(AppendResponse::Conflict.result_of(&heartbeat(None)).is_err());
    }

    #[test]
    fn a_released_node_can_read_requests_for_votes() {
        assert_eq!(encode(&request(None)), released_request(false));
        assert!(encode(&request(Some(Vote::new_committed(7, 2)))).starts_with(&released_request(true)));
    }

    #[test]
    fn a_released_nodes_transfer_counts_only_with_the_leader_of_the_term_before() {
        let leader = Vote::new_committed(7, 2);
        let decoded = |is_transfer, own_vote| decode_vote_request(&released_request(is_transfer), own_vote).unwrap();

        assert_eq!(decoded(true, leader), request(Some(leader)));
        assert_eq!(decoded(false, leader), request(None));
        assert_eq!(decoded(true, Vote::new_committed(6, 1)), request(None));
        assert_eq!(decoded(true, Vote::new(7, 1)), request(None));
    }

    #[test]
    fn a_transfer_that_names_its_leader_keeps_that_leader() {
        let sent = request(Some(Vote::new_committed(7, 2)));
        assert_eq!(decode_vote_request(&encode(&sent), Vote::new_committed(7, 1)).unwrap(), sent);
    }
}
