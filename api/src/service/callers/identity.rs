//! Authenticates callers by token, API key, client certificate or admin password. Every call is checked against the
//! replicated state.

mod caller;
mod credentials;
mod password;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::ConnectInfo;
use flotilla_model::{AdminSpec, Name, State, Status, TokenKind};

pub use self::caller::Caller;
pub(crate) use self::caller::split_actor;
use self::caller::{local, of_admin};
use self::credentials::{allows_source, by_api_key, by_bearer, by_certificate, caller_of_token};
pub(super) use self::credentials::{by_sign_on, by_token};
use self::password::basic;
use crate::access::{self, Credential, Verb};
use crate::error::{ApiError, Code};
use crate::peer::{CertificateName, LocalUser};
use crate::service::request::request_context;
use crate::service::{DEADLINE, STATUS_BARRIER, Service};

/// How long a node keeps serving stale reads after losing its quorum. Such a node does not learn of revocations, so
/// this limits how long a revoked token can read records.
const MAX_STALE_AUTH_AGE: Duration = Duration::from_secs(60 * 60);

const PASSWORD_NEEDED: &str = "an admin's name and password are needed: Authorization: Basic";

/// The facts about a client that come from its connection: its address, TLS certificate name or Unix uid.
pub(crate) struct Origin {
    source: Option<SocketAddr>,
    certificate: Option<CertificateName>,
    local: Option<LocalUser>,
}

impl Origin {
    pub(crate) fn of(extensions: &http::Extensions) -> Origin {
        let source = extensions.get::<ConnectInfo<SocketAddr>>().map(|peer| peer.0);
        Origin { source, certificate: extensions.get().cloned(), local: extensions.get().copied() }
    }
}

/// The copy of the replicated state against which a caller's credential is checked. It may be stale if no quorum
/// responded.
struct AuthState {
    state: Arc<State>,
    /// Set if no quorum confirmed that `state` is up to date. Holds the operation that the caller requested, and the
    /// error of the failed read barrier.
    barrier_error: Option<(Verb, ApiError)>,
}

impl Service {
    /// Authenticates a request. It first waits for a read barrier, so that tokens just created or revoked through other
    /// nodes are known.
    ///
    /// If the barrier fails and the operation works without a quorum, it uses the local state.
    /// [`Service::recheck_caller`] then repeats the check before the response is sent.
    pub(crate) async fn identify(
        &self,
        headers: &http::HeaderMap,
        origin: &Origin,
        verb: Option<Verb>,
    ) -> Result<Caller, ApiError> {
        let source = origin.source;
        let credential = match (access::credential(headers), &origin.certificate) {
            (Some(credential), _) => credential,
            (None, _) if verb == Some(Verb::Login) => return Err(refused(PASSWORD_NEEDED)),
            (None, Some(name)) => {
                let auth = self.auth_state(verb).await?;
                return self.finish_authentication(&auth, by_certificate(&auth.state, &name.0, source));
            }
            (None, None) if origin.local.is_some() => {
                let auth = self.auth_state(verb).await?;
                let user = origin.local.map_or(0, |user| user.0);
                return Ok(Caller { without_quorum: auth.barrier_error.is_some(), ..local(user, self.cluster.node()) });
            }
            (None, None) => {
                let text = "a token is needed (Authorization: Bearer TOKEN), or a client certificate where the listener takes them";
                return Err(refused(text));
            }
        };
        match (credential, verb) {
            (Credential::Basic(pair), Some(Verb::Login)) => {
                let (name, password) = basic(pair)?;
                let caller = self.by_password(&name, password, source).await?;
                let code = headers.get(super::totp::CODE_HEADER).and_then(|code| code.to_str().ok());
                self.check_code(&caller, code.unwrap_or_default()).await.map(|()| caller)
            }
            (_, Some(Verb::Login)) => Err(refused(PASSWORD_NEEDED)),
            (Credential::Basic(_), _) => {
                Err(refused("only GET /api/v2/token accepts a password: use the token that it returns"))
            }
            (Credential::Bearer(token), verb) => {
                let auth = self.auth_state(verb).await?;
                let state = self.founded_state().await?;
                self.finish_authentication(
                    &auth,
                    by_bearer(&state, token, source).and_then(|it| self.check_api_key(it)),
                )
            }
            (Credential::ApiKey(text), verb) => {
                let auth = self.auth_state(verb).await?;
                self.finish_authentication(
                    &auth,
                    by_api_key(&auth.state, text, source).and_then(|it| self.check_api_key(it)),
                )
            }
        }
    }

    /// Checks the caller's access again before the response is sent, if the caller was authenticated without a quorum.
    /// This node may have caught up meanwhile, so the response could hold data from after the caller's access was
    /// revoked.
    pub(crate) fn recheck_caller(&self, caller: &Caller, verb: Verb) -> Result<(), ApiError> {
        let is_same = || self.reauthorize(caller, verb).is_ok_and(|now| now.role == caller.role);
        if !caller.without_quorum || is_same() {
            return Ok(());
        }
        Err(ApiError::new(Code::Unavailable, "the caller's permissions changed during the call: try again"))
    }

