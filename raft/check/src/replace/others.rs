//! What other programs do at the name.

use super::server::{FileId, NoteState};
use super::{Block, ModelState, NEW, ReplaceModel};

impl ModelState {
    /// Takes the new file away. A note that had ended by that file then counts again.
    pub(super) fn collect(&mut self) -> Option<()> {
        if self.stored != NEW || self.is_collected {
            return None;
        }

        self.stored.clear();
        self.stored_id = FileId::NONE;
        self.is_collected = true;
        Some(())
    }

    /// Returns whether the name holds the new file, or the collector has got it.
    pub(super) fn has_new_file(&self) -> bool {
        self.stored == NEW || (self.is_collected && self.stored.is_empty())
    }
}

impl ReplaceModel {
    /// Replaces the first file by another, which gets the inode number of a draft that was discarded.
    pub(super) fn reuse_inode(&self, s: &mut ModelState) -> Option<()> {
        let note = s.notes.last()?;
        let is_discarded = note.state != NoteState::Running && note.length == 0;
        if !is_discarded || s.stored_id != FileId::default() {
            return None;
        }

        s.stored_id = self.file_id(note.draft?.inode, true);
        s.stored = vec![Block::Old];
        Some(())
    }
}
