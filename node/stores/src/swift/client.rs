//! Authenticates with Swift, and renews the token when it expires.

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::{VfsError, VfsResult};
use http::{Method, Request};
use percent_encoding::percent_decode_str;
use tokio::sync::Mutex;

use super::keystone::{self, Pass};
use super::settings::SwiftSettings;
use crate::call::{Answer, Call, Server};
use crate::http::{Http, base_url};

/// A client for one Swift account.
pub struct Swift {
    pub(super) settings: SwiftSettings,
    password: String,
    http: Http,
    /// The cached token. The lock is held during a login, so that only one runs at a time.
    pass: Mutex<Option<Pass>>,
}

fn refused(why: impl ToString) -> VfsError {
    VfsError::StorageRefused(format!("no login at Swift: {}", why.to_string()))
}

impl Swift {
    pub fn new(mut settings: SwiftSettings, password: &str, http: Http) -> Result<Self, String> {
        settings.auth_url = base_url("auth_url", &settings.auth_url)?;
        if !(1..=3).contains(&settings.auth_version) {
            return Err("auth_version: give 1, 2 or 3".into());
        }
        Ok(Swift { settings, password: password.to_owned(), http, pass: Mutex::default() })
    }

    /// Logs in and returns the account's URL and the canonical username. Returns `None` if the credentials are wrong.
    pub async fn identify(&self) -> VfsResult<Option<(String, String)>> {
        Ok(self.pass().await?.map(|pass| (pass.url, pass.username)))
    }

    async fn pass(&self) -> VfsResult<Option<Pass>> {
        let mut pass = self.pass.lock().await;
        if pass.is_none() {
            *pass = self.log_in().await?;
        }
        Ok(pass.clone())
    }

    async fn log_in(&self) -> VfsResult<Option<Pass>> {
        let SwiftSettings { auth_url, auth_version, username, .. } = &self.settings;
        let call = match auth_version {
            1 => Call::new(Method::GET, "").header("x-auth-user", username).header("x-auth-key", &self.password),
            _ => keystone::request(&self.settings, &self.password),
        };
        let Some(request) = call.at(auth_url).ok().filter(|_| !self.password.is_empty()) else { return Ok(None) };
        let answer = Answer::from(self.http.send(request, 1 << 20).await.map_err(refused)?);
        let Some(answer) = answer.unless(&[400, 401, 403]).map_err(refused)? else { return Ok(None) };
        let pass = match (auth_version, ["x-storage-url", "x-auth-token"].map(|name| answer.header(name).to_owned())) {
            (1, [url, token]) => {
                Pass { url, token, username: percent_decode_str(username.trim()).decode_utf8_lossy().into() }
            }
            _ => keystone::pass(&self.settings, &answer)
                .ok_or_else(|| refused("the catalog has nothing of this region, service_type and endpoint_type"))?,
        };
        Ok(Some(Pass {
            url: base_url("", &pass.url).map_err(|_| refused("the service names no storage URL"))?,
            ..pass
        }))
    }
}

#[async_trait]
impl Server for Swift {
    fn http(&self) -> &Http {
        &self.http
    }

    async fn address(&self, call: &Call) -> VfsResult<Request<Bytes>> {
        let pass = self.pass().await?.ok_or_else(|| refused("the username or the password is wrong"))?;
        let mut request = call.at(&pass.url)?;
        request.headers_mut().insert("x-auth-token", pass.token.parse().map_err(refused)?);
        Ok(request)
    }

    async fn review(&self, _method: &Method, answer: &mut Answer) -> VfsResult<bool> {
        if answer.status == 401 {
            self.pass.lock().await.take();
        }
        Ok(answer.status == 401)
    }
}
