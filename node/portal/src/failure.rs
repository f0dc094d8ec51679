//! A refused or failed request, and the HTTP status of each cause.

use axum::Json;
use axum::response::{IntoResponse, Response};
use flotilla_session::login::portal::PortalRefusal;
use flotilla_session::{FileError, VPath};
use flotilla_vfs::VfsError;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use crate::path;

pub(crate) type Outcome<T = Response> = Result<T, Failure>;

const ESCAPED_IN_HEADERS: &AsciiSet = &CONTROLS.add(b'%');

#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Failure {
    pub status: StatusCode,
    pub text: String,
    /// Whether a browser should go to the user's setup.
    pub needs_setup: bool,
    headers: Vec<(&'static str, String)>,
}

impl Failure {
    pub fn new(status: StatusCode, text: impl ToString) -> Failure {
        Failure { status, text: text.to_string(), needs_setup: false, headers: Vec::new() }
    }

    pub fn invalid(text: impl ToString) -> Failure {
        Failure::new(StatusCode::BAD_REQUEST, text)
    }

    pub fn forbidden(text: impl ToString) -> Failure {
        Failure::new(StatusCode::FORBIDDEN, text)
    }

    /// Names the one of several entries that has failed.
    pub fn at(path: &VPath, cause: impl Into<Failure>) -> Failure {
        let cause = cause.into();
        Failure { text: format!("{}: {}", path::shown(&path.absolute()), cause.text), ..cause }
    }

    /// Names the folder that could not be made. It leaves out the path, which a guest must not learn.
    pub fn in_folder(folder: &VPath, cause: Failure) -> Failure {
        Failure { text: format!("the folder {} cannot be made: {}", path::shown(folder.name()), cause.text), ..cause }
    }

    pub fn with_header(mut self, name: &'static str, value: impl ToString) -> Failure {
        self.headers.push((name, value.to_string()));
        self
    }

    /// Returns the headers. They repeat the text, because the response to HEAD has no body.
    pub fn headers(&self) -> HeaderMap {
        let text = utf8_percent_encode(&self.text[..self.text.floor_char_boundary(600)], ESCAPED_IN_HEADERS);
        let mut headers = HeaderMap::new();
        let error = (!self.text.is_empty()).then(|| ("flotilla-error", text.to_string()));
        for (name, value) in self.headers.iter().chain(&error) {
            HeaderValue::from_str(value).into_iter().for_each(|value| _ = headers.insert(*name, value));
        }
        if matches!(self.status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(2));
        }
        headers
    }

    pub fn into_json(self) -> Response {
        (self.status, self.headers(), Json(serde_json::json!({ "error": self.text }))).into_response()
    }
}

/// Fails with 400 unless `condition` holds.
pub(crate) fn require(condition: bool, text: &str) -> Outcome<()> {
    if condition { Ok(()) } else { Err(Failure::invalid(text)) }
}

impl From<PortalRefusal> for Failure {
    fn from(refusal: PortalRefusal) -> Failure {
        let status = match refusal {
            PortalRefusal::Wrong { .. } | PortalRefusal::Unknown => StatusCode::UNAUTHORIZED,
            PortalRefusal::Forbidden(_) | PortalRefusal::SetupNeeded => StatusCode::FORBIDDEN,
            PortalRefusal::Invalid(_) => StatusCode::BAD_REQUEST,
            PortalRefusal::Full(_) => StatusCode::TOO_MANY_REQUESTS,
            PortalRefusal::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Failure { needs_setup: matches!(refusal, PortalRefusal::SetupNeeded), ..Failure::new(status, refusal) }
    }
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Failure {
        use FileError::*;
        let status = match error {
            NotFound => StatusCode::NOT_FOUND,
            Exists | CannotResume | NotResumable(_) | ChangedSinceDownload | UploadTaken => StatusCode::CONFLICT,
            NotAllowed(_) | Denied | RefusedByHook => StatusCode::FORBIDDEN,
            QuotaExceeded(_) => StatusCode::INSUFFICIENT_STORAGE,
            FileTooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Invalid(_) | NotSymlink => StatusCode::BAD_REQUEST,
            Unsupported(_) => StatusCode::NOT_IMPLEMENTED,
            TooManyHandles => StatusCode::TOO_MANY_REQUESTS,
            UploadFailed(_) => StatusCode::INTERNAL_SERVER_ERROR,
            Unavailable(_) | SessionOver(_) => StatusCode::SERVICE_UNAVAILABLE,
            Storage(error) => return error.into(),
        };
        Failure::new(status, error)
    }
}

impl From<VfsError> for Failure {
    fn from(error: VfsError) -> Failure {
        use VfsError::*;
        let status = match error {
            NotFound => StatusCode::NOT_FOUND,
            Denied | NotAllowed(_) | SpecialFile | LinkLoop => StatusCode::FORBIDDEN,
            Exists | IsDirectory | NotDirectory | NotEmpty | CrossDevice | BeingWritten => StatusCode::CONFLICT,
            NameTooLong | Invalid(_) => StatusCode::BAD_REQUEST,
            Unsupported(_) => StatusCode::NOT_IMPLEMENTED,
            NoSpace => StatusCode::INSUFFICIENT_STORAGE,
            Undecryptable(_) => StatusCode::INTERNAL_SERVER_ERROR,
            Fenced | Stale | Stopped(_) => StatusCode::SERVICE_UNAVAILABLE,
            Made(after) | Taken { after, .. } => return (*after).into(),
            // The full text of these errors may contain the server's paths.
            Io(error) => {
                return Failure::new(StatusCode::SERVICE_UNAVAILABLE, format_args!("storage error: {}", error.kind()));
            }
            StorageRefused(_) => return Failure::new(StatusCode::SERVICE_UNAVAILABLE, "storage is not usable"),
        };
        Failure::new(status, error)
    }
}
