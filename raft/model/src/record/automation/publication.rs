//! The record of a file that is about to get its name at an automation's target (protocol rule 23.14).

use serde::{Deserialize, Serialize};

use super::{AutomationId, AutomationSpec, Delivered, JobState, MarkValue, OutcomeReport, Queue};
use crate::{Epoch, State};

/// A file that an attempt may have published. Inodes come with their birth times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    /// Whether it is for the job's move. Otherwise it is for its copy.
    pub is_move: bool,
    /// Its path within the target's mount.
    pub path: Vec<u8>,
    /// Its name as outcomes show it.
    pub shown: Vec<u8>,
    pub inode: (u64, i64),
    /// Where it waits for its rename. An object store has no such place.
    pub hidden: Option<HiddenFile>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HiddenFile {
    /// The name of the copy in the account's folder for deliveries. Without one, the source waits under its side name.
    pub copy: Option<String>,
    /// The inode of the folder in which it waits.
    pub folder: (u64, i64),
    pub ctime: (i64, u32),
}

impl Publication {
    pub fn hidden_copy(&self) -> Option<&str> {
        self.hidden.as_ref()?.copy.as_deref()
    }

    /// Returns whether the source itself gets the new name.
    pub fn is_rename(&self) -> bool {
        self.hidden.as_ref().is_some_and(|hidden| hidden.copy.is_none())
    }
}

impl MarkValue {
    /// Returns the mark of a job that has come so far.
    pub fn of_progress(done: Delivered, publication: Option<Publication>) -> MarkValue {
        match publication {
            Some(publication) => MarkValue::Publishing(done, Box::new(publication)),
            None => MarkValue::Delivered(done),
        }
    }
}

/// Returns the name of a hidden copy. `nonce` sets the attempts of one epoch apart.
pub fn hidden_copy_name(id: &AutomationId, job: u64, epoch: Epoch, nonce: u64) -> String {
    format!("{}-{job}-{}-{nonce}", id.1, epoch.0)
}

impl State {
    pub fn publication(&self, id: &AutomationId, job: u64) -> Option<&Publication> {
        match self.automation_mark(id, &job.to_string()) {
            Some(MarkValue::Publishing(_, publication)) => Some(publication),
            _ => None,
        }
    }

    /// Adds to the report of an unfinished job the names at which it has stored its file, or may have.
    pub fn add_stored_names(&self, id: &AutomationId, job: u64, report: &mut OutcomeReport) {
        let done = self.delivered(id, job);
        report.copied_to = done.copy.unwrap_or_default();
        report.moved_to = done.moved.unwrap_or_default();

        if let Some(publication) = self.publication(id, job) {
            let name = if publication.is_move { &mut report.moved_to } else { &mut report.copied_to };
            name.clone_from(&publication.shown);
            report.reason += "; the file may or may not have reached its target";
        }
    }

    /// Returns whether one of the automation's jobs has logged a hidden copy of this name.
    pub fn has_logged_copy(&self, id: &AutomationId, name: &str) -> bool {
        self.automation_marks(id).any(|mark| match &mark.value {
            MarkValue::Publishing(_, publication) => publication.hidden_copy() == Some(name),
            _ => false,
        })
    }

    /// Returns whether a hidden copy is logged, or may still be. A state that lags errs only towards `true`.
    pub fn needs_hidden_copy(&self, name: &str) -> bool {
        let numbers = Vec::from_iter(name.split('-').map(str::parse::<u64>));
        let [Ok(incarnation), Ok(job), Ok(epoch), Ok(_)] = numbers[..] else { return true };

        let is_alive = self.nodes().any(|node| self.epoch_alive(node.id, Epoch(epoch)));
        if epoch > self.applied_index() || is_alive && job > self.last_event_number() {
            return true;
        }

        let mut automations = self.records_after::<AutomationSpec>(None).filter(|row| row.incarnation == incarnation);
        automations.any(|automation| {
            let id = &automation.id();
            let is_open = self.heir_of(id, job).is_some() || self.has_job(id, Queue::Files, JobState::GivenUp, job);
            is_alive && is_open || self.has_logged_copy(id, name)
        })
    }
}
