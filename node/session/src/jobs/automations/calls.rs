//! Calls an automation's receiver, once for each notice.

use flotilla_archive::ChainedEvent;
use flotilla_model::{Automation, Event, EventMount, FileEvent, Mount, Name, Outcome, OutcomeReport, State};
use tokio::time::Instant;

use super::order::{Cause, Delay};
use super::queue::{BATCH_TIME, Tried, Worker};
use super::run::{NO_EVENT, Run, about};
use crate::events::actions::HookError;
use crate::events::notices::{Notice, cause_in};

pub(super) struct Calls;

impl Worker for Calls {
    const GIVEN_UP: Outcome = Outcome::Undelivered;

    async fn attempt(&self, run: &Run, automation: &Automation, events: &[ChainedEvent], _: bool) -> Vec<Tried> {
        let began = Instant::now();
        let mut tried = vec![try_call(run, automation, &events[0]).await];

        for event in &events[1..] {
            let is_unchanged = run.current().is_some_and(|(now, _)| now.revision == automation.revision);
            let may_start = run.is_pending(event.number) && run.obstacle(&run.state(), event.number).is_none();
            if tried.last().is_some_and(Result::is_err) || began.elapsed() >= BATCH_TIME || !is_unchanged || !may_start
            {
                break;
            }
            tried.push(try_call(run, automation, event).await);
        }
        tried
    }
}

async fn try_call(run: &Run, automation: &Automation, event: &Event) -> Tried {
    match call(run, automation, event).await {
        Ok(()) => Ok(Some(OutcomeReport { outcome: Outcome::Called, ..about(event) })),
        Err(HookError::Failed(reason)) => Ok(Some(OutcomeReport { outcome: Calls::GIVEN_UP, reason, ..about(event) })),
        Err(HookError::Busy { reason, pause }) => Err(Delay { cause: Cause::Busy(pause), reason }),
        Err(passing) => Err(Delay::failure(passing.to_string())),
    }
}

async fn call(run: &Run, automation: &Automation, event: &Event) -> Result<(), HookError> {
    run.check_user(automation, event).map_err(HookError::Failed)?;
    let state = run.state();
    let mut notice = Notice::of(&automation.spec, event).ok_or_else(|| HookError::Failed(NO_EVENT.into()))?;
    notice.id.hook_id = state.hook_id(event.number);

    if notice.cause.is_none() && !notice.report.path.is_empty() && notice.report.job > 0 {
        notice.cause = run.event(notice.report.job).await.and_then(|cause| cause_in(&cause));
    }
    if let Some(cause) = &notice.cause {
        notice.copied_file = locate(&state, cause, &notice.report.copied_to);
        notice.moved_file = locate(&state, cause, &notice.report.moved_to);
    }
    run.notifier().map_err(HookError::Failed)?.call(automation, &notice).await
}

/// Returns an event whose path is the delivered file, wherever its home or folder is now. `shown` is the file's name in
/// the outcome.
fn locate(state: &State, cause: &FileEvent, shown: &[u8]) -> Option<FileEvent> {
    let user = state.user(&cause.username).filter(|_| !shown.is_empty())?;

    let (path, mount) = match shown.strip_prefix(b"folder:") {
        None => (shown.to_vec(), user.rules.mount_of(shown).map(|(mount, _)| mount.clone())),
        Some(rest) => {
            let name = str::from_utf8(rest.split(|byte| *byte == b'/').next()?).ok()?;
            ([b"/", rest].concat(), Some(Mount::new(Name::parse(name).ok()?, &format!("/{name}"))))
        }
    };

    let mut mounts = Vec::new();
    if let Some(mount) = mount {
        let root = state.mounted_root(user, &mount)?;
        mounts.push(EventMount { folder: mount.folder, virtual_path: mount.virtual_path, root });
    }
    Some(FileEvent { home: user.home.clone(), mounts, path, target: Vec::new(), ..cause.clone() })
}
