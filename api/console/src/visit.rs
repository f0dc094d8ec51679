//! What a browser's request says before any login is checked: its origin, cookies and form.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{ConnectInfo, FromRequestParts};
use axum::response::{IntoResponse, Response};
use flotilla_api::{ApiError, Code};
use flotilla_html::Cookies;
use http::request::Parts;
use http::uri::Scheme;
use http::{HeaderMap, StatusCode, header};
use tokio_util::sync::CancellationToken;

use crate::Console;
use crate::fields::Fields;

const MAX_FORM_BYTES: usize = 1 << 20;
const MAX_FORM_FIELDS: usize = 20_000;
const FORM_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub struct Visit {
    /// The path with the query.
    pub target: String,
    pub query: Fields,
    /// The host and port that the browser asked for.
    pub host: String,
    pub source: Option<SocketAddr>,
    pub cookies: Cookies,
    pub shutdown: CancellationToken,
    headers: HeaderMap,
}

impl FromRequestParts<Console> for Visit {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, console: &Console) -> Result<Visit, Infallible> {
        let host_header = || parts.headers.get(header::HOST)?.to_str().ok();
        let is_secure = parts.extensions.get() == Some(&Scheme::HTTPS);
        Ok(Visit {
            target: parts.uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
            query: Fields::decode(parts.uri.query().unwrap_or_default().as_bytes()),
            host: parts.uri.authority().map(|host| host.as_str()).or_else(host_header).unwrap_or_default().to_owned(),
            source: parts.extensions.get::<ConnectInfo<SocketAddr>>().map(|peer| peer.0),
            cookies: Cookies::read(&parts.headers, "flotilla", &console.service.cluster_id(), is_secure),
            shutdown: parts.extensions.get().cloned().unwrap_or_default(),
            headers: parts.headers.clone(),
        })
    }
}

impl Visit {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    pub fn wants_stream(&self) -> bool {
        self.header("accept") == "text/event-stream"
    }

    /// Reads a form from the body, if the form came from this origin.
    pub async fn read_form(&self, body: Body) -> Result<Fields, ApiError> {
        self.check_origin()?;
        let too_large = || ApiError::new(Code::TooLarge, "a form may have at most 1 MiB and 20,000 fields");
        let bytes = tokio::time::timeout(FORM_TIMEOUT, axum::body::to_bytes(body, MAX_FORM_BYTES)).await;
        let bytes =
            bytes.map_err(|_| ApiError::invalid("the form did not arrive in time"))?.map_err(|_| too_large())?;
        if bytes.split(|byte| *byte == b'&').count() > MAX_FORM_FIELDS {
            return Err(too_large());
        }
        // Browsers send each line end as CR LF, and the script sends LF.
        Ok(Fields::decode(&bytes).iter().map(|(name, value)| (name, value.replace("\r\n", "\n"))).collect())
    }

    /// Reads the form that comes with an uploaded file, if the form came from this origin.
    pub fn upload_form(&self) -> Result<Fields, ApiError> {
        self.check_origin()?;
        match self.header("flotilla-form") {
            "" => Err(ApiError::invalid("sending a file needs JavaScript")),
            encoded => Ok(Fields::decode(encoded.as_bytes())),
        }
    }

    fn check_origin(&self) -> Result<(), ApiError> {
        let refusal = || ApiError::new(Code::Forbidden, "this form came from another site, so nothing was changed");
        flotilla_html::is_same_origin(&self.headers, &self.host).then_some(()).ok_or_else(refusal)
    }

    /// Sends the browser to another page. The script gets a 204, because `fetch` hides the target of a 303.
    pub fn redirect(&self, to: &str) -> Response {
        let is_script = self.headers.contains_key("flotilla-script");
        let status = if is_script { StatusCode::NO_CONTENT } else { StatusCode::SEE_OTHER };
        (status, [(header::LOCATION, to)]).into_response()
    }
}
