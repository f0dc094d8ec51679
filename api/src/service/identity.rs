//! Authenticates callers by token, API key, client certificate or admin password. Every call is checked against the
//! replicated state.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::ConnectInfo;
use base64::Engine;
use flotilla_auth::{Cidr, Secret, Verdict, name};
use flotilla_model::command::PasswordOwner;
use flotilla_model::{
    Admin, AdminSpec, Command, CommandId, LogIndex, Name, NodeId, Session, State, Status, Token, TokenKind, User,
};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use super::{DEADLINE, STATUS_BARRIER, Service, request_context, wall_ms};
use crate::access::{self, Credential, Verb};
use crate::error::{ApiError, Code};
use crate::peer::{CertificateName, LocalUser};

/// How long a node keeps serving stale reads after losing its quorum. Such a node does not learn of revocations, so
/// this limits how long a revoked token can read records.
const MAX_STALE_AUTH_AGE: Duration = Duration::from_secs(60 * 60);

/// The number of characters that are logged of an invalid admin name.
const MAX_LOGGED_NAME: usize = 300;
const PASSWORD_NEEDED: &str = "an admin's name and password are needed: Authorization: Basic";

/// An authenticated caller.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The caller's name in the event history, such as `admin NAME` or `admin token NAME`.
    pub name: String,
    permissions: Vec<String>,
    /// Restricts the caller to the users of this role.
    pub(crate) role: Option<Name>,
    /// The admin whose permissions apply, or `None` if the caller does not act for one.
    pub(crate) admin: Option<Name>,
    /// The token or API key that authenticated the caller, if any.
    pub(crate) token: Option<Arc<Token>>,
    /// For a password login, the revision of the admin record that the password was checked against.
    pub(crate) verified: Option<LogIndex>,
    pub(crate) source: Option<SocketAddr>,
    /// Whether the request writes many records at once, as loading a dump does.
    pub(crate) in_bulk: bool,
    /// Whether the caller was authenticated against the local state, because no quorum responded.
    pub(crate) without_quorum: bool,
}

impl Caller {
    /// Checks that the caller is authorized for `verb`.
    pub fn authorize(&self, verb: Verb) -> Result<(), ApiError> {
        let Some(permission) = verb.permission() else { return Ok(()) };
        if verb.concerns_all_users() && self.role.is_some() {
            let text = format!("{} has a role, and this concerns the users of all roles", self.name);
            return Err(ApiError::new(Code::Forbidden, text));
        }
        if self.permissions.iter().any(|held| held == "*" || held == permission) {
            return Ok(());
        }
        Err(ApiError::new(Code::Forbidden, format!("{} lacks the permission {permission}", self.name)))
    }

    /// Returns whether a quorum confirmed the state that the caller was authenticated against.
    pub fn has_quorum(&self) -> bool {
        !self.without_quorum
    }

    pub fn admin(&self) -> Option<&Name> {
        self.admin.as_ref()
    }

    pub fn role(&self) -> Option<&Name> {
        self.role.as_ref()
    }

    pub fn token_name(&self) -> Option<&str> {
        self.token.as_ref().map(|token| token.name.as_str())
    }

    pub fn permissions(&self) -> &[String] {
        &self.permissions
    }

    /// Removes all permissions except the one for `verb`.
    pub(super) fn limited_to(self, verb: Verb) -> Caller {
        let permission = verb.permission().filter(|_| self.authorize(verb).is_ok());
        Caller { permissions: Vec::from_iter(permission.map(str::to_owned)), ..self }
    }

    /// Returns whether this caller may do all that `other` may.
    pub(super) fn covers(&self, other: &Caller) -> bool {
        let holds = |needed: &String| self.permissions.iter().any(|held| held == "*" || held == needed);
        self.role == other.role && other.permissions.iter().all(holds)
    }

    /// Returns whether the user is visible to the caller.
    pub fn sees(&self, user: &User) -> bool {
        self.role.is_none() || self.role == user.role
    }

    pub(crate) fn sees_session(&self, state: &State, session: &Session) -> bool {
        self.role.is_none() || state.user(&session.username).is_some_and(|user| self.sees(user))
    }

    /// Marks the caller as writing many records under a single request id, as loading a dump does.
    pub(crate) fn in_bulk(self) -> Caller {
        Caller { in_bulk: true, ..self }
    }

    /// Returns the caller under which a directory's answers enter the history.
    pub(crate) fn of_directory(name: &str) -> Caller {
        Caller { name: format!("directory {name}"), permissions: Vec::new(), in_bulk: true, ..local(0, NodeId(0)) }
    }

    /// Formats the caller's name and address as they appear in the cluster's event history.
    pub(crate) fn actor(&self) -> String {
        match self.source {
            Some(source) => format!("{} from {source}", self.name),
            None => self.name.clone(),
        }
    }
}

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

