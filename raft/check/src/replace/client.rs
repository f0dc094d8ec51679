//! The client that uploads, and the server's decision at its OPEN.

use flotilla_drafts::{Action, Draft, Flags, LastSize, Mode, NameState, Start, decide};

use super::server::{NoteState, Phase};
use super::{Block, ModelState, NEW, ReplaceModel, Variant};

/// The way in which a client resumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uploader {
    /// Sends STAT, opens with CREAT, and writes at offsets.
    Lftp,
    /// Sends STAT, opens without CREAT, writes at offsets, and ignores the reply to CLOSE.
    Curl,
    /// Sends STAT, and appends.
    OpenSsh,
    /// Opens without CREAT, and then asks for the size of the open file.
    Putty,
    /// Sends SIZE, and then REST or APPE. It skips a file that seems complete.
    Ftp,
    /// Acts like [`Self::Ftp`], with the size in a listing.
    FileZilla,
    /// Reads a listing in one session, and sends APPE in another.
    Script,
    /// Sends STAT, opens with CREAT, writes the whole file and sets its size.
    Scp,
}

impl Uploader {
    fn flags(self) -> Flags {
        let append = matches!(self, Uploader::OpenSsh | Uploader::Script);
        let create = !matches!(self, Uploader::Curl | Uploader::Putty);
        Flags { write: true, append, create, ..Flags::default() }
    }

