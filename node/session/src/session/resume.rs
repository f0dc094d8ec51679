//! Tells a resume from a new upload, by the Raft log's notes of unfinished uploads (protocol section 11).
//!
//! [`Resumes`] decides what a stat shows and what an OPEN finds at the name of such an upload. It also ends the notes
//! that a later file has outdated. It never sees an open upload. The kept files themselves count against the quota, so
//! `mount/parts.rs` removes them.
//!
//! This module may call only `mount`.

mod current_notes;
mod ended_notes;
mod kept;
mod lifetime;
mod lost_notes;
mod name_state;
mod notes;
mod overtaken;
mod shown;

use std::collections::VecDeque;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;

pub(crate) use name_state::Found;
pub(crate) use notes::{BARRIER_TIMEOUT, replaced_file, target_of};

use crate::session::mount::Mount;

/// The unfinished uploads that the Raft log knows of in one mount, as a session sees them.
pub(crate) struct Resumes<'a> {
    mount: &'a Mount,
}

impl Mount {
    pub(crate) fn resumes(&self) -> Resumes<'_> {
        Resumes { mount: self }
    }
}

impl Resumes<'_> {
    fn shown_sizes(&self) -> shown::ShownSizes<'_> {
        shown::ShownSizes { of_session: &self.mount.resume.shown_sizes, channel: self.mount.channel }
    }
}

/// What a session remembers, in one mount, of the sizes that its client may resume from.
#[derive(Default)]
pub(crate) struct PerMount {
    shown_sizes: Mutex<VecDeque<shown::Entry>>,
    /// Whether the client has got the size of any file, by a stat or a listing.
    has_shown_size: AtomicBool,
}
