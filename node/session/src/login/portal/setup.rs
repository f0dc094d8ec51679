//! Holds back a user who must change its password or set up codes, and lets it do that (protocol rule 24.11).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_auth::{Secret, Verdict};
use flotilla_model::command::{NewTotp, PortalStep};
use flotilla_model::{Setup, User};

use super::{Holder, PortalRefusal, unavailable};
use crate::connection::{Connection, Protocol};
use crate::core::Core;
use crate::login::Credential;
use crate::login::filters::setup_ruling;
use crate::login::verify::Login;
use crate::login_monitor::{RefusalCause, RefusalReason};
use crate::rules::wall_time;

impl Login<'_> {
    /// Refuses a right password that may only begin a setup. Returns whether the login may go without a code, because
    /// it sets up the first one.
    pub(in crate::login) fn check_setup(&self, user: &User) -> Result<bool, RefusalReason> {
        if !matches!(self.credential, Credential::Password(_)) {
            return Ok(false);
        }

        let state = self.core.state();
        let is_browser = self.connection.login.is_browser.load(Ordering::Relaxed);
        if is_browser && let Some(setup) = state.open_setup(&user.username, wall_time()) {
            return Ok(setup.needs_codes);
        }

        let is_portal = self.connection.protocol() == Protocol::Http;
        let Some(ruling) = setup_ruling(&state, user, is_portal) else { return Ok(false) };
        self.connection.login.has_right_password.store(true, Ordering::Relaxed);
        Err(RefusalCause::SetupNeeded.because(ruling.rule))
    }
}

impl Core {
    /// Returns the holder of a token with its open setup. It has none if the token is an ordinary login.
    pub async fn check_setup_ticket(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        token: &str,
    ) -> Result<(Holder, Option<Arc<Setup>>), PortalRefusal> {
        let holder = self.check_holder(connection, token).await?;
        let state = self.state();

        let username = &holder.user.username;
        let open = state.open_setup(username, wall_time()).cloned();
        if open.is_none() && state.setup(username).is_some() {
            return Err(PortalRefusal::Unknown);
        }
        Ok((holder, open))
    }

    /// Refuses a new password that is the present one.
    pub async fn check_password_differs(&self, user: &User, new: &Secret) -> Result<(), PortalRefusal> {
        let Some(stored) = &user.password_hash else { return Ok(()) };

        match self.verifier.verify(user.username.as_str(), user.credential_revision, stored, new).await {
            Verdict::Right => Err(PortalRefusal::Invalid("the new password must differ from the present one".into())),
            Verdict::Busy => Err(unavailable("too many logins at this moment, try again later")),
            _ => Ok(()),
        }
    }

    pub async fn finish_setup(
        &self,
        connection: &Connection,
        holder: &Holder,
        password_hash: Option<String>,
        totp: Option<NewTotp>,
    ) -> Result<(), PortalRefusal> {
        let step = PortalStep::FinishSetup { ticket: holder.ticket.digest, password_hash, totp };
        self.submit_for(connection, &holder.user, step).await
    }
}
