//! Keeps other sites from using a browser's login, and from running their code in a page.

use axum::response::Response;
use http::{HeaderMap, HeaderValue, header};

const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'; \
    require-trusted-types-for 'script'; trusted-types parts";

/// Returns whether a browser's request came from a page at `host`. `SameSite` is not enough, because it ignores the
/// port.
pub fn is_same_origin(headers: &HeaderMap, host: &str) -> bool {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match header("sec-fetch-site") {
        "" => header("origin").split_once("://").is_some_and(|(_, origin)| origin == host),
        site => site == "same-origin",
    }
}

/// Adds those of the usual protections that the response has not set itself.
pub fn with_security_headers(mut response: Response) -> Response {
    for (name, value) in [
        (header::CACHE_CONTROL, "no-store"),
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        // With `no-referrer`, forms would send `Origin: null`.
        (header::REFERRER_POLICY, "same-origin"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}
