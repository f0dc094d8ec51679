//! The notices of automations, and the node's ways to deliver them (protocol section 23).

use std::time::Duration;

use async_trait::async_trait;
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{Automation, AutomationSpec, Event, FileEvent, Name, OutcomeReport, Queue, Trigger, file_of};

use super::actions::{ActionId, HookError};

/// One fact that an automation tells.
#[derive(Clone, Debug, Default)]
pub struct Notice {
    pub id: ActionId,
    pub at_ms: u64,
    /// A word such as `arrived`, `moved` or `missing`.
    pub outcome: &'static str,
    pub report: OutcomeReport,
    /// The file operation that caused it, if there is one and its event is known.
    pub cause: Option<FileEvent>,
}

impl Notice {
    /// Describes a file event that an automation has matched, or one of its outcomes.
    pub fn of(spec: &AutomationSpec, event: &Event) -> Option<Notice> {
        let (outcome, report) = match &event.fact {
            EventKind::Automation { report, .. } => (report.outcome.word(), OutcomeReport::clone(report)),
            EventKind::File(file) => {
                let outcome = match spec.trigger {
                    Trigger::Download => "downloaded",
                    Trigger::Delete => "deleted",
                    Trigger::Failure => "upload_failed",
                    _ => "arrived",
                };
                let (username, path) = (Some(file.username.clone()), file_of(file).to_vec());
                let reason = event
                    .details
                    .iter()
                    .find_map(|it| if let Detail::Reason(why) = it { Some(why.clone()) } else { None });
                (
                    outcome,
                    OutcomeReport {
                        username,
                        path,
                        reason: reason.unwrap_or_default(),
                        job: event.number,
                        ..OutcomeReport::default()
                    },
                )
            }
            _ => return None,
        };
        let id = ActionId { hook_id: event.number, event_number: event.number };
        Some(Notice { id, at_ms: event.wall.0, outcome, report, cause: event.file().cloned() })
    }
}

/// The receivers and the mail server in this node's configuration. A reload may change them at any time.
#[async_trait]
pub trait Notifier: Send + Sync + std::fmt::Debug {
    /// Returns how long a notice of the queue is retried, or `None` if this node cannot deliver it.
    fn retry_time(&self, spec: &AutomationSpec, queue: Queue) -> Option<Duration>;
    /// Checks that the receiver exists, and that an automation of the role `owner` may call it.
    fn check_receiver(&self, name: &str, owner: Option<&Name>) -> Result<(), String>;
    /// Checks that mail can be sent, and that it may go to `address`.
    fn check_mail(&self, address: Option<&str>) -> Result<(), String>;
    /// Calls the automation's receiver, after [`Self::check_receiver`]. It returns in bounded time.
    async fn call(&self, automation: &Automation, notice: &Notice) -> Result<(), HookError>;
    /// Sends a mail, after [`Self::check_mail`]. It returns in bounded time.
    async fn mail(&self, address: &str, subject: &str, body: String) -> Result<(), HookError>;
}
