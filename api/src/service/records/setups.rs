//! Demands that a user change its password or set up one-time codes in the portal (protocol rule 24.11).

use flotilla_auth::name;
use flotilla_model::command::PortalStep;
use flotilla_model::{Refusal, RequestId, State};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::{AppliedChange, Caller, Service};

pub const DEFAULT_HOURS: u32 = 7 * 24;

/// What a user must do at its next login to the portal.
#[derive(Clone, Copy, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SetupDemand {
    /// The user must change its password. Until then, the password opens nothing else over any protocol.
    pub password: bool,
    /// The user must set up one-time codes.
    pub codes: bool,
    /// The time that the user has, from 1 to 720 hours. 0 stands for 168.
    pub hours: u32,
}

impl Service {
    /// Opens a user's setup, or cancels it if `demand` is `None`.
    pub async fn set_user_setup(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        demand: Option<SetupDemand>,
    ) -> Result<AppliedChange, ApiError> {
        // A cancellation lifts a restriction, which a help desk may not do.
        caller.authorize(if demand.is_some() { Verb::SetUserSetup } else { Verb::UpdateUser })?;
        let username = name::username(username)?;

        let step = match demand {
            Some(SetupDemand { password, codes, hours }) => {
                let hours = if hours == 0 { DEFAULT_HOURS } else { hours };
                PortalStep::OpenSetup { needs_password: password, needs_codes: codes, hours }
            }
            None => PortalStep::CancelSetup,
        };

        let command = |state: &State| {
            let user = state.user(&username).filter(|user| caller.sees(user));
            Ok(step.of(user.ok_or(Refusal::UserNotFound { username })?))
        };
        self.change_on(caller, id, command).await
    }
}
