//! HTTP requests to an object store, retried where that is safe. Before each attempt, the caller's guard checks that
//! its session and its node's lease have not ended.

use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::*;
use bytes::Bytes;
use flotilla_vfs::{GuardRef, Stopped, VfsError, VfsResult};
use http::{Method, Request, Response};
use md5::{Digest, Md5};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::http::{Http, MAX_RESPONSE_BYTES, WorkTime, unknown_outcome};
use crate::part::SMALL_UPLOAD_BYTES;
use crate::retries::Retries;
use crate::store::CHANGED;

const IN_VALUES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
const IN_PATHS: &AsciiSet = &IN_VALUES.remove(b'/');

/// The status of a request that has had no effect and may pass later. A [`Server`] gives it to all such responses.
pub const TRY_AGAIN: u16 = 429;

pub fn escaped(path: &str) -> String {
    utf8_percent_encode(path, IN_PATHS).to_string()
}

/// The store-specific steps of sending a [`StoreRequest`].
#[async_trait]
pub trait Server: Sync {
    fn http(&self) -> &Http;
    /// Builds the HTTP request, with the base URL and credentials. [`VfsError::Io`] means that the service for
    /// credentials has failed, and may be asked again.
    async fn build_request(&self, call: &StoreRequest) -> VfsResult<Request<Bytes>>;
    /// Inspects a response and may correct its status. Returns `true` if the credentials have expired. The next attempt
    /// then gets new ones.
    async fn inspect_response(&self, method: &Method, answer: &mut StoreResponse) -> VfsResult<bool>;
}

/// A request to a store, without the base URL and credentials.
pub struct StoreRequest {
    method: Method,
    target: String,
    headers: Vec<(String, String)>,
    body: Bytes,
    is_once: bool,
    max_response_bytes: usize,
    work_time: WorkTime,
}

impl StoreRequest {
    pub fn new(method: Method, key: &str) -> Self {
        let target = if key.is_empty() { String::new() } else { format!("/{}", escaped(key)) };
        StoreRequest {
            method,
            target,
            headers: Vec::new(),
            body: Bytes::new(),
            is_once: false,
            max_response_bytes: MAX_RESPONSE_BYTES,
            work_time: WorkTime::default(),
        }
    }

    pub fn query(mut self, name: &str, value: impl ToString) -> Self {
        let joint = if self.target.contains('?') { '&' } else { '?' };
        self.target += &format!("{joint}{name}={}", utf8_percent_encode(&value.to_string(), IN_VALUES));
        self
    }

    pub fn query_unless_empty(self, name: &str, value: &str) -> Self {
        if value.is_empty() { self } else { self.query(name, value) }
    }

