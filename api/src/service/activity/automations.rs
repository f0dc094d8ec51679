//! Creates, changes, removes and shows automations, and resends or dismisses their jobs.

mod checks;
mod expected;
mod failures;
mod fields;
mod run;
mod status;
mod trial;
mod unannounced;

use flotilla_auth::name;
use flotilla_model::command::{AutomationCommand, AutomationStep, MAX_JOBS, Put, WriteCondition};
use flotilla_model::{AutomationSpec, Command, LogIndex, Name, RequestId, State};
use flotilla_proto::admin::v1;

pub use self::run::RunRequest;
pub use self::trial::TestRequest;
use super::actions::{ActionChange, ActionSelection};
use crate::access::{RecordAction, Verb};
use crate::error::ApiError;
use crate::service::records::generic::{RecordPolicy, visible_record};
use crate::service::records::reach::Changed;
use crate::service::request::rows::PageRequest;
use crate::service::{AppliedChange, Caller, Service};

impl RecordPolicy for AutomationSpec {}

fn parse_name(text: &str) -> Result<Name, ApiError> {
    name::record_name(text).map_err(|error| ApiError::field("name", error.reason))
}

/// Checks the permissions of a change. Its outcomes and notices show the history, so the caller must see that too.
fn authorize_change(caller: &Caller) -> Result<(), ApiError> {
    caller.authorize(Verb::of_automation(RecordAction::Update))?;
    caller.authorize(Verb::ReadEvents)
}

impl Service {
    /// Lists the caller's automations, without their last outcomes.
    pub async fn automations(
        &self,
        caller: &Caller,
        page: PageRequest,
    ) -> Result<(LogIndex, Vec<v1::Automation>), ApiError> {
        let (state, rows) = self.records::<AutomationSpec>(caller, page, false).await?;
        Ok((state.applied_index(), rows.iter().map(|row| status::show(&state, row)).collect()))
    }

    pub async fn automation(&self, caller: &Caller, name: &str) -> Result<(LogIndex, v1::Automation), ApiError> {
        let (state, row) = self.record::<AutomationSpec>(caller, name, false).await?;
        Ok((state.applied_index(), self.show_with_outcomes(&state, &row).await))
    }

    /// Returns the receivers of this node that the caller's new automations may call.
    pub fn receivers(&self, caller: &Caller) -> Vec<String> {
        let notifier = self.notifier().ok().filter(|_| authorize_change(caller).is_ok());
        notifier.map(|notifier| notifier.receivers(caller.role.as_ref())).unwrap_or_default()
    }

    /// Creates an automation if `expected` is `Absent`, and otherwise replaces it.
    pub async fn put_automation(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        given: v1::Automation,
        expected: WriteCondition,
    ) -> Result<AppliedChange, ApiError> {
        authorize_change(caller)?;
        let name = parse_name(&given.name)?;
        let put =
            |state: &State| Ok(Command::PutAutomation(Box::new(self.checked_put(caller, state, given, expected)?)));
        let before = self.local_state();
        let changed = self.change_on(caller, id, put).await?;

        let after = self.local_state();
        self.warn_of_reach(caller, &before, &after, Changed::Automation(name.clone())).await;
        self.warn_of_automation(&after, &name);
        Ok(changed)
    }

    /// Turns a request into the command, after the checks that apply cannot make.
    fn checked_put(
        &self,
        caller: &Caller,
        state: &State,
        given: v1::Automation,
        expected: WriteCondition,
    ) -> Result<Put<AutomationSpec>, ApiError> {
        let name = parse_name(&given.name)?;
        let before = (expected != WriteCondition::Absent)
            .then(|| visible_record::<AutomationSpec>(caller, state, &name))
            .transpose()?;
        let owner = before.as_ref().map_or(&caller.role, |row| &row.spec.owner).clone();
        if before.as_ref().is_some_and(|row| row.spec.trigger.word() != given.on) {
            return Err(ApiError::field("on", "it cannot change: add a new automation"));
        }
        let own_zone = self.core.as_ref().and_then(|core| core.config().time_zone.iana_name());
        let adopted = fields::names("adopt_users", &given.adopt_users, name::username)?;
        let mut spec = AutomationSpec { owner, ..fields::parse(given, own_zone.unwrap_or("UTC"))? };
        spec.replaced_users = before.as_ref().map(|row| row.spec.replaced_users.clone()).unwrap_or_default();
        checks::adopt_users(state, &mut spec, &adopted)?;
        spec.is_stopped_by_restore = before.as_ref().is_some_and(|row| checks::stays_stopped(&row.spec, &spec));
        self.check_automation(caller, state, before.as_ref().map(|row| &row.spec), &spec)?;
        // The owner and the checks hold only for the record that was read.
        let expected = match (expected, before) {
            (WriteCondition::Present, Some(row)) => WriteCondition::Revision(row.revision),
            _ => expected,
        };
        Ok(Put { name, expected, spec })
    }

    pub async fn delete_automation(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        name: &str,
        expected: Option<LogIndex>,
    ) -> Result<AppliedChange, ApiError> {
        authorize_change(caller)?;
        let name = parse_name(name)?;
        let delete = |state: &State| {
            let row = visible_record::<AutomationSpec>(caller, state, &name)?;
            status::warn_of_dropped(state, &row);
            Ok(Command::DeleteAutomation(flotilla_model::command::Delete {
                name,
                expected_revision: expected.or(Some(row.revision)),
            }))
        };
        self.change_on(caller, id, delete).await
    }

    pub async fn change_automation_jobs(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        (name, change): (&str, ActionChange),
        ActionSelection { mut ids, all }: ActionSelection,
    ) -> Result<AppliedChange, ApiError> {
        authorize_change(caller)?;
        if all != ids.is_empty() || ids.len() > MAX_JOBS {
            return Err(ApiError::field("jobs", format_args!("give either 1 to {MAX_JOBS} jobs, or all")));
        }
        ids.sort_unstable();
        ids.dedup();
        let command = |state: &State| {
            let row = visible_record::<AutomationSpec>(caller, state, &parse_name(name)?)?;
            let step = match change {
                ActionChange::Resend => {
                    checks::authorize_steps(caller, &row.spec).map(|()| AutomationStep::Resend(ids))?
                }
                ActionChange::Dismiss => {
                    if all {
                        status::warn_of_stuck(state, &row);
                    }
                    AutomationStep::Dismiss(ids)
                }
            };
            Ok(Command::Automation(Box::new(AutomationCommand { id: row.id(), step })))
        };
        self.change_on(caller, id, command).await
    }
}
