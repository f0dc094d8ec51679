//! Calls an automation's receiver, once for each notice.

use flotilla_model::{Automation, Event, Outcome, OutcomeReport};

use super::queue::{NO_EVENT, Worker, about};
use super::run::Run;
use crate::events::actions::HookError;
use crate::events::notices::Notice;

pub(super) struct Calls;

impl Worker for Calls {
    const GIVEN_UP: Outcome = Outcome::Undelivered;

    async fn attempt(&self, run: &Run, automation: &Automation, event: &Event) -> Result<OutcomeReport, String> {
        match call(run, automation, event).await {
            Ok(()) => Ok(OutcomeReport { outcome: Outcome::Called, ..about(event) }),
            Err(HookError::Failed(reason)) => Ok(OutcomeReport { outcome: Self::GIVEN_UP, reason, ..about(event) }),
            Err(passing) => Err(passing.to_string()),
        }
    }
}

async fn call(run: &Run, automation: &Automation, event: &Event) -> Result<(), HookError> {
    run.check_user(automation, event).map_err(HookError::Failed)?;
    let mut notice = Notice::of(&automation.spec, event).ok_or_else(|| HookError::Failed(NO_EVENT.into()))?;
    notice.id.hook_id = run.state().hook_id(event.number);
    if notice.cause.is_none() && !notice.report.path.is_empty() && notice.report.job > 0 {
        let cause = run.core.services.history().get(&run.state(), notice.report.job).await;
        notice.cause = cause.and_then(|cause| cause.file().cloned());
    }
    run.notifier().map_err(HookError::Failed)?.call(automation, &notice).await
}