    /// Sets a header, replacing any earlier value. An empty value is ignored.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.retain(|(other, _)| other != name || value.is_empty());
        self.headers.extend((!value.is_empty()).then(|| (name.to_owned(), value.to_owned())));
        self
    }

    pub fn range(self, name: &str, range: &Range<u64>) -> Self {
        self.header(name, &format!("bytes={}-{}", range.start, range.end - 1))
    }

    /// Requests a byte range, and limits the size of the response accordingly.
    pub fn reading(self, range: &Range<u64>) -> Self {
        StoreRequest { max_response_bytes: ((range.end - range.start) as usize).max(1 << 16), ..self }
            .range("range", range)
    }

    pub fn body(self, body: impl Into<Bytes>) -> Self {
        StoreRequest { body: body.into(), ..self }
    }

    /// Sets the body, and the checksum with which the store detects its damage.
    pub async fn checked_body(self, body: Bytes) -> VfsResult<Self> {
        let checksum = BASE64_STANDARD.encode(md5_of(body.clone()).await?);
        Ok(self.header("content-md5", &checksum).body(body))
    }

    /// Lets the store take this much longer than usual to answer.
    pub fn working_for(self, time: Duration) -> Self {
        StoreRequest { work_time: WorkTime(time), ..self }
    }

    /// Disables retries after an attempt that may have taken effect.
    pub fn once(self) -> Self {
        StoreRequest { is_once: true, ..self }
    }

    pub fn at(&self, base: &str) -> VfsResult<Request<Bytes>> {
        let has_path = self.target.starts_with('/') || base.matches('/').count() > 2;
        let url = [base, if has_path { "" } else { "/" }, &self.target].concat();
        let mut request = Request::builder().method(&self.method).uri(url);
        if [Method::PUT, Method::POST].contains(&self.method) {
            request = request.header("content-length", self.body.len());
        }
        let request = self.headers.iter().fold(request, |request, (name, value)| request.header(name, value));
        let request = request.extension(self.work_time);
        request.body(self.body.clone()).map_err(|_| VfsError::Invalid("a setting of the store cannot be sent in HTTP"))
    }

    pub async fn send(self, server: &dyn Server, guard: &GuardRef) -> VfsResult<StoreResponse> {
        let mut retries = Retries::new(guard);
        let mut renewals = 0;
        loop {
            let attempts = retries.attempt;
            let mut outcome = self.attempt(server, guard).await?;
            let is_renewed = match &mut outcome {
                Ok(response) => server.inspect_response(&self.method, response).await? && renewals < 2,
                Err(_) => false,
            };
            renewals += u32::from(is_renewed);

            let (result, again) = match outcome.as_ref().map(|response| response.status) {
                Ok(TRY_AGAIN | 498) | Err(VfsError::StorageRefused(_)) => ("refused", true),
                // Tahoe-LAFS answers 410 while its servers are away. The statuses from 520 are those of Cloudflare.
                Ok(408 | 410 | 500 | 502..=504 | 520..=527) | Err(_) => ("unknown", !self.is_once),
                Ok(_) => ("answered", is_renewed),
            };
            metrics::counter!("flotilla_store_requests_total", "result" => result).increment(1);
            if !again || !retries.next().await {
                if result != "answered" {
                    // Log the reason, because clients do not see it.
                    let error = outcome.as_ref().map_or_else(ToString::to_string, StoreResponse::error_text);
                    tracing::warn!(sender = "storage", method = %self.method, attempts, error, "request to a store failed");
                }
                return outcome;
            }
        }
    }

    /// Sends the request once. An error in the outer `Result` is final. After an error in the inner one, the request
    /// may be retried.
    async fn attempt(&self, server: &dyn Server, guard: &GuardRef) -> VfsResult<VfsResult<StoreResponse>> {
        let request = server.build_request(self).await;
        guard.check()?;
        let request = match request {
            Err(VfsError::Io(error)) => return Ok(Err(VfsError::StorageRefused(error.to_string()))),
            built => built?,
        };

        // Wait for a change even after a cut, or it might arrive after its session has cleaned up.
        let check = || if self.method.is_safe() { guard.check() } else { guard.check_lease() };
        match unless_stopped(check, server.http().send(request, self.max_response_bytes)).await {
            Err(stopped) if self.is_once => Err(unknown_outcome(stopped)),
            response => Ok(response?.map(StoreResponse::from)),
        }
    }

    /// Reads a byte range. Fails with [`CHANGED`] if the object is missing, is too short or has an ETag other than
    /// `tag`.
    pub async fn read(
        self,
        range: Range<u64>,
        tag: Option<&str>,
        server: &dyn Server,
        guard: &GuardRef,
    ) -> VfsResult<Bytes> {
        let length = (range.end - range.start) as usize;
        let response = self.reading(&range).send(server, guard).await?;
        let is_same = |response: &StoreResponse| {
            tag.is_none_or(|tag| tag.trim_matches('"') == response.header("etag").trim_matches('"'))
        };
        response
            .unless(&[404, 416])?
            .filter(is_same)
            .map(|response| response.body)
            .filter(|data| data.len() == length)
            .ok_or(CHANGED)
    }
}

