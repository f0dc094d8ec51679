//! Checks an admin's password, and throttles failures.

use std::net::SocketAddr;

use base64::Engine;
use flotilla_auth::{Secret, Verdict, name};
use flotilla_model::command::PasswordOwner;
use flotilla_model::{Admin, AdminSpec, Command, CommandId, State, Status};

use super::caller::{Caller, of_admin};
use super::credentials::allows_source;
use super::refused;
use crate::error::{ApiError, Code};
use crate::service::callers::throttle::Attempt;
use crate::service::{STATUS_BARRIER, Service};

/// The number of characters that are logged of an invalid admin name.
const MAX_LOGGED_NAME: usize = 300;

impl Service {
    /// Authenticates an admin by password. An unknown name takes as long as a wrong password, so timing does not reveal
    /// names. Failures are throttled by client address and by name. A login also needs [`Service::check_code`].
    pub(in crate::service) async fn by_password(
        &self,
        name: &str,
        password: String,
        source: Option<SocketAddr>,
    ) -> Result<Caller, ApiError> {
        self.check_password(name, password, source, false).await
    }

    /// Does the work of [`Service::by_password`]. If `stale` is set, it uses the local state and needs no quorum.
    pub(in crate::service) async fn check_password(
        &self,
        name: &str,
        password: String,
        source: Option<SocketAddr>,
        stale: bool,
    ) -> Result<Caller, ApiError> {
        // Normalize the name, so that all its Unicode forms share one failure count.
        let name = name::record_name(name).map_or_else(|_| name.chars().take(MAX_LOGGED_NAME).collect(), String::from);
        let ip = source.map(|source| source.ip());
        let attempt = self.admit_login(source, &name)?;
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

    pub(in crate::service) fn admit_login<'a>(
        &'a self,
        source: Option<SocketAddr>,
        name: &'a str,
    ) -> Result<Attempt<'a>, ApiError> {
        self.throttle.admit(source.map(|source| source.ip()), name).map_err(|wait| {
            // At most a minute.
            let retry_after_s = wait.as_millis().div_ceil(1_000).max(1) as u16;
            let text = format!("too many failed logins: try again in {retry_after_s} s");
            ApiError { retry_after_s, ..ApiError::new(Code::TooMany, text) }
        })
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

pub(super) fn basic(pair: &str) -> Result<(String, String), ApiError> {
    let decoded = base64::engine::general_purpose::STANDARD.decode(pair).ok();
    let text = decoded.and_then(|bytes| String::from_utf8(bytes).ok());
    let pair = text.as_deref().and_then(|text| text.split_once(':'));
    let (name, password) = pair.ok_or_else(|| refused("Authorization: Basic: not the base64 of NAME:PASSWORD"))?;
    Ok((name.to_owned(), password.to_owned()))
}
