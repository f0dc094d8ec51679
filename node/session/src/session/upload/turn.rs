//! Decides when a handle without APPEND joins the queue of appends (protocol rule 13.6).
//!
//! JSch asks for the size, and writes there. `scp` sends the same OPEN and must not wait, so the OPEN cannot decide.

use flotilla_drafts::{NameState, Refusal, Told};

use super::append_queue::AppendTurn;
use crate::session::mount::Mount;
use crate::{FileError, OpenFlags, VPath};

#[derive(Default)]
pub(crate) enum Turn {
    #[default]
    NotNeeded,
    /// The handle has not written yet. `size` is that of the file at the OPEN.
    Undecided {
        size: u64,
        told: Told,
        /// The clients that open with CREAT read the answer to CLOSE, and Commons VFS hangs at a refused WRITE. curl and
        /// paramiko write at an offset without CREAT, and ignore that answer.
        reads_close: bool,
    },
    AtClose,
    /// The handle overwrites a record that was appended after its client had asked for the size.
    Outdated,
    Held(AppendTurn),
}

impl Turn {
    /// `held` is the turn that an OPEN with APPEND has waited for. `continues` is set for the resume of a draft.
    pub fn at_open(held: Option<AppendTurn>, flags: OpenFlags, name: NameState, continues: bool) -> Turn {
        match held {
            Some(turn) => Turn::Held(turn),
            None if flags.append || continues => Turn::NotNeeded,
            None => Turn::Undecided { size: name.stored.unwrap_or(0), told: name.told, reads_close: flags.create },
        }
    }

    pub async fn before_write(&mut self, mount: &Mount, path: &VPath, offset: u64) -> Result<(), FileError> {
        let Turn::Undecided { size, told, reads_close } = *self else { return Ok(()) };

        let is_told_end = told == Told::Size(offset) || (told == Told::Missing && offset == 0);
        *self = if is_told_end && offset < size { Turn::Outdated } else { Turn::AtClose };

        let may_append = is_told_end || offset >= size;
        if may_append && !reads_close { self.take(mount, path).await } else { Ok(()) }
    }

    /// `scp` sets the size after its last WRITE. It would otherwise wait at CLOSE.
    pub fn note_resize(&mut self) {
        if matches!(self, Turn::AtClose | Turn::Outdated) {
            *self = Turn::NotNeeded;
        }
    }

    /// Waits for the appends ahead. The upload itself fails afterwards if one of them has changed the file.
    pub async fn take(&mut self, mount: &Mount, path: &VPath) -> Result<(), FileError> {
        match self {
            Turn::Outdated => return Err(Refusal::OutdatedSize.into()),
            Turn::AtClose => {
                let turn = Box::pin(mount.await_append_turn(&mount.begin().await?, path)).await?;
                *self = turn.map_or(Turn::NotNeeded, Turn::Held);
            }
            _ => {}
        }
        Ok(())
    }

    pub async fn end(&mut self) {
        if let Turn::Held(turn) = std::mem::take(self) {
            turn.end().await;
        }
    }
}