/// Computes the checksum with which a store detects a damaged body.
pub async fn md5_of(body: Bytes) -> VfsResult<[u8; 16]> {
    let is_small = body.len() as u64 <= SMALL_UPLOAD_BYTES;
    let digest = move || Md5::digest(body).into();
    if is_small { Ok(digest()) } else { tokio::task::spawn_blocking(digest).await.map_err(unknown_outcome) }
}

pub async fn unless_stopped<T>(
    check: impl Fn() -> Result<(), Stopped>,
    work: impl Future<Output = T>,
) -> Result<T, Stopped> {
    let mut work = std::pin::pin!(work);
    loop {
        match tokio::time::timeout(Duration::from_millis(200), &mut work).await {
            Ok(done) => return Ok(done),
            Err(_) => check()?,
        }
    }
}

/// A store's response, with its body in memory.
pub struct StoreResponse {
    pub status: u16,
    /// The store's error code.
    pub code: String,
    pub headers: http::HeaderMap,
    pub body: Bytes,
}

impl From<Response<Bytes>> for StoreResponse {
    fn from(response: Response<Bytes>) -> Self {
        let (head, body) = response.into_parts();
        StoreResponse { status: head.status.as_u16(), code: String::new(), headers: head.headers, body }
    }
}

impl StoreResponse {
    fn error_text(&self) -> String {
        format!("the store answered {} {}", self.status, self.code).trim_end().to_owned()
    }

    pub fn ok(self) -> VfsResult<StoreResponse> {
        Err(match self.status {
            200..300 => return Ok(self),
            401 | 403 => VfsError::Denied,
            // A store that has dropped a multipart upload misses no file, and a client's retry can succeed.
            404 if self.code != "NoSuchUpload" => VfsError::NotFound,
            400 if self.code.is_empty() && String::from_utf8_lossy(&self.body).contains("HTTPS") => {
                VfsError::StorageRefused("this port speaks TLS: begin the endpoint with https://".into())
            }
            413 | 507 => VfsError::NoSpace,
            408 | 410 | 500 | 502.. => unknown_outcome(self.error_text()),
            _ => VfsError::StorageRefused(self.error_text()),
        })
    }

    /// Returns `None` if the status is one of `statuses`. Otherwise returns a 2xx response, or converts the status to
    /// an error.
    pub fn unless(self, statuses: &[u16]) -> VfsResult<Option<StoreResponse>> {
        if statuses.contains(&self.status) { Ok(None) } else { self.ok().map(Some) }
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| str::from_utf8(value.as_bytes()).ok()).unwrap_or_default()
    }

    /// Returns the ETag of a stored object. A 2xx without one is an error, because it may come from a proxy.
    pub fn confirmed_etag(self) -> VfsResult<String> {
        Some(self.ok()?.header("etag").to_owned()).filter(|tag| !tag.is_empty()).ok_or_else(unconfirmed)
    }

    pub fn size(&self) -> VfsResult<u64> {
        self.header("content-length").parse().map_err(|_| unknown_outcome("the store does not tell the file's size"))
    }

    /// Returns the size of an object whose first `limit` bytes were requested, if the body holds exactly those.
    pub fn whole_size(&self, limit: u64) -> Option<u64> {
        let (_, size) = self.header("content-range").rsplit_once('/')?;
        size.parse().ok().filter(|size| limit.min(*size) == self.body.len() as u64)
    }

    pub fn json<T: serde::de::DeserializeOwned>(&self) -> VfsResult<T> {
        serde_json::from_slice(&self.body).map_err(|_| unknown_outcome("the store's answer is not the expected JSON"))
    }
}

pub fn unconfirmed() -> VfsError {
    unknown_outcome("the store's answer does not confirm the change")
}

/// Parses a UTC timestamp from a listing. Returns the Unix epoch if it is malformed.
pub fn listed_time(text: &str) -> jiff::Timestamp {
    // Swift leaves out the zone.
    text.parse().or_else(|_| format!("{text}Z").parse()).unwrap_or_default()
}

/// Parses an HTTP date into seconds since 1970. Returns 0 if it is malformed.
pub fn header_time(text: &str) -> i64 {
    jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text).map_or(0, |time| time.as_second())
}
