//! Logs browsers in and out, and authenticates their requests by the login token in a cookie.
//!
//! Without a quorum, no token can enter the log. A correct password then gives a read-only login in this node's memory.

use std::net::SocketAddr;
use std::time::Duration;

use flotilla_auth::name;
use flotilla_model::{AdminSpec, TokenKind};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use super::identity::by_token;
use super::local_logins::LocalLogin;
use super::tokens::new_secret;
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::requests;
use crate::service::records::record_input::AdminInput;
use crate::service::request::checks::PasswordKind;
use crate::service::request::request_context;
use crate::service::{Caller, DEADLINE, STATUS_BARRIER, Service};

const LOCAL_LOGIN_LIFETIME: Duration = Duration::from_secs(15 * 60);
/// The maximum number of logins in memory. A further one ends the oldest.
const MAX_LOCAL_LOGINS: usize = 256;
/// How long a page may wait for other nodes without a quorum, counted from the start of the request.
const PAGE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A request from a browser.
pub struct BrowserRequest<'a> {
    pub token: &'a str,
    pub source: Option<SocketAddr>,
    /// The path with the query.
    pub target: &'a str,
    /// The encoded form of a request that may change something. Such a request needs a quorum.
    pub form: Option<String>,
}

impl Service {
    /// Authenticates a browser's request and runs its handler.
    ///
    /// A request without a form waits for one read barrier. All its reads then use the local state, even if that
    /// barrier failed.
    pub async fn serve_browser<F: Future>(
        &self,
        BrowserRequest { token, source, target, form }: BrowserRequest<'_>,
        handler: impl FnOnce(Caller) -> F,
    ) -> Result<F::Output, ApiError> {
        if token.is_empty() {
            return Err(login_ended());
        }
        let served = async {
            let has_quorum = match form {
                Some(_) => self.barrier(DEADLINE).await.map(|()| true)?,
                None => self.barrier_for_page().await,
            };
            let caller = self.browser_caller(token, source, has_quorum)?;
            requests::record_caller(&caller.name);
            let output = handler(caller.clone()).await;
            // The node may have caught up meanwhile, so the page could hold data from after a revocation.
            if !has_quorum && !self.browser_caller(token, source, false)?.covers(&caller) {
                return Err(login_ended());
            }
            Ok(output)
        };
        request_context::serve(&[target.as_bytes(), form.as_deref().unwrap_or_default().as_bytes()], None, served).await
    }

    /// Waits for a page's only read barrier, and returns whether a quorum answered.
    async fn barrier_for_page(&self) -> bool {
        let deadline = Instant::now() + PAGE_TIMEOUT;
        let has_quorum = self.barrier(STATUS_BARRIER).await.is_ok();
        request_context::skip_barriers((!has_quorum).then_some(deadline));
        has_quorum
    }

    fn browser_caller(&self, token: &str, source: Option<SocketAddr>, has_quorum: bool) -> Result<Caller, ApiError> {
        let is_login = |caller: &Caller| caller.token.iter().any(|row| matches!(row.kind, TokenKind::Login { .. }));
        let replicated = by_token(&self.local_state(), token, source).ok().filter(is_login);
        if has_quorum {
            self.local_logins.0.lock().clear();
            return replicated.ok_or_else(login_ended);
        }
        let mut caller = replicated.or_else(|| self.local_caller(token, source)).ok_or_else(login_ended)?;
        caller.without_quorum = true;
        Ok(if self.is_state_too_old() { caller.limited_to(Verb::GetStatus) } else { caller })
    }

    fn local_caller(&self, token: &str, source: Option<SocketAddr>) -> Option<Caller> {
        let (hash, applied_index) = (hash(token), self.applied_index());
        let mut logins = self.local_logins.0.lock();
        logins.retain(|login| login.until > Instant::now() && login.applied_index == applied_index);
        let mut caller = logins.iter().find(|login| login.hash == hash)?.caller.clone();
        caller.source = source;
        self.reauthorize(&caller, Verb::Inspect).ok()
    }

    /// Exchanges an admin's password for the token of a cookie.
    pub async fn log_in_browser(
        &self,
        name: &str,
        password: &str,
        code: &str,
        source: Option<SocketAddr>,
        lifetime: Duration,
    ) -> Result<String, ApiError> {
        let token = new_secret();
        match self.by_password(name, password.to_owned(), source).await {
            Err(error) if error.code == Code::Unavailable => {
                let applied_index = self.applied_index();
                let caller = self.check_password(name, password.to_owned(), source, true).await?;
                if self.has_totp(&caller) {
                    return Err(ApiError::new(Code::Unavailable, "a login with a one-time code needs a quorum"));
                }
                let until = Instant::now() + LOCAL_LOGIN_LIFETIME;
                requests::record_caller(&caller.name);
                let ip = source.map(|source| source.ip().to_canonical().to_string()).unwrap_or_default();
                tracing::info!(
                    sender = "login_admin",
                    username = %name,
                    ip,
                    "read-only login without a quorum"
                );
                let mut logins = self.local_logins.0.lock();
                logins.push_front(LocalLogin { hash: hash(&token), caller, until, applied_index });
                logins.truncate(MAX_LOCAL_LOGINS);
            }
            caller => {
                let caller = caller?;
                self.check_code(&caller, code).await?;
                requests::record_caller(&caller.name);
                self.log_in_for(&caller, None, &hash(&token), lifetime, None).await?;
            }
        }
        Ok(token)
    }

    /// Ends a browser's login on all nodes. A login that has already ended is no error.
    pub async fn log_out_browser(&self, token: &str, source: Option<SocketAddr>) -> Result<(), ApiError> {
        if self.local_caller(token, source).is_some() {
            self.local_logins.0.lock().retain(|login| login.hash != hash(token));
            return Ok(());
        }
        let state = self.state(false).await?;
        if state.token_by_hash(&hash(token)).is_none_or(|row| row.expires_at <= crate::clock::wall_ms()) {
            return Ok(());
        }
        match self.log_out(&by_token(&state, token, source)?, None).await {
            Err(error) if error.code != Code::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns whether this node knows any admin.
    pub fn has_admins(&self) -> bool {
        self.local_state().records_after::<AdminSpec>(None).next().is_some()
    }

    /// Creates an admin with full access, in the name of an admin token. It does nothing if there is an admin already,
    /// so a repeated request is harmless.
    pub async fn create_first_admin(
        &self,
        token: &str,
        source: Option<SocketAddr>,
        name: &str,
        password: &str,
    ) -> Result<(), ApiError> {
        let state = self.state(false).await?;
        let caller = by_token(&state, token, source);
        let caller = caller.map_err(|error| ApiError { field: Some("token".to_owned()), ..error })?;
        if self.has_admins() {
            return Ok(());
        }
        let name = name::record_name(name).map_err(|error| ApiError::field("username", error.reason))?;
        if password.is_empty() {
            return Err(ApiError::field("password", "an admin needs a password"));
        }
        let (password, permissions) = (Some(password.to_owned()), vec!["*".to_owned()]);
        let input = AdminInput { password, password_kind: PasswordKind::Clear, permissions, ..AdminInput::default() };
        match self.create_record(&caller, None, name, self.admin_spec(input).await?).await {
            Err(error) if error.code != Code::AlreadyExists => Err(error),
            _ => Ok(()),
        }
    }
}

pub(super) fn hash(token: &str) -> [u8; 32] {
    Sha256::digest(token).into()
}

fn login_ended() -> ApiError {
    ApiError::new(Code::Unauthenticated, "you are not logged in")
}
