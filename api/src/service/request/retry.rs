//! Repeats a read-modify-write whose record changed between the read and the write.

use flotilla_model::{LogIndex, RequestId};

use crate::error::{ApiError, Code};
use crate::service::AppliedChange;

pub(in crate::service) const TRIES: u128 = 5;

/// Runs `attempt` until its revision matches. It runs only once if the caller expects a revision of its own.
pub(in crate::service) async fn retry_on_mismatch<F: Future<Output = Result<AppliedChange, ApiError>>>(
    id: Option<RequestId>,
    expected: Option<LogIndex>,
    attempt: impl Fn(Option<RequestId>) -> F,
) -> Result<AppliedChange, ApiError> {
    let mut tries = 1;
    let mut done = attempt(id).await;
    while expected.is_none() && tries < TRIES && is_mismatch(&done) {
        // The previous id would replay the refusal.
        done = attempt(id.map(|id| attempt_id(id, tries))).await;
        tries += 1;
    }
    // The caller gets its own id, not a derived one.
    done.map(|done| AppliedChange { request_id: id.unwrap_or(done.request_id), ..done })
        .map_err(|error| ApiError { request_id: error.request_id.map(|used| id.unwrap_or(used)), ..error })
}

pub(in crate::service) fn is_mismatch<T>(done: &Result<T, ApiError>) -> bool {
    done.as_ref().is_err_and(|error| error.code == Code::RevisionMismatch)
}

/// Derives the request id for a change that a request makes before its attempts.
pub(in crate::service) fn preparation_id(request: RequestId) -> RequestId {
    attempt_id(request, TRIES)
}

/// Derives the request id for attempt number `at`. The ids are deterministic, so if the client retries its request,
/// each attempt gets its original reply.
///
/// The low bits of `request` are preserved, because ids that a client generates within one millisecond may differ only
/// in those bits.
fn attempt_id(request: RequestId, at: u128) -> RequestId {
    RequestId(request.0 ^ at << 40)
}
