//! Enrols users and admins for one-time codes, and checks the code of an admin's login.
//!
//! The caller generates each secret, so a retry stores the same one and no response holds one.

use std::sync::Arc;

use flotilla_auth::{Secret, name, totp};
use flotilla_model::command::{LoginCommand, NewTotp, SetTotp};
use flotilla_model::{AdminSpec, Command, LogIndex, RecordKind, Refusal, RequestId, State, TotpOwner};
use flotilla_session::login::{CodeError, Codes};

use super::own_password::at_current_password;
use crate::access::Verb;
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::service::records::generic::missing;
use crate::service::request::{checks, request_context};
use crate::service::{AppliedChange, Caller, DEADLINE, Service};

/// The header that carries the code of an admin's login.
pub const CODE_HEADER: &str = "x-sftpgo-otp";

/// Refuses a record whose `totp_config` is enabled, unless its owner is enrolled. It would log in without a code.
pub(crate) fn check_enrolled(state: &State, owner: &TotpOwner) -> Result<(), ApiError> {
    state.totp(owner).map(|_| ()).ok_or_else(|| {
        let why =
            format!("a record cannot enrol {owner}: leave this out, and run `flotilla {} totp`", owner.kind().word());
        ApiError::field("filters.totp_config", why)
    })
}

impl Service {
    pub fn with_codes(self, codes: Arc<Codes>) -> Service {
        Service { codes: Some(codes), ..self }
    }

    /// Sets or removes a user's secret. Empty `protocols` stand for all.
    pub async fn set_user_totp(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        secret: Option<&str>,
        protocols: Vec<String>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::SetUserTotp)?;
        let username = name::username(username)?;
        checks::one_of("protocols", &protocols, &crate::Protocol::FILTER_NAMES)?;
        // The portal asks for the code whenever any protocol does, so the default list need not name HTTP.
        let all = crate::Protocol::FILTER_NAMES.into_iter().filter(|name| *name != flotilla_model::HTTP);
        let protocols = if protocols.is_empty() { all.map(String::from).collect() } else { protocols };
        let owner = TotpOwner::User(username.clone());
        let command = |state: &State| {
            let user =
                state.user(&username).filter(|user| caller.sees(user)).ok_or(Refusal::UserNotFound { username })?;
            let new = secret.map(|secret| self.new_totp(&owner, secret, protocols)).transpose()?;
            Ok(set_totp(caller, owner, user.revision, new))
        };
        self.change_on(caller, id, command).await
    }

    /// Sets or removes an admin's secret.
    pub async fn set_admin_totp(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        secret: Option<&str>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::SetAdminTotp)?;
        let name = name::record_name(username)?;
        let owner = TotpOwner::Admin(name.clone());
        let command = |state: &State| {
            let admin = state.record::<AdminSpec>(&name).ok_or_else(|| missing(RecordKind::Admin, &name))?;
            let new = secret.map(|secret| self.new_totp(&owner, secret, Vec::new())).transpose()?;
            Ok(set_totp(caller, owner, admin.revision, new))
        };
        self.change_on(caller, id, command).await
    }

    /// Turns the caller's codes on, or off if `secret` is empty. `code` proves that the caller has that secret, or
    /// else the stored one.
    pub async fn set_own_totp(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        password: String,
        secret: &str,
        code: &str,
    ) -> Result<AppliedChange, ApiError> {
        let no_admin = || ApiError::invalid(format!("{} has no password: log in as an admin", caller.name));
        let name = caller.admin.as_ref().ok_or_else(no_admin)?;
        request_context::with_password();
        let before = self.state(false).await?;
        // A retry gets the original reply, although its code is spent.
        if id.is_some_and(|id| before.answer_of(id).is_some() || before.has_forgotten(id)) {
            return self.change_on(caller, id, |_| Err(Refusal::RequestExpired.into())).await;
        }
        let verified = self.by_password(name.as_str(), password, caller.source).await.map_err(at_current_password)?;
        let owner = TotpOwner::Admin(name.clone());
        let new = match secret {
            "" => self.check_code(caller, code).await.map(|()| None).map_err(as_invalid_input)?,
            _ if self.has_totp(caller) => {
                return Err(ApiError::invalid("you have a secret: turn your codes off first"));
            }
            _ => {
                let step = totp::matching_step(&decode(secret)?, code.as_bytes(), wall_ms() / 1_000);
                let used_step = step.ok_or_else(|| ApiError::field("code", CodeError::Wrong))?;
                Some(NewTotp { used_step, ..self.new_totp(&owner, secret, Vec::new())? })
            }
        };
        self.change(caller, id, set_totp(caller, owner, verified.verified.unwrap_or_default(), new)).await
    }

    /// Returns whether the caller is an admin whose logins need a code.
    pub fn has_totp(&self, caller: &Caller) -> bool {
        caller.admin.clone().is_some_and(|name| self.local_state().totp(&TotpOwner::Admin(name)).is_some())
    }

    /// Spends the code of an admin whose password was right, if that admin is enrolled.
    pub(super) async fn check_code(&self, caller: &Caller, code: &str) -> Result<(), ApiError> {
        let Some(name) = caller.admin.as_ref().filter(|_| self.has_totp(caller)) else { return Ok(()) };
        let refused = |code, why: &dyn std::fmt::Display| ApiError { code, ..ApiError::field("code", why) };
        if code.is_empty() {
            return Err(refused(Code::Unauthenticated, &"this admin needs a one-time code"));
        }
        let (owner, wait) = (TotpOwner::Admin(name.clone()), request_context::cap_timeout(DEADLINE));
        let Err(error) = self.codes()?.spend(&*self.cluster, owner, code.as_bytes(), wait).await else { return Ok(()) };
        let ip = caller.source.map(|source| source.ip().to_canonical().to_string()).unwrap_or_default();
        tracing::info!(sender = "login_admin", username = %name, ip, %error, "login refused");
        Err(match error {
            CodeError::Unavailable(why) => ApiError::new(Code::Unavailable, why),
            CodeError::Throttled { seconds } => {
                ApiError { retry_after_s: seconds, ..ApiError::new(Code::TooMany, error.to_string()) }
            }
            _ => refused(Code::Unauthenticated, &error),
        })
    }

    /// Seals a secret that is given in base32.
    pub(crate) fn new_totp(
        &self,
        owner: &TotpOwner,
        secret: &str,
        protocols: Vec<String>,
    ) -> Result<NewTotp, ApiError> {
        let secret = decode(secret)?;
        let sealed = self.codes()?.sealer.seal(&owner.secret_name(), &secret);
        Ok(NewTotp { sealed: sealed.map_err(|why| ApiError::new(Code::Internal, why))?, protocols, used_step: 0 })
    }

    pub(crate) fn codes(&self) -> Result<&Codes, ApiError> {
        self.codes.as_deref().ok_or_else(|| ApiError::new(Code::Internal, "this node has no cluster key"))
    }
}

fn set_totp(caller: &Caller, owner: TotpOwner, owner_revision: LogIndex, new: Option<NewTotp>) -> Command {
    let keep_token = caller.token_name().map(str::to_owned);
    Command::Login(LoginCommand::SetTotp(SetTotp { owner, new, owner_revision, keep_token }))
}

fn decode(secret: &str) -> Result<Secret, ApiError> {
    totp::decode(secret).map_err(|error| ApiError::field("secret", error))
}

/// Reports a refused code as invalid input, because the caller's token is still valid.
fn as_invalid_input(error: ApiError) -> ApiError {
    error.message.strip_prefix("code: ").map(|why| ApiError::field("code", why)).unwrap_or(error)
}
