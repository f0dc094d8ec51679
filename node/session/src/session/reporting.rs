//! Tells the node's log, the history, hooks and automations what a session has done (protocol sections 12 and 23).
//!
//! It also finds the files that automations' jobs wait for, and ends the portal's links to a folder that is gone.
//!
//! This module may call `resume` and `mount`. As an exception, it asks `file` and `upload` whether the session still
//! writes a file. Otherwise a job could deliver an unfinished file.

pub(crate) mod announcements;
mod arrivals;
mod command_log;
mod events;
pub(crate) mod file_search;
mod last_uploads;
mod links;
mod pending;
mod refusal;
mod renamed_folder;
mod report;
mod taken_files;

use std::collections::VecDeque;

use parking_lot::Mutex;

use crate::VPath;

/// What a session remembers, in one mount, of the events that it has reported.
#[derive(Default)]
pub(crate) struct PerMount {
    /// The paths of the session's last successful uploads under temporary names.
    last_uploaded: Mutex<VecDeque<VPath>>,
}