/// Splits the output of [`Caller::actor`] into name and address. Only remote callers have an address.
pub(crate) fn split_actor(actor: &str) -> (&str, &str) {
    match actor.rsplit_once(" from ") {
        Some((who, source)) if source.parse::<SocketAddr>().is_ok() => (who, source),
        _ => (actor, ""),
    }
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
                self.finish_authentication(&auth, by_token(&state, token, source))
            }
            (Credential::ApiKey(text), verb) => {
                let auth = self.auth_state(verb).await?;
                self.finish_authentication(&auth, by_api_key(&auth.state, text, source))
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
                caller_of_token(&state, row, admin.as_ref(), caller.source)?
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

    /// Authenticates an admin by password. An unknown name takes as long as a wrong password, so timing does not reveal
    /// names. Failures are throttled by client address and by name. A login also needs [`Service::check_code`].
    pub(super) async fn by_password(
        &self,
        name: &str,
        password: String,
        source: Option<SocketAddr>,
    ) -> Result<Caller, ApiError> {
        self.check_password(name, password, source, false).await
    }

    /// Does the work of [`Service::by_password`]. If `stale` is set, it uses the local state and needs no quorum.
    pub(super) async fn check_password(
        &self,
        name: &str,
        password: String,
        source: Option<SocketAddr>,
        stale: bool,
    ) -> Result<Caller, ApiError> {
        // Normalize the name, so that all its Unicode forms share one failure count.
        let name = name::record_name(name).map_or_else(|_| name.chars().take(MAX_LOGGED_NAME).collect(), String::from);
        let ip = source.map(|source| source.ip());
        let attempt = self.throttle.admit(ip, &name).map_err(|wait| {
            // At most a minute.
            let retry_after_s = wait.as_millis().div_ceil(1_000).max(1) as u16;
            let text = format!("too many failed logins: try again in {retry_after_s} s");
            ApiError { retry_after_s, ..ApiError::new(Code::TooMany, text) }
        })?;
        let state = self.state(stale).await?;
        // From here on the attempt counts, even if the client disconnects.
        attempt.counts();
        let found = name::record_name(&name).ok().and_then(|name| state.record::<AdminSpec>(&name).cloned());
        let admin = found.filter(|row| row.spec.status == Status::Enabled && allows_source(row, source));
        match (self.verify(&state, &name, admin.as_deref(), &Secret::from(password)).await, &admin) {
            (Verdict::Right, Some(row)) => {
                self.throttle.succeeded(ip, &name);
                let caller = of_admin(row, None, source);
                Ok(Caller { verified: Some(row.revision), ..caller })
            }
            (Verdict::Busy, _) => {
                self.throttle.forgive(ip, &name);
                Err(ApiError::new(Code::TooMany, "too many logins are being verified: try again"))
            }
            _ => {
                let ip = ip.map(|ip| ip.to_canonical().to_string()).unwrap_or_default();
                tracing::info!(sender = "login_admin", username = %name, ip, "login refused");
                Err(refused("unknown admin or wrong password"))
            }
        }
    }

    /// Verifies an admin's password. If it is correct and the stored hash has another server's format, rehashes it. If
    /// the new hash cannot be stored, the next login tries again.
    async fn verify(&self, state: &State, name: &str, admin: Option<&Admin>, password: &Secret) -> Verdict {
        let decoy = self.decoys.pick(state, name, state.hashes_of_admins());
        let Some((admin, stored)) = admin.and_then(|row| Some((row, row.spec.password_hash.as_deref()?))) else {
            return self.verifier.refuse(decoy.as_deref(), password).await;
        };
        let verdict = self.verifier.verify(name, admin.revision, stored, password).await;
        if verdict == Verdict::Right
            && let Some(upgrade) =
                self.verifier.upgrade(PasswordOwner::Admin(admin.name.clone()), stored, password).await
        {
            let _ = self
                .cluster
                .submit(CommandId::Unnumbered, "login", Command::UpgradePassword(upgrade), STATUS_BARRIER)
                .await;
        }
        verdict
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
    /// Returns whether this node has been without a quorum for too long to show records.
    pub(super) fn is_state_too_old(&self) -> bool {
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

/// Returns the identity of a client on the node's Unix socket. It has full access, because only root and the node's own
/// Unix user can connect, and they already control the node.
fn local(user: u32, node: NodeId) -> Caller {
    Caller {
        name: format!("uid {user} on node {node}"),
        permissions: vec!["*".to_owned()],
        role: None,
        admin: None,
        token: None,
        verified: None,
        source: None,
        in_bulk: false,
        without_quorum: false,
    }
}

fn refused(text: impl Into<String>) -> ApiError {
    ApiError::new(Code::Unauthenticated, text)
}

fn basic(pair: &str) -> Result<(String, String), ApiError> {
    let decoded = base64::engine::general_purpose::STANDARD.decode(pair).ok();
    let text = decoded.and_then(|bytes| String::from_utf8(bytes).ok());
    let pair = text.as_deref().and_then(|text| text.split_once(':'));
    let (name, password) = pair.ok_or_else(|| refused("Authorization: Basic: not the base64 of NAME:PASSWORD"))?;
    Ok((name.to_owned(), password.to_owned()))
}

/// Authenticates a client by the name in its verified TLS certificate. The client acts as the admin of that name or, if
/// there is none, as the token of that name. So deleting or restricting that admin or token also affects the
/// certificate.
fn by_certificate(state: &State, name: &str, source: Option<SocketAddr>) -> Result<Caller, ApiError> {
    let admin = name::record_name(name).ok().and_then(|name| state.record::<AdminSpec>(&name));
    if let Some(row) = admin.filter(|row| row.spec.status == Status::Enabled && allows_source(row, source)) {
        return Ok(of_admin(row, None, source));
    }
    let token = state.token(name).filter(|row| row.kind == TokenKind::Standing && admin.is_none());
    let nobody = || refused(format!("the client certificate names {name:?}, which is no active admin or token"));
    let caller = caller_of_token(state, token.ok_or_else(nobody)?, None, source)?;
    Ok(Caller { name: format!("admin certificate {name}"), ..caller })
}

pub(super) fn by_token(state: &State, text: &str, source: Option<SocketAddr>) -> Result<Caller, ApiError> {
    let hash: [u8; 32] = Sha256::digest(text.as_bytes()).into();
    let row = state.token_by_hash(&hash).ok_or_else(|| refused("unknown token"))?;
    caller_of_token(state, row, None, source)
}

/// Authenticates `ID.KEY`, or `ID.KEY.ADMIN` for a key that is not bound to an admin.
fn by_api_key(state: &State, text: &str, source: Option<SocketAddr>) -> Result<Caller, ApiError> {
    let mut parts = text.splitn(3, '.');
    let (id, key, admin) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default(), parts.next());
    let hash: [u8; 32] = Sha256::digest(key.as_bytes()).into();
    let row = name::record_name(id).ok().and_then(|id| state.api_key(&id).cloned());
    let row = row.filter(|row| bool::from(row.hash.ct_eq(&hash))).ok_or_else(|| refused("unknown API key"))?;
    let admin = admin.map(name::record_name).transpose().map_err(|_| refused("unknown API key"))?;
    caller_of_token(state, &row, admin.as_ref(), source)
}

/// Returns the caller that a stored token or API key authenticates. `named` is the admin that the client asks to act
/// as, from the `ADMIN` part of an API key `ID.KEY.ADMIN`.
fn caller_of_token(
    state: &State,
    row: &Arc<Token>,
    named: Option<&Name>,
    source: Option<SocketAddr>,
) -> Result<Caller, ApiError> {
    if row.expires_at != 0 && row.expires_at <= wall_ms() {
        return Err(refused(format!("token {} has expired", row.name)));
    }
    let admin = match &row.kind {
        TokenKind::Standing => {
            return Ok(Caller {
                name: format!("admin token {}", row.name),
                permissions: row.permissions.clone(),
                role: None,
                admin: None,
                token: Some(Arc::clone(row)),
                verified: None,
                source,
                in_bulk: false,
                without_quorum: false,
            });
        }
        TokenKind::Login { admin } => admin,
        TokenKind::ApiKey { admin: Some(admin), .. } if named.is_none_or(|named| named == admin) => admin,
        TokenKind::ApiKey { admin: Some(admin), .. } => {
            return Err(refused(format!("the API key acts for {admin} alone")));
        }
        TokenKind::ApiKey { admin: None, .. } => {
            named.ok_or_else(|| refused("the API key names no admin: send it as ID.KEY.ADMIN"))?
        }
    };
    let found = state.record::<AdminSpec>(admin).filter(|found| found.spec.status == Status::Enabled);
    let found = found.ok_or_else(|| refused(format!("admin {admin} does not exist or is disabled")))?;
    if matches!(row.kind, TokenKind::ApiKey { admin: None, .. }) && !found.spec.allow_api_key_auth {
        return Err(refused(format!("admin {admin} does not allow API keys (filters.allow_api_key_auth)")));
    }
    if !allows_source(found, source) {
        return Err(refused(format!("admin {admin} may not connect from this address (filters.allow_list)")));
    }
    Ok(of_admin(found, Some(Arc::clone(row)), source))
}

fn of_admin(admin: &Admin, token: Option<Arc<Token>>, source: Option<SocketAddr>) -> Caller {
    Caller {
        name: format!("admin {}", admin.name),
        permissions: admin.spec.permissions.clone(),
        role: admin.spec.role.clone(),
        admin: Some(admin.name.clone()),
        token,
        verified: None,
        source,
        in_bulk: false,
        without_quorum: false,
    }
}

fn allows_source(admin: &Admin, source: Option<SocketAddr>) -> bool {
    let within = |ip: IpAddr| {
        let contains = |network: &String| network.parse::<Cidr>().is_ok_and(|network| network.contains(ip));
        admin.spec.allow_list.iter().any(contains)
    };
    admin.spec.allow_list.is_empty() || source.is_some_and(|source| within(source.ip()))
}
