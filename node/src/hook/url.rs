//! Calls a URL as the hook. The request is a JSON POST, signed if a secret is configured.

use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, anyhow, bail};
use aws_lc_rs::hmac;
use base64::prelude::{BASE64_STANDARD, Engine};
use flotilla_auth::secret_file;
use flotilla_stores::Http;
use flotilla_vfs::VfsError;
use http::{HeaderMap, HeaderName, HeaderValue, Request, StatusCode, Uri, header};
use percent_encoding::percent_decode_str;

use super::{DeliveryFailure, HookPayload};
use crate::config::ActionsSection;

/// The longest pause that a `Retry-After` header can ask for. The pause holds up all of the node's calls to that URL.
const MAX_ASKED_PAUSE: Duration = Duration::from_hours(1);

pub struct Endpoint {
    url: Uri,
    http: Http,
    key: Option<hmac::Key>,
    headers: HeaderMap,
}

impl std::fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Endpoint").finish_non_exhaustive()
    }
}

impl Endpoint {
    pub fn new(url: Uri, section: &ActionsSection) -> Result<Self> {
        let http = Http::for_hook(section.ca_file.as_deref(), section.use_proxy).map_err(anyhow::Error::msg);
        let http = http.context("actions.hook needs CA certificates")?;
        let secret =
            section.secret_file.as_deref().map(|file| secret_file::read("actions.secret_file", file)).transpose()?;
        let key = secret.map(|secret| hmac::Key::new(hmac::HMAC_SHA256, secret.trim().as_bytes()));
        Ok(Endpoint {
            headers: headers(&url, "actions.headers_file", section.headers_file.as_deref())?,
            url,
            http,
            key,
        })
    }

    /// Posts `facts` as JSON to the hook's URL. Ignores the response body and does not follow redirects.
    pub(super) async fn post(&self, facts: &HookPayload) -> Result<()> {
        let (body, mut request) =
            (facts.json(), Request::post(&self.url).header(header::CONTENT_TYPE, "application/json"));
        request.headers_mut().into_iter().for_each(|all| all.extend(self.headers.clone()));
        // After an error on a reused connection, it would be unknown whether the hook has acted.
        request = request.header(header::CONNECTION, "close");
        if let Some(key) = &self.key {
            request = request
                .header("flotilla-signature", format!("sha256={}", hex::encode(hmac::sign(key, body.as_bytes()))));
        }

        let answer = self.http.head_of(request.body(body.into())?).await;
        let answer = answer.map_err(|error| described(&error).context(DeliveryFailure { pause: None }))?;
        let status = answer.status();
        if status.is_success() {
            return Ok(());
        }

        if status.is_server_error() || matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS) {
            return Err(anyhow!(status).context(DeliveryFailure { pause: asked_pause(answer.headers()) }));
        }
        bail!("the hook answered {status}")
    }
}

/// Returns the pause that `Retry-After` asks for, in seconds or until a date (RFC 9110, section 10.2.3).
fn asked_pause(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    let pause = match text.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => {
            let until = u64::try_from(flotilla_auth::utc::parse_http_date(text)?).ok()?;
            Duration::from_secs(until).checked_sub(SystemTime::UNIX_EPOCH.elapsed().ok()?)?
        }
    };
    Some(pause.min(MAX_ASKED_PAUSE))
}

/// Words an error of the HTTP client for a server that is no store.
pub fn described(error: &VfsError) -> anyhow::Error {
    let text = if let VfsError::StorageRefused(why) = error { why.clone() } else { error.to_string() };
    anyhow!(
        text.replace("the store", "the server")
            .replace("endpoint", "URL")
            .replace("; S3 may need force_path_style", "")
    )
}

/// Builds the hook's HTTP headers: Basic authorization from any credentials in `url`, plus the headers listed in
/// `file`. Errors never quote a header value, which may be secret.
pub fn headers(url: &Uri, key: &str, file: Option<&Path>) -> Result<HeaderMap> {
    let mut all = HeaderMap::new();
    if let Some((login, _)) = url.authority().and_then(|authority| authority.as_str().rsplit_once('@')) {
        let login = Vec::from_iter(percent_decode_str(login).chain((!login.contains(':')).then_some(b':')));
        all.insert(header::AUTHORIZATION, format!("Basic {}", BASE64_STANDARD.encode(login)).parse()?);
    }
    let Some(text) = file.map(|file| secret_file::read(key, file)).transpose()? else {
        return Ok(all);
    };
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let pair =
            line.split_once(':').and_then(|(name, value)| name.trim().parse().ok().zip(value.trim().parse().ok()));
        let (name, value): (HeaderName, HeaderValue) =
            pair.with_context(|| format!("{key}: line {number} is not `Name: value`"))?;
        all.insert(name, value);
    }
    Ok(all)
}
