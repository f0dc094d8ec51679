//! An upload from its OPEN to its end: the draft, its quota, its note in the Raft log, and its publishing.
//!
//! `stage` creates the draft. `handle` takes the client's requests and passes them to `draft`, which all handles of an
//! upload share. `draft::publish` gives the file its name, and `draft::end` discards it or keeps it for a resume.
//!
//! This module may call `file`, `reporting`, `resume` and `mount`.

mod append_queue;
mod draft;
mod handle;
mod keep_version;
mod open_uploads;
mod opened;
mod quota;
mod replaced_root;
pub(crate) mod stage;
mod turn;
pub(crate) mod version;
mod written;

use std::collections::VecDeque;
use std::sync::Arc;

use flotilla_drafts::Told;
use parking_lot::Mutex;

pub(crate) use append_queue::AppendTurn;
pub(crate) use draft::{IfTaken, NO_EDITS, PublishGuard, Upload};
pub(crate) use handle::UploadHandle;
pub(crate) use opened::Opened;
pub(crate) use quota::{PublishTarget, UploadQuota};
pub(crate) use turn::Turn;

use crate::{ChannelId, VPath};

/// The uploads of a session in one mount.
#[derive(Default)]
pub(crate) struct PerMount {
    /// The session's unpublished uploads, with the channels that see them.
    unpublished: Mutex<Vec<(ChannelId, Arc<Upload>)>>,
    checkpoint_timer: draft::CheckpointTimer,
    /// Held while a file is copied for its jobs before an edit.
    keeping: tokio::sync::Mutex<()>,
    /// The path and the answer of each channel's last STAT, newest first.
    last_stats: Mutex<VecDeque<(ChannelId, VPath, Told)>>,
}
