//! Finds out which user asks. Every request shows its own credential: a cookie, a bearer token or a password.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_auth::Secret;
use flotilla_html::{CSRF, Fields};
use flotilla_model::{PortalRight, Setup, WallTime};
use flotilla_net::penalties::Offence;
use flotilla_session::login::filters::check_portal_right;
use flotilla_session::login::portal::{Holder, PasswordLogin, PortalRefusal, TicketKind, digest_of};
use http::StatusCode;

use crate::call::Call;
use crate::failure::{Failure, Outcome};
use crate::sessions::{Key, Turn};

const HASH_WAIT: Duration = Duration::from_secs(10);

impl Call {
    /// Converts a refusal, and counts a wrong password against the client's address.
    pub fn refused(&self, refusal: PortalRefusal) -> Failure {
        let is_guess = matches!(refusal, PortalRefusal::Wrong { is_guess: true });
        self.peer.penalise(is_guess.then_some(Offence::AuthFailed), &self.portal.shutdown.drain);
        refusal.into()
    }

    fn credential(&self, scheme: &str) -> Option<&str> {
        let (given, rest) = self.header("authorization").split_once(' ')?;
        given.eq_ignore_ascii_case(scheme).then(|| rest.trim())
    }

    /// Returns the name and password of Basic authentication. No browser is asked for those, and another site must not
    /// make one guess.
    pub fn basic(&self) -> Outcome<Option<PasswordLogin>> {
        let Some(encoded) = self.credential("Basic") else { return Ok(None) };
        if !self.header("sec-fetch-site").is_empty() {
            return Err(Failure::forbidden("a browser must use the login page"));
        }
        let unreadable = || Failure::invalid("the Basic credential is not NAME:PASSWORD in base64");
        let both = Secret::new(STANDARD.decode(encoded).map_err(|_| unreadable())?);
        let mut parts = both.expose().splitn(2, |byte| *byte == b':');
        let (name, password) = parts.next().zip(parts.next()).ok_or_else(unreadable)?;
        let username = String::from_utf8_lossy(name).into_owned();
        Ok(Some(PasswordLogin { username, password: Secret::new(password), code: None }))
    }

    /// Logs a user in, and returns the ticket's token with its expiry.
    pub async fn log_in(&self, given: PasswordLogin, kind: TicketKind) -> Outcome<(String, WallTime)> {
        let issued = self.core().issue_ticket(&self.connection, given, kind, self.portal.config.login_time).await;
        issued.inspect(|_| self.client.note_login()).map_err(|why| self.refused(why))
    }

    async fn holder_of(&self, token: &str) -> Outcome<Holder> {
        if token.is_empty() {
            return Err(Failure::new(StatusCode::UNAUTHORIZED, "a login is needed"));
        }
        Ok(self.core().check_ticket(&self.connection, token).await.inspect(|_| self.client.note_login())?)
    }

    pub fn bearer_token(&self) -> Outcome<&str> {
        let missing = || Failure::new(StatusCode::UNAUTHORIZED, "this needs a bearer token from /api/v2/user/token");
        self.credential("Bearer").ok_or_else(missing)
    }

    pub async fn bearer(&self) -> Outcome<Holder> {
        self.holder_of(self.bearer_token()?).await
    }

    /// Returns the holder of a token for its logout, which must work while the user's directory is down.
    pub async fn leaving(&self, token: &str) -> Outcome<Holder> {
        Ok(self.core().find_ticket(token).await.inspect(|_| self.client.note_login())?)
    }

    /// Returns the user whom the browser's cookie names. The caller must change nothing for it.
    pub async fn visitor(&self) -> Outcome<Holder> {
        self.holder_of(self.cookies.token()).await
    }

    /// Like [`Self::visitor`], also for a user who must first finish its setup.
    pub async fn visitor_in_setup(&self) -> Outcome<(Holder, Option<Arc<Setup>>)> {
        let found = self.core().check_setup_ticket(&self.connection, self.cookies.token()).await?;
        self.client.note_login();
        Ok(found)
    }

    /// Returns the browser's user with the form that it has posted.
    pub async fn visitors_form(&self) -> Outcome<(Holder, Fields)> {
        let form = self.form().await?;
        let holder = self.visitor().await;

        let has_ended = match &holder {
            Ok(_) => !self.cookies.matches_form(&form),
            Err(failure) => failure.status == StatusCode::UNAUTHORIZED,
        };
        if has_ended && self.cookies.has_signed_on() {
            self.form_of_ended_login.get_or_init(|| form.clone());
        }

        let holder = holder?;
        self.check_csrf(form.get(CSRF)).map(|()| (holder, form))
    }

    pub fn check_csrf(&self, token: &str) -> Outcome<()> {
        self.check_origin()?;
        let is_own = self.cookies.matches_form(&Fields::from_iter([(CSRF, token)]));
        is_own.then_some(()).ok_or_else(|| Failure::forbidden("that page was from another login: load it again"))
    }

    /// Enters the session of whichever credential the request has.
    pub async fn enter(&self) -> Outcome<Arc<Turn>> {
        if let Some(given) = self.basic()? {
            let key = Key::Socket(digest_of(self.header("authorization").as_bytes()), self.connection.remote());
            let open =
                async { self.core().open_by_password(&self.connection, given).await.map_err(|why| self.refused(why)) };
            return self
                .portal
                .sessions
                .enter(key, &self.client.closed, open)
                .await
                .inspect(|turn| self.client.join(turn));
        }
        if self.credential("Bearer").is_some() {
            return self.enter_as(&self.bearer().await?).await;
        }
        let holder = self.visitor().await?;
        if !self.head.method.is_safe() {
            self.check_csrf(self.header("flotilla-csrf"))?;
        }
        self.enter_as(&holder).await
    }

    pub async fn enter_as(&self, holder: &Holder) -> Outcome<Arc<Turn>> {
        let key = Key::Ticket(holder.ticket.digest, self.connection.remote().ip());
        let open = async { Ok(self.core().open_by_ticket(&self.connection, holder).await?) };
        self.portal.sessions.enter(key, &self.portal.shutdown.drain, open).await.inspect(|turn| self.client.join(turn))
    }

    /// Hashes a password that a user has chosen.
    pub async fn hash(&self, password: &str) -> Outcome<String> {
        let busy = || Failure::new(StatusCode::SERVICE_UNAVAILABLE, "the server is busy: try again");
        let permit = tokio::time::timeout(HASH_WAIT, Arc::clone(&self.portal.hashing).acquire_owned()).await;
        let (_permit, password) = (permit.map_err(|_| busy())?, Secret::new(password));
        let hashed = tokio::task::spawn_blocking(move || flotilla_auth::hash_password(password.expose())).await;
        hashed.map_err(|_| busy())?.map_err(Failure::invalid)
    }
}

pub(crate) fn require_right(holder: &Holder, right: PortalRight) -> Outcome<()> {
    check_portal_right(&holder.user, right).map_err(Failure::forbidden)
}

/// Returns a one-time code as people type it, or `None` for an empty field.
pub(crate) fn code(text: &str) -> Option<Secret> {
    Some(text.replace(char::is_whitespace, "")).filter(|code| !code.is_empty()).map(Secret::new)
}
