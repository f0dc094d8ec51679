//! API errors and their HTTP and gRPC codes. Each error also states whether the request certainly had no effect, and
//! whether a retry may succeed.

use std::num::NonZeroU64;

use flotilla_cluster::{ManageError, SubmitError, Unavailable};
use flotilla_model::reply::AccountRefusal;
use flotilla_model::{InvalidName, LogIndex, Refusal, RequestId, State};

/// The kind of an [`ApiError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    Invalid,
    Unauthenticated,
    Forbidden,
    NotFound,
    /// The name is taken.
    AlreadyExists,
    /// The request conflicts with the current state.
    Conflict,
    RevisionMismatch,
    /// A different request already used this request id.
    RequestReused,
    /// The request id is so old that the cluster no longer knows whether the request was applied.
    RequestExpired,
    TooLarge,
    /// Too many logins have failed, or too many passwords are being verified at once.
    TooMany,
    /// The requested events are no longer retained.
    Compacted,
    MethodNotAllowed,
    Unsupported,
    Unavailable,
    Unknown,
    Internal,
}

impl Code {
    pub const ALL: [Code; 17] = [
        Code::Invalid,
        Code::Unauthenticated,
        Code::Forbidden,
        Code::NotFound,
        Code::AlreadyExists,
        Code::Conflict,
        Code::RevisionMismatch,
        Code::RequestReused,
        Code::RequestExpired,
        Code::TooLarge,
        Code::TooMany,
        Code::Compacted,
        Code::MethodNotAllowed,
        Code::Unsupported,
        Code::Unavailable,
        Code::Unknown,
        Code::Internal,
    ];

    /// Returns the wire name, the HTTP status, the gRPC code, and whether a retry with the same request id may succeed.
    pub fn wire_info(self) -> (&'static str, u16, tonic::Code, bool) {
        match self {
            Code::Invalid => ("invalid", 400, tonic::Code::InvalidArgument, false),
            Code::Unauthenticated => ("unauthenticated", 401, tonic::Code::Unauthenticated, false),
            Code::Forbidden => ("forbidden", 403, tonic::Code::PermissionDenied, false),
            Code::NotFound => ("not_found", 404, tonic::Code::NotFound, false),
            Code::AlreadyExists => ("already_exists", 409, tonic::Code::AlreadyExists, false),
            Code::Conflict => ("conflict", 409, tonic::Code::FailedPrecondition, false),
            Code::RevisionMismatch => ("revision_mismatch", 412, tonic::Code::Aborted, false),
            Code::RequestReused => ("request_id_reused", 409, tonic::Code::FailedPrecondition, false),
            Code::RequestExpired => ("request_expired", 409, tonic::Code::FailedPrecondition, false),
            Code::TooLarge => ("too_large", 413, tonic::Code::ResourceExhausted, false),
            Code::TooMany => ("too_many", 429, tonic::Code::ResourceExhausted, true),
            Code::Compacted => ("events_compacted", 410, tonic::Code::OutOfRange, false),
            Code::MethodNotAllowed => ("method_not_allowed", 405, tonic::Code::Unimplemented, false),
            Code::Unsupported => ("unsupported", 501, tonic::Code::Unimplemented, false),
            Code::Unavailable => ("no_quorum", 503, tonic::Code::Unavailable, true),
            Code::Unknown => ("outcome_unknown", 504, tonic::Code::DeadlineExceeded, true),
            Code::Internal => ("internal", 500, tonic::Code::Internal, false),
        }
    }
}

/// An error returned to an API caller.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub code: Code,
    pub message: String,
    /// Whether it is certain that the request had no effect and will have none.
    pub definite: bool,
    pub request_id: Option<RequestId>,
    /// The invalid field of the request.
    pub field: Option<String>,
    pub log_index: Option<LogIndex>,
    /// For [`Code::Compacted`], the number of the last discarded event.
    pub compacted_through: Option<NonZeroU64>,
    /// The seconds to wait before a retry, if the error is retryable.
    pub retry_after_s: u16,
}

impl ApiError {
    pub fn new(code: Code, message: impl Into<String>) -> ApiError {
        let (definite, message) = (!matches!(code, Code::Unknown | Code::RequestExpired), message.into());
        let (request_id, field, log_index, compacted_through) = Default::default();
        ApiError { code, message, definite, request_id, field, log_index, compacted_through, retry_after_s: 1 }
    }
    pub fn invalid(message: impl Into<String>) -> ApiError {
        ApiError::new(Code::Invalid, message)
    }
    /// Creates an error for an invalid request field. The message starts with the field's name.
    pub fn field(field: impl Into<String>, why: impl std::fmt::Display) -> ApiError {
        let field = field.into();
        ApiError { field: Some(field.clone()), ..ApiError::invalid(format!("{field}: {why}")) }
    }
    pub fn not_found(message: impl Into<String>) -> ApiError {
        ApiError::new(Code::NotFound, message)
    }
    /// Records the applied index of `state`, the state in which the error was found. The node's current index may
    /// already be higher.
    pub fn at_state(self, state: &State) -> ApiError {
        ApiError { log_index: Some(state.applied_index()), ..self }
    }
}

