//! Authenticates with Swift, and renews the token when it expires.

use std::net::IpAddr;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::{VfsError, VfsResult};
use http::{Method, Request};
use percent_encoding::percent_decode_str;
use tokio::sync::{Mutex, OnceCell};

use super::keystone::{self, AuthToken};
use super::settings::SwiftSettings;
use crate::call::{Server, StoreRequest, StoreResponse, TRY_AGAIN};
use crate::http::{Http, base_url, unknown_outcome};

/// A client for one Swift account.
pub struct Swift {
    pub(super) settings: SwiftSettings,
    password: String,
    http: Http,
    /// The cached token. The lock is held during a login, so that only one runs at a time.
    auth_token: Mutex<Option<AuthToken>>,
    /// The name of the container for internal objects, if a root is the whole account.
    pub(super) internal_container: OnceCell<String>,
    /// Set once that container is known to belong to this account.
    pub(super) owns_internal_container: OnceCell<()>,
}

fn refused(why: impl ToString) -> VfsError {
    VfsError::StorageRefused(format!("no login at Swift: {}", why.to_string()))
}

fn unanswered(why: impl ToString) -> VfsError {
    unknown_outcome(format!("no login at Swift: {}", why.to_string()))
}

impl Swift {
    pub fn new(mut settings: SwiftSettings, password: &str, http: Http) -> Result<Self, String> {
        settings.auth_url = base_url("auth_url", &settings.auth_url)?;
        if !(1..=3).contains(&settings.auth_version) {
            return Err("auth_version: give 1, 2 or 3".into());
        }
        Ok(Swift {
            settings,
            password: password.to_owned(),
            http,
            auth_token: Mutex::default(),
            internal_container: OnceCell::new(),
            owns_internal_container: OnceCell::new(),
        })
    }

    /// Logs in. Returns `None` if the credentials are wrong.
    ///
    /// Only this login names the `client`, because later requests serve all sessions of the account.
    pub async fn identify(&self, client: IpAddr) -> VfsResult<Option<AuthToken>> {
        let mut auth_token = self.auth_token.lock().await;
        *auth_token = self.log_in(Some(client)).await?;
        Ok(auth_token.clone())
    }

    pub(super) async fn auth_token(&self) -> VfsResult<AuthToken> {
        let mut auth_token = self.auth_token.lock().await;
        if auth_token.is_none() {
            *auth_token = self.log_in(None).await?;
        }
        auth_token.clone().ok_or_else(|| refused("the username or the password is wrong"))
    }

    async fn log_in(&self, client: Option<IpAddr>) -> VfsResult<Option<AuthToken>> {
        let SwiftSettings { auth_url, auth_version, username, .. } = &self.settings;
        let mut call = match auth_version {
            1 => {
                StoreRequest::new(Method::GET, "").header("x-auth-user", username).header("x-auth-key", &self.password)
            }
            _ => keystone::request(&self.settings, &self.password),
        };
        if let Some(client) = client {
            call = call.header("x-forwarded-for", &client.to_canonical().to_string());
        }
        let Some(request) = call.at(auth_url).ok().filter(|_| !self.password.is_empty()) else { return Ok(None) };
        let response = StoreResponse::from(self.http.send(request, 1 << 20).await.map_err(unanswered)?);
        let Some(response) = response.unless(&[400, 401, 403]).map_err(unanswered)? else { return Ok(None) };
        let auth_token =
            match (auth_version, ["x-storage-url", "x-auth-token"].map(|name| response.header(name).to_owned())) {
                (1, [url, token]) => {
                    let username = percent_decode_str(username.trim()).decode_utf8_lossy().into_owned();
                    let tenant = username.split(':').next().unwrap_or_default().to_owned();
                    AuthToken { url, token, username, tenant }
                }
                _ => keystone::parse_token(&self.settings, &response)
                    .ok_or_else(|| refused("the catalog has nothing of this region, service_type and endpoint_type"))?,
            };
        Ok(Some(AuthToken {
            url: base_url("", &auth_token.url).map_err(|_| refused("the service names no storage URL"))?,
            ..auth_token
        }))
    }
}

#[async_trait]
impl Server for Swift {
    fn http(&self) -> &Http {
        &self.http
    }

    async fn build_request(&self, call: &StoreRequest) -> VfsResult<Request<Bytes>> {
        let auth_token = self.auth_token().await?;
        let mut request = call.at(&auth_token.url)?;
        request.headers_mut().insert("x-auth-token", auth_token.token.parse().map_err(refused)?);
        Ok(request)
    }

    async fn inspect_response(&self, _method: &Method, response: &mut StoreResponse) -> VfsResult<bool> {
        if response.status == 422 {
            response.status = TRY_AGAIN;
            response.code = "(the body does not match its checksum)".into();
        }
        if response.status == 401 {
            self.auth_token.lock().await.take();
        }
        Ok(response.status == 401)
    }
}