    pub(super) fn after_refused_close(self) -> Client {
        if self == Uploader::Curl { Client::Succeeded } else { Client::Failed }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Client {
    #[default]
    Starting,
    /// The first attempt is that of `scp`, whichever client retries.
    StartingOverlay,
    /// The value is the next block of the source.
    Writing(usize),
    Closing,
    Retrying,
    /// The value is the size that the client was given, or 0.
    Told(usize),
    Succeeded,
    Failed,
}

impl Client {
    pub fn is_connected(self) -> bool {
        matches!(self, Client::Writing(_) | Client::Closing)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Shown {
    Part { id: usize, length: usize },
    Stored(usize),
}

impl ReplaceModel {
    pub(super) fn client(&self, s: &mut ModelState) -> Option<Client> {
        Some(match s.client {
            Client::Starting => self.start_again(s),
            Client::StartingOverlay => {
                self.begin_overlay(s);
                Client::Writing(0)
            }
            Client::Writing(next) => {
                let upload = s.upload(s.attempt)?;
                if next >= NEW.len() {
                    upload.phase = Phase::Closing;
                    return Some(Client::Closing);
                }
                self.write(&mut upload.staged, next);
                Client::Writing(next + 1)
            }
            Client::Retrying => Client::Told(self.ask(s)),
            Client::Told(size) => {
                let next = self.retry(s, size);
                (s.shown, s.is_lagging) = (None, false);
                next
            }
            _ => return None,
        })
    }

    fn start_again(&self, s: &mut ModelState) -> Client {
        self.begin(s, Vec::new(), 0);
        Client::Writing(0)
    }

    fn write(&self, file: &mut Vec<Block>, block: usize) {
        let at = if self.uploader.flags().append { file.len() } else { block };
        file.resize(file.len().max(at + 1), Block::Hole);
        file[at] = NEW[block];
    }

    fn ask(&self, s: &mut ModelState) -> usize {
        let size = match self.uploader {
            Uploader::Putty => return 0,
            Uploader::Script => return self.listed(s, false),
            _ if s.is_lagging => return s.stored.len(),
            Uploader::Lftp | Uploader::Curl | Uploader::OpenSsh | Uploader::Scp => self.stat(s).unwrap_or(0),
            Uploader::Ftp => self.size(s).unwrap_or(0),
            Uploader::FileZilla => self.listed(s, true),
        };
        let of_part = |id| if s.kept() == Some(size) { Shown::Part { id, length: size } } else { Shown::Stored(size) };
        s.shown = s.last_note().map(|note| of_part(note.id));
        size
    }

    fn retry(&self, s: &mut ModelState, size: usize) -> Client {
        let seems_complete = size >= NEW.len();
        let is_unnoted = (s.last_note().is_none() && s.stored == NEW) || s.is_collected;
        let is_overtaken = (s.is_lagging || self.uploader == Uploader::Script) && is_unnoted;
        let may_send_nothing = matches!(self.uploader, Uploader::Curl | Uploader::Ftp | Uploader::FileZilla);
        // Rule 11.11 allows a wrong result here: a client that was told of a free name appends to a later file.
        let has_come = s.is_collected && s.stored == NEW;
        s.is_unguarded |= is_overtaken || has_come || (s.is_lagging && seems_complete && may_send_nothing);
        match self.uploader {
            Uploader::Putty | Uploader::Scp => self.resume(s, 0),
            Uploader::OpenSsh if seems_complete => Client::Failed,
            Uploader::OpenSsh => self.resume(s, size),
            Uploader::Ftp | Uploader::FileZilla if seems_complete => Client::Succeeded,
            Uploader::Script if seems_complete => self.start_again(s),
            _ if size == 0 => self.start_again(s),
            _ => self.resume(s, size),
        }
    }

    /// Opens the name without TRUNC, to send the blocks from `offset` on.
    fn resume(&self, s: &mut ModelState, offset: usize) -> Client {
        let flags = self.uploader.flags();
        let name = self.name_state(s);
        let is_ftp = matches!(self.uploader, Uploader::Ftp | Uploader::FileZilla);
        let Ok(mut action) = decide(flags, name, if is_ftp { Start::Length(offset as u64) } else { Start::Unknown })
        else {
            return self.refused();
        };

        let offset = match (self.uploader, action) {
            (Uploader::Putty, Action::Continue) => s.kept().unwrap_or(0),
            (Uploader::Putty, _) => s.stored.len(),
            _ => offset,
        };
        if !is_ftp && self.variant != Variant::IgnoresFirstOffset {
            let start = if offset < NEW.len() { Start::At(offset as u64) } else { Start::Never };
            match decide(flags, name, start) {
                Ok(later) => action = later,
                Err(_) if start == Start::Never => return self.uploader.after_refused_close(),
                Err(_) => return self.refused(),
            }
        }

        match action {
            Action::Continue => {
                let part = match s.last_note().map(|note| &note.state) {
                    Some(NoteState::Interrupted(part)) => part.clone(),
                    _ => Vec::new(),
                };
                let min_size = part.len() + 1;
                self.begin(s, part, min_size);
            }
            Action::NewDraft if offset >= NEW.len() => return Client::Succeeded,
            Action::NewDraft => self.begin(s, Vec::new(), 0),
            Action::Overlay { .. } => self.begin_overlay(s),
            _ => {
                (offset..NEW.len()).for_each(|block| self.write(&mut s.stored, block));
                return Client::Succeeded;
            }
        }
        Client::Writing(offset)
    }

    fn refused(&self) -> Client {
        if self.variant == Variant::RefusesAtClose { self.uploader.after_refused_close() } else { Client::Failed }
    }

    fn name_state(&self, s: &ModelState) -> NameState {
        let is_missed = match self.variant {
            Variant::SkipsBarrier => s.is_lagging,
            Variant::AppendsBlindly => self.uploader == Uploader::Script && s.kept() <= Some(0),
            _ => false,
        };
        let (draft, content) = match (s.last_note().filter(|_| !is_missed), s.kept()) {
            (None, _) => (Draft::None, Shown::Stored(s.stored.len())),
            (Some(_), None) => (Draft::Blocked, Shown::Stored(s.stored.len())),
            (Some(note), Some(length)) => (Draft::Cut(length as u64), Shown::Part { id: note.id, length }),
        };

        let last_size = match s.shown {
            None => LastSize::None,
            Some(shown) if shown == content || self.variant == Variant::IgnoresShownSize => LastSize::Fits,
            Some(_) => LastSize::OfOtherContent,
        };
        let stored = (!s.stored.is_empty()).then_some(s.stored.len() as u64);
        NameState { stored, draft, last_size, mode: Mode::Resumable, ..NameState::default() }
    }
}
