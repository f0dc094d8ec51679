//! Errors of the admin commands, and their exit codes.

use std::process::ExitCode;

use tonic::{Code, Status};

/// An error message with an exit code.
#[derive(Debug)]
pub(super) struct CliError {
    code: u8,
    /// Whether the requested change may have been applied despite this error, as after a timeout.
    pub(super) outcome_unknown: bool,
    text: String,
}

impl std::fmt::Display for CliError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

pub(super) const USAGE: u8 = 2;
pub(super) const NOT_FOUND: u8 = 3;
pub(super) const CONFLICT: u8 = 4;
pub(super) const NO_QUORUM: u8 = 5;
const PLAN_HAS_CHANGES: u8 = 6;

impl CliError {
    pub(super) fn usage(text: impl Into<String>) -> CliError {
        CliError { code: USAGE, outcome_unknown: false, text: text.into() }
    }
    pub(super) fn not_found(text: impl Into<String>) -> CliError {
        CliError { code: NOT_FOUND, outcome_unknown: false, text: text.into() }
    }
    pub(super) fn conflict(text: impl Into<String>) -> CliError {
        CliError { code: CONFLICT, outcome_unknown: false, text: text.into() }
    }
    pub(super) fn plan_has_changes(text: impl Into<String>) -> CliError {
        CliError { code: PLAN_HAS_CHANGES, outcome_unknown: false, text: text.into() }
    }
    /// Appends advice to the message.
    pub(super) fn with_advice(self, advice: &str) -> CliError {
        CliError { text: format!("{}; {advice}", self.text), ..self }
    }
    pub(super) fn other(text: impl Into<String>) -> CliError {
        CliError { code: 1, outcome_unknown: false, text: text.into() }
    }
    /// Joins the messages of several errors, and uses the last one's exit code.
    pub(super) fn of_all(mut failures: Vec<CliError>) -> Option<CliError> {
        let last = failures.pop()?;
        let texts: Vec<&str> = failures.iter().chain([&last]).map(|failure| failure.text.as_str()).collect();
        Some(CliError { text: texts.join("; "), ..last })
    }
    #[cfg(test)]
    pub(super) fn code(&self) -> u8 {
        self.code
    }
    pub(super) fn exit_code(&self) -> ExitCode {
        ExitCode::from(self.code)
    }
    /// Converts the gRPC error of a call that changes the cluster. If the change may have been applied, the message
    /// explains how to retry with the same request id.
    pub(super) fn of_change(status: Status, request_id: &str) -> CliError {
        let again = format!("run it again with --request-id {request_id}, which never applies it twice");
        CliError::of_secret(status, &again)
    }
    /// Converts the gRPC error of a call that creates a token or key. Such a call cannot be retried with the same
    /// request id, so `again` gives other retry advice. The advice is appended if the call may have taken effect.
    pub(super) fn of_secret(status: Status, again: &str) -> CliError {
        let unknown = status.code() == Code::DeadlineExceeded || is_transport(&status);
        let mut failure = CliError::from(status);
        failure.outcome_unknown = unknown;
        if unknown {
            failure.text = format!("{}; it may have happened: {again}", failure.text);
        }
        failure
    }
}

/// Returns whether tonic created the status locally from a transport error.
pub(super) fn is_transport(status: &Status) -> bool {
    std::error::Error::source(status).is_some()
}

/// Returns whether a retry may succeed, later or on another node.
pub(super) fn is_retryable(status: &Status) -> bool {
    is_transport(status) || matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled)
}

impl From<anyhow::Error> for CliError {
    /// Converts the error and replaces invisible characters in its message, which may quote a file that contains
    /// terminal escapes.
    fn from(error: anyhow::Error) -> CliError {
        CliError::other(format!("{error:#}").replace(|c| c != '\n' && flotilla_auth::text::is_hidden(c), "\u{fffd}"))
    }
}

impl From<Status> for CliError {
    fn from(status: Status) -> CliError {
        let code = match status.code() {
            Code::InvalidArgument | Code::OutOfRange => USAGE,
            Code::NotFound => NOT_FOUND,
            Code::AlreadyExists | Code::FailedPrecondition | Code::Aborted => CONFLICT,
            Code::Unavailable | Code::DeadlineExceeded if !is_transport(&status) => NO_QUORUM,
            _ => 1,
        };
        let text = if is_transport(&status) {
            format!("the connection to the node broke ({})", root_cause(&status))
        } else if status.message().starts_with("no such call: ") {
            format!("this node is too old for this command: ask an upgraded one ({})", status.message())
        } else {
            status.message().to_owned()
        };
        CliError { code, outcome_unknown: false, text }
    }
}

pub(super) fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}