impl From<InvalidName> for ApiError {
    fn from(error: InvalidName) -> Self {
        ApiError::field(error.what, error.reason)
    }
}

impl From<Unavailable> for ApiError {
    fn from(error: Unavailable) -> Self {
        ApiError::new(Code::Unavailable, error.to_string())
    }
}

impl From<ManageError> for ApiError {
    fn from(error: ManageError) -> Self {
        let code = match error {
            ManageError::Unavailable(_) => Code::Unavailable,
            ManageError::Unknown(_) => Code::Unknown,
            ManageError::Refused(_) => Code::Conflict,
        };
        ApiError::new(code, error.to_string())
    }
}

impl From<SubmitError> for ApiError {
    fn from(error: SubmitError) -> Self {
        let code = if error.is_definite() { Code::Unavailable } else { Code::Unknown };
        ApiError::new(code, error.to_string())
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        // Apply formats this refusal as `Invalid("field: reason")`.
        let field = match &refusal {
            Refusal::Invalid(text) => text.split_once(": ").map(|(field, _)| field.to_owned()),
            Refusal::HomeOfOthers { .. } => Some("home_dir".to_owned()),
            _ => None,
        };
        let definite = refusal.is_definite();
        let code = code(&refusal);
        let text = match refusal {
            Refusal::Invalid(text) => text,
            other => other.to_string(),
        };
        ApiError { definite, field, ..ApiError::new(code, text) }
    }
}

/// Maps the state machine's refusal of a command to an API error code. The match has no catch-all arm, so a new kind of
/// refusal must be assigned a code.
fn code(refusal: &Refusal) -> Code {
    match refusal {
        Refusal::UserNotFound { .. }
        | Refusal::SessionNotFound { .. }
        | Refusal::NodeNotFound { .. }
        | Refusal::Move(flotilla_model::MoveRefusal::NotMoving { .. })
        | Refusal::NameNotFound { .. } => Code::NotFound,
        Refusal::UserExists { .. } | Refusal::NameExists { .. } | Refusal::AlreadyInitialised { .. } => {
            Code::AlreadyExists
        }
        Refusal::RevisionMismatch { .. } => Code::RevisionMismatch,
        Refusal::HomeOfOthers { .. } => Code::Forbidden,
        // The last two refuse commands that the node numbers itself, such as the parts of a load. A retry may succeed
        // later or under a new lease.
        Refusal::NotInitialised | Refusal::StaleEpoch { .. } | Refusal::NumberTooFar { .. } => Code::Unavailable,
        Refusal::Invalid(_) | Refusal::RequestFromFuture => Code::Invalid,
        Refusal::RequestReused => Code::RequestReused,
        Refusal::RequestExpired => Code::RequestExpired,
        Refusal::NumberForgotten { .. } => Code::Unknown,
        Refusal::Account(AccountRefusal::NotFound) => Code::NotFound,
        Refusal::Account(AccountRefusal::Negative | AccountRefusal::TooLarge | AccountRefusal::Unnumbered) => {
            Code::Invalid
        }
        Refusal::UserDisabled { .. }
        | Refusal::UserExpired { .. }
        | Refusal::UserChanged { .. }
        | Refusal::SessionLimitReached { .. }
        | Refusal::SessionClosedBefore { .. }
        | Refusal::RegistrationOvertaken { .. }
        | Refusal::RegistrationCollided
        | Refusal::StartWentBack { .. }
        | Refusal::StorageKnown { .. }
        | Refusal::RootOverlaps { .. }
        | Refusal::InUse { .. }
        | Refusal::Membership(_)
        | Refusal::Import(_)
        | Refusal::Move(_)
        | Refusal::Account(_) => Code::Conflict,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_has_a_wire_name_of_its_own_and_only_unknown_outcomes_are_not_definite() {
        let unknown = [Code::Unknown, Code::RequestExpired];
        let names: std::collections::BTreeSet<_> = Code::ALL.iter().map(|code| code.wire_info().0).collect();
        assert_eq!(names.len(), Code::ALL.len());
        for code in Code::ALL {
            assert_eq!(ApiError::new(code, "").definite, !unknown.contains(&code), "{code:?}");
        }
    }

    #[test]
    fn a_forgotten_reply_is_not_definite_a_mismatch_is_and_neither_is_worth_a_repeat() {
        let forgotten = ApiError::from(Refusal::RequestExpired);
        assert_eq!(
            (forgotten.code, forgotten.definite, forgotten.code.wire_info().3),
            (Code::RequestExpired, false, false)
        );
        let mismatch = ApiError::from(Refusal::RevisionMismatch { expected: 1, actual: 2 });
        assert_eq!(
            (mismatch.code, mismatch.definite, mismatch.code.wire_info().3),
            (Code::RevisionMismatch, true, false)
        );
        assert_eq!(mismatch.code.wire_info().1, 412);
    }

    #[test]
    fn a_refused_field_is_named() {
        let error = ApiError::from(Refusal::Invalid("permissions: / is missing".into()));
        assert_eq!(
            (error.field.as_deref(), error.message.as_str()),
            (Some("permissions"), "permissions: / is missing")
        );
    }
}
