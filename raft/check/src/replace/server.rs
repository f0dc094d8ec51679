//! The notes and the running uploads, and the sizes that the server gives.

use super::client::Client;
use super::{Block, ModelState, ReplaceModel, Variant};

/// The identity of a file. The default is the file that the name holds at the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct FileId {
    pub inode: usize,
    /// Tells a later file with this inode number from the first, as a birth time does.
    is_reused: bool,
}

impl FileId {
    pub const NONE: FileId = FileId { inode: usize::MAX, is_reused: false };
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Note {
    pub id: usize,
    pub length: usize,
    pub state: NoteState,
    /// The file that the upload has found at the name.
    over: FileId,
    /// The note counts as ended while this file is stored.
    pub draft: Option<FileId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum NoteState {
    Running,
    /// The value is the part.
    Interrupted(Vec<Block>),
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Upload {
    pub id: usize,
    file: FileId,
    pub staged: Vec<Block>,
    /// The size that CLOSE requires.
    pub min_size: usize,
    pub phase: Phase,
    is_overlay: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    Staging,
    /// CLOSE has arrived.
    Closing,
    /// The note's length is withdrawn.
    Publishing,
    Published,
}

impl ModelState {
    /// Returns the last note that has not ended.
    pub(super) fn last_note(&self) -> Option<&Note> {
        self.notes.iter().rfind(|note| note.draft != Some(self.stored_id))
    }

    pub(super) fn awaits_forget(&self, id: usize) -> bool {
        let is_running = self.notes.iter().any(|note| note.id == id && note.state == NoteState::Running);
        is_running && self.uploads.iter().all(|upload| upload.id != id)
    }

    /// Returns the kept length, if the last note is that of an interrupted or stalled upload.
    pub(super) fn kept(&self) -> Option<usize> {
        let note = self.last_note()?;
        if !self.stored.is_empty() && note.over != self.stored_id {
            return None;
        }

        match note.state {
            NoteState::Interrupted(_) => Some(note.length),
            NoteState::Running if self.stalled == Some(note.id) => Some(0),
            NoteState::Running | NoteState::Failed => None,
        }
    }

    /// A stalled overlay blocks its name, as every overlay does in this model.
    pub(super) fn toggle_stall(&mut self, id: usize) -> Option<()> {
        self.upload(id).filter(|upload| !upload.is_overlay)?;
        self.stalled = if self.stalled == Some(id) { None } else { Some(id) };
        Some(())
    }

    pub(super) fn upload(&mut self, id: usize) -> Option<&mut Upload> {
        self.uploads.iter_mut().find(|upload| upload.id == id)
    }

    pub(super) fn note(&mut self, id: usize) -> Option<&mut Note> {
        self.notes.iter_mut().find(|note| note.id == id)
    }

    /// Ends an upload that has not answered its CLOSE.
    pub(super) fn end(&mut self, id: usize, has_failed: bool) {
        let Some(upload) = self.uploads.extract_if(.., |upload| upload.id == id).next() else { return };
        let Some(note) = self.note(id) else { return };
        if has_failed || upload.is_overlay {
            (note.length, note.state) = (0, NoteState::Failed);
        } else {
            note.state = NoteState::Interrupted(upload.staged.into_iter().take(note.length).collect());
        }
    }
}

impl ReplaceModel {
    /// Returns the answer to SFTP's STAT.
    pub(super) fn stat(&self, s: &ModelState) -> Option<usize> {
        Some(s.kept().unwrap_or(s.stored.len())).filter(|size| *size > 0)
    }

    /// Returns the answer to FTP's SIZE.
    pub(super) fn size(&self, s: &ModelState) -> Option<usize> {
        let is_true = s.last_note().is_none() || self.variant == Variant::GivesOldSize;
        s.kept().filter(|length| *length > 0).or(is_true.then_some(s.stored.len()))
    }

    /// Returns the size in a listing. `resumes` says that the client is known to resume from listings.
    pub(super) fn listed(&self, s: &ModelState, resumes: bool) -> usize {
        match self.variant {
            Variant::ListsKeptLengthForAll if !resumes => s.kept().unwrap_or(s.stored.len()),
            Variant::ListsOldSizeForAll => s.stored.len(),
            _ if resumes && s.last_note().is_some() => s.kept().unwrap_or(0),
            _ => s.stored.len(),
        }
    }

    pub(super) fn file_id(&self, inode: usize, is_reused: bool) -> FileId {
        FileId { inode, is_reused: is_reused && self.variant != Variant::IgnoresBirthTime }
    }

    fn new_note(&self, s: &ModelState, id: usize, length: usize, file: FileId) -> Note {
        let draft = s.has_identities.then_some(file);
        Note { id, length, state: NoteState::Running, over: s.stored_id, draft }
    }

    /// Begins the upload of the client's attempt. Its note takes the place of all earlier ones.
    pub(super) fn begin(&self, s: &mut ModelState, staged: Vec<Block>, min_size: usize) {
        let id = s.attempt;
        let length = staged.len();
        s.has_resumed = length > 0;

        // A resume keeps the part's inode, so its publication ends the note that names that inode.
        let part = if s.has_resumed { s.last_note().and_then(|note| note.draft) } else { None };
        let file = part.unwrap_or(self.file_id(id + 1, false));

        s.uploads.push(Upload { id, file, staged, min_size, phase: Phase::Staging, is_overlay: false });
        if self.variant != Variant::NotesLate || length > 0 {
            s.notes = vec![self.new_note(s, id, length, file)];
        }
    }

    /// Begins an overlay. Its note stands beside earlier ones. It blocks a retry, because its client is gone by then.
    pub(super) fn begin_overlay(&self, s: &mut ModelState) {
        let id = s.attempt;
        let file = self.file_id(id + 1, false);
        s.uploads.push(Upload { id, file, staged: Vec::new(), min_size: 0, phase: Phase::Staging, is_overlay: true });
        if self.variant != Variant::OverlaysWithoutNote {
            s.notes.push(self.new_note(s, id, 0, file));
        }
    }

    pub(super) fn checkpoint(&self, s: &mut ModelState, id: usize) -> Option<()> {
        let upload = s.upload(id).filter(|upload| upload.phase == Phase::Staging && !upload.is_overlay)?;
        let length = upload.staged.iter().take_while(|block| **block != Block::Hole).count().saturating_sub(1);
        let file = upload.file;
        if self.variant == Variant::NotesLate && s.notes.is_empty() {
            s.notes.push(self.new_note(s, id, length, file));
        }
        s.note(id).map(|note| note.length = note.length.max(length))
    }

    /// Takes the next step of a CLOSE.
    pub(super) fn publish(&self, s: &mut ModelState, id: usize) -> Option<()> {
        let is_awaited = id == s.attempt && s.client == Client::Closing;
        let upload = s.uploads.iter_mut().find(|upload| upload.id == id)?;
        match upload.phase {
            Phase::Staging => return None,
            Phase::Closing if upload.staged.contains(&Block::Hole) || upload.staged.len() < upload.min_size => {
                s.end(id, true);
                s.client = if is_awaited { self.uploader.after_refused_close() } else { s.client };
            }
            Phase::Closing => {
                upload.phase = Phase::Publishing;
                self.withdraw(s, id);
            }
            Phase::Publishing => {
                upload.phase = Phase::Published;
                std::mem::swap(&mut s.stored, &mut upload.staged);
                s.stored_id = upload.file;
            }
            Phase::Published => {
                let file = upload.file;
                s.uploads.retain(|upload| upload.id != id);

                // CLOSE waits for the end of all notes, except one that has ended by itself.
                let skips_wait = s.has_identities || self.variant == Variant::NeverWaitsForForget;
                s.notes.retain(|note| note.id == id && skips_wait);
                if is_awaited {
                    s.client = Client::Succeeded;
                    s.acknowledged = Some(file);
                }
            }
        }
        Some(())
    }

    fn withdraw(&self, s: &mut ModelState, id: usize) {
        match self.variant {
            Variant::PublishesWithLength => return,
            Variant::ForgetsBeforePublish => s.notes.retain(|note| note.id != id),
            Variant::EndsOthersBeforePublish => s.notes.retain(|note| note.id == id),
            _ => {}
        }
        if let Some(note) = s.note(id) {
            note.length = 0;
        }
    }

    pub(super) fn drop_part(&self, s: &mut ModelState) -> Option<()> {
        s.notes.last().filter(|note| matches!(note.state, NoteState::Interrupted(_)))?;
        let note = s.notes.pop()?;
        if self.variant != Variant::ForgetsWithPart {
            s.notes.push(Note { length: 0, state: NoteState::Interrupted(Vec::new()), ..note });
        }
        Some(())
    }
}