    /// Checks the caller's credential and permission again, against the current local state. Open streams use this to
    /// notice revocations. Returns the updated caller, whose role may have changed.
    pub(crate) fn reauthorize(&self, caller: &Caller, verb: Verb) -> Result<Caller, ApiError> {
        let state = self.local_state();
        let now = match (&caller.token, &caller.admin) {
            (Some(token), admin) => {
                let row = state.token_by_hash(&token.hash).filter(|row| row.name == token.name);
                let row = row.ok_or_else(|| refused("the token was revoked"))?;
                self.check_api_key(caller_of_token(&state, row, admin.as_ref(), caller.source)?)?
            }
            (None, Some(name)) => {
                let admin = state.record::<AdminSpec>(name);
                let admin = admin.filter(|row| row.spec.status == Status::Enabled && allows_source(row, caller.source));
                of_admin(admin.ok_or_else(|| refused("the admin is gone"))?, None, caller.source)
            }
            (None, None) => caller.clone(),
        };
        now.authorize(verb)?;
        Ok(now)
    }

    fn check_api_key(&self, caller: Caller) -> Result<Caller, ApiError> {
        let has_key = caller.token.as_ref().is_some_and(|token| matches!(token.kind, TokenKind::ApiKey { .. }));
        match &caller.admin {
            Some(admin) if has_key && self.refuses_api_keys_of(admin) => {
                Err(refused(format!("admin {admin} does not allow API keys (filters.allow_api_key_auth)")))
            }
            _ => Ok(caller),
        }
    }

    /// With `admin.revoke_as_sftpgo`, even an admin's own API keys work only if that admin allows API keys.
    pub(super) fn refuses_api_keys_of(&self, admin: &Name) -> bool {
        let allows = || self.local_state().record::<AdminSpec>(admin).is_some_and(|row| row.spec.allow_api_key_auth);
        self.has_strict_api_keys && !allows()
    }

    /// Waits for a read barrier and returns the state to authenticate against.
    async fn auth_state(&self, verb: Option<Verb>) -> Result<AuthState, ApiError> {
        let barrier_error = match verb.filter(|verb| verb.works_without_quorum()) {
            Some(verb) => {
                let barrier = self.barrier(STATUS_BARRIER).await;
                barrier.err().map(|error| (verb, error))
            }
            None => {
                self.barrier(DEADLINE).await?;
                None
            }
        };
        Ok(AuthState { state: self.cluster.state(), barrier_error })
    }

    /// Waits until this node's copy of the replicated state holds a token or a secret, and returns that state.
    ///
    /// A request can arrive while the state is still empty. The first node may not yet have proposed the records that
    /// `flotilla init` prepared, and a joining node may not yet have applied any Raft log entry.
    async fn founded_state(&self) -> Result<Arc<State>, ApiError> {
        let mut applied = self.cluster.applied();
        let founded = async {
            loop {
                let state = self.cluster.state();
                if state.tokens().next().is_some() || state.secrets().next().is_some() {
                    return Some(state);
                }
                applied.changed().await.ok()?;
            }
        };
        let state = tokio::time::timeout(request_context::cap_timeout(DEADLINE), founded).await.ok().flatten();
        state.ok_or_else(|| {
            ApiError::new(Code::Unavailable, "the cluster is being set up, no token is known yet: try again")
        })
    }

    /// Returns whether this node has been without a quorum for too long to show records.
    pub(in crate::service) fn is_state_too_old(&self) -> bool {
        self.without_quorum_for().is_none_or(|since| since > MAX_STALE_AUTH_AGE)
    }

    /// Applies the rules for a node without a quorum to the authentication result `found`. With a quorum, returns
    /// `found` unchanged.
    ///
    /// - A rejected caller gets a retryable error, because this node may not know the credential yet.
    /// - Requests to read records are refused once the quorum has been missing for [`MAX_STALE_AUTH_AGE`].
    fn finish_authentication(&self, auth: &AuthState, found: Result<Caller, ApiError>) -> Result<Caller, ApiError> {
        let Some((verb, why)) = &auth.barrier_error else { return found };
        if verb.reads_records() && self.is_state_too_old() {
            let text =
                format!("{why}; this node's state is too old to authorize reading records: use its local socket");
            return Err(ApiError { message: text, ..why.clone() });
        }
        let admitted = found.and_then(|caller| caller.authorize(*verb).map(|()| caller));
        let admitted = admitted.map(|caller| Caller { without_quorum: true, ..caller });
        admitted.map_err(|refusal| {
            tracing::debug!(%refusal, %why, "a caller cannot be judged without a quorum");
            let text = format!("{why}; this node does not know the caller and may lag: ask another one, or try again");
            ApiError { message: text, ..why.clone() }
        })
    }
}

fn refused(text: impl Into<String>) -> ApiError {
    ApiError::new(Code::Unauthenticated, text)
}
