//! The server side of importing users from another server. The command line reads the users and sends them here. The
//! node first reports how each user would change (the plan), and later proposes those changes to Raft (the run).

mod fields;
mod folders;
pub(crate) mod input;
pub(crate) mod listing;
mod logins;
pub(crate) mod ownership;
mod plan;
mod records;
mod refused;
mod revocations;
mod run;
mod secrets;
pub(crate) mod settle;
mod steps;
mod symlinks;
mod verdicts;

use std::sync::Arc;

use flotilla_model::command::{ImportedUser, UserSecrets};
use flotilla_model::{LogIndex, Name, PasswordDigest, State};

pub use self::fields::check_fields;
use self::plan::{Verdict, another_user_conflict, verdict};
pub use self::revocations::ANY_DIRECTORY;
pub(crate) use self::run::{StepsOutcome, stale};
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::json::user::user_of_json;
use crate::service::records::input::UserInput;
use crate::service::request::checks::PasswordKind;
use crate::service::{Caller, Service};

/// The preconditions of a plan for importing users. The plan is valid only for this cluster and this import source, and
/// only while `follows` identifies the latest import from that source.
pub(crate) struct PlanBase {
    pub cluster_id: String,
    pub source: Name,
    pub follows: LogIndex,
    pub sealed_key: Vec<u8>,
}

/// Plans, runs and undoes imports.
pub struct Importer<'a> {
    service: &'a Service,
}

impl<'a> Importer<'a> {
    pub fn new(service: &'a Service) -> Self {
        Importer { service }
    }

    /// Checks that the caller may import users, and returns the local state. That state is up to date, because
    /// authenticating the request already waited for a read barrier.
    pub fn import_state(&self, caller: &Caller) -> Result<Arc<State>, ApiError> {
        caller.authorize(Verb::Import)?;
        Ok(self.service.local_state())
    }

    /// Validates an imported user by the same rules as a user created through the API. The password must already be a
    /// hash, because hashing a whole import would occupy the node for minutes.
    ///
    /// The result lacks the secrets that the stored user has already, unless the row `renews` that user.
    pub(crate) async fn imported_user(
        &self,
        json: &str,
        renews: bool,
        mark: impl FnOnce(&str) -> Option<PasswordDigest>,
    ) -> Result<(ImportedUser, UserSecrets), ApiError> {
        let mut json = self.unsealed_row(json)?;
        let totp = json.pointer_mut(secrets::TOTP).map(serde_json::Value::take).unwrap_or_default();
        let (username, input) = user_of_json(&json.to_string())?;
        let made = self.service.spec(&username, UserInput { password_kind: PasswordKind::Hash, ..input }).await?;
        let mut spec = made.record;

        let mut filesystem = made.sealed;
        if renews && filesystem.is_none() && spec.home.is_on_own_store() {
            filesystem = self.service.local_state().filesystem(&username).map(|secret| secret.sealed.clone());
        }

        let secrets = UserSecrets { filesystem, totp: self.imported_totp(&username, &totp, renews)? };
        let password = if self.drop_unused_password(&mut spec) { None } else { mark(username.as_str()) };
        Ok((ImportedUser { password, username, spec }, secrets))
    }
}

fn cluster_id(state: &State) -> &str {
    state.settings().map_or("", |settings| &settings.cluster_id)
}

fn stale_plan_error(why: impl std::fmt::Display) -> ApiError {
    ApiError::new(Code::Conflict, format!("{why}: make a new plan"))
}
