//! The notices of automations, and the node's ways to deliver them (protocol section 23).

use std::time::Duration;

use async_trait::async_trait;
use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{
    Automation, AutomationSpec, Event, FileEvent, Name, Outcome, OutcomeReport, Queue, Trigger, file_of,
};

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
    /// The same operation with the path of the copy, and with that of the moved file. Only calls have these.
    pub copied_file: Option<FileEvent>,
    pub moved_file: Option<FileEvent>,
}

impl Notice {
    /// Describes a file event that an automation has matched, or one of its outcomes.
    pub fn of(spec: &AutomationSpec, event: &Event) -> Option<Notice> {
        let id = ActionId { hook_id: event.number, event_number: event.number };
        let notice = Notice { id, at_ms: event.wall.0, cause: cause_in(event), ..Notice::default() };
        if let EventKind::Automation { report, .. } = &event.fact {
            return Some(Notice { outcome: report.outcome.word(), report: OutcomeReport::clone(report), ..notice });
        }

        let file = event.job_file()?;
        let outcome = match spec.trigger {
            Trigger::Download => "downloaded",
            Trigger::Delete => "deleted",
            Trigger::Failure => "upload_failed",
            _ => "arrived",
        };
        let report = OutcomeReport {
            username: Some(file.username.clone()),
            path: file_of(file).to_vec(),
            reason: reason_in(event).to_owned(),
            job: event.number,
            ..OutcomeReport::default()
        };
        Some(Notice { outcome, report, ..notice })
    }

    /// Returns whether it tells of a failure, a missed deadline or a stuck job.
    pub fn needs_attention(&self) -> bool {
        let outcome = self.report.outcome;
        let is_outcome = self.outcome == outcome.word();
        is_outcome && (outcome.is_failure() || matches!(outcome, Outcome::Missing | Outcome::Stuck))
    }
}

/// Returns an event's file operation with the file's size, which that of a rename or a resume lacks.
pub(crate) fn cause_in(event: &Event) -> Option<FileEvent> {
    let file = event.job_file()?;
    let size = Detail::file_size(&event.details).unwrap_or(file.size);
    Some(FileEvent { size, ..file.clone() })
}

pub(crate) fn reason_in(event: &Event) -> &str {
    let mut details = event.details.iter();
    details
        .find_map(|detail| if let Detail::Reason(why) = detail { Some(why.as_str()) } else { None })
        .unwrap_or_default()
}

/// One mail to one recipient.
#[derive(Clone, Debug)]
pub struct Mail {
    pub to: String,
    /// The local part of its Message-ID. A repetition has the same.
    pub id: String,
    pub subject: String,
    pub body: String,
}

/// The receivers and the mail server in this node's configuration. A reload may change them at any time.
#[async_trait]
pub trait Notifier: Send + Sync + std::fmt::Debug {
    /// Returns how long a notice of the queue is retried, or `None` if this node cannot deliver it.
    fn retry_time(&self, spec: &AutomationSpec, queue: Queue) -> Option<Duration>;
    /// Checks that the receiver exists, and that an automation of the role `owner` may call it.
    fn check_receiver(&self, name: &str, owner: Option<&Name>) -> Result<(), String>;
    /// Returns the names of the receivers that an automation of the role `owner` may call.
    fn receivers(&self, owner: Option<&Name>) -> Vec<String>;
    /// Checks that mail can be sent, and that it may go to `address`.
    fn check_mail(&self, address: Option<&str>) -> Result<(), String>;
    /// Calls the automation's receiver, after [`Self::check_receiver`]. It returns in bounded time.
    async fn call(&self, automation: &Automation, notice: &Notice) -> Result<(), HookError>;
    /// Sends a mail, after [`Self::check_mail`]. It returns in bounded time.
    async fn mail(&self, mail: Mail) -> Result<(), HookError>;
}
