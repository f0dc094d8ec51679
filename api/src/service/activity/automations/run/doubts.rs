//! Warns of the files that a run may deliver again, or leaves out in doubt.

use flotilla_archive::text;
use flotilla_model::User;
use flotilla_session::jobs::automations::existing::{ExistingFiles, Standing};

use crate::service::request::request_context;

/// The most files that one warning names.
const MAX_NAMED: usize = 20;

/// The files of which nobody knows whether they were delivered, each with its user.
#[derive(Default)]
pub(super) struct Doubts {
    left_out: NamedFiles,
    queued: NamedFiles,
    copied: NamedFiles,
}

impl Doubts {
    pub fn add(&mut self, found: &ExistingFiles, user: &User) {
        for file in &found.files {
            match file.standing {
                Standing::Unknown => self.left_out.add(user, &file.report.event.path),
                Standing::Undelivered | Standing::GivenUp if file.may_repeat => {
                    self.queued.add(user, &file.report.event.path);
                }
                Standing::Undelivered if file.may_have_copy => self.copied.add(user, &file.report.event.path),
                _ => {}
            }
        }
    }

    pub fn warn(&self) {
        self.left_out.warn("the history cannot show whether these files were delivered, so they are left out");
        self.queued.warn("these files may have been delivered before a restore, an upgrade or a copy of the storage");
        self.copied.warn("these files were copied before their jobs were dismissed, so they get a second copy");
    }
}

/// Counts files, and names the first few.
#[derive(Default)]
struct NamedFiles {
    count: usize,
    names: Vec<String>,
}

impl NamedFiles {
    fn add(&mut self, user: &User, path: &[u8]) {
        self.count += 1;
        if self.names.len() < MAX_NAMED {
            self.names.push(format!("{} of {}", text::path(path), user.username));
        }
    }

    fn warn(&self, fact: &str) {
        let names = self.names.join(", ");
        match self.count - self.names.len() {
            _ if self.count == 0 => {}
            0 => request_context::warn(format!("{fact}: {names}")),
            more => request_context::warn(format!("{fact}: {names}, and {more} more")),
        }
    }
}
