//! The client that uploads, and the server's decision at its OPEN.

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
}

impl Uploader {
    pub(super) fn after_refused_close(self) -> Client {
        if self == Uploader::Curl { Client::Succeeded } else { Client::Failed }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Client {
    #[default]
    Starting,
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

enum Opened {
    InPlace,
    Part,
    Empty { min_size: usize },
    Refused,
}

impl ReplaceModel {
    pub(super) fn client(&self, s: &mut ModelState) -> Option<Client> {
        Some(match s.client {
            Client::Starting => self.start_again(s),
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
        let appends = matches!(self.uploader, Uploader::OpenSsh | Uploader::Script);
        let at = if appends { file.len() } else { block };
        file.resize(file.len().max(at + 1), Block::Hole);
        file[at] = NEW[block];
    }

    fn ask(&self, s: &mut ModelState) -> usize {
        let size = match self.uploader {
            Uploader::Putty => return 0,
            Uploader::Script => return self.listed(s, false),
            _ if s.is_lagging => return s.stored.len(),
            Uploader::Lftp | Uploader::Curl | Uploader::OpenSsh => self.stat(s).unwrap_or(0),
            Uploader::Ftp => self.size(s).unwrap_or(0),
            Uploader::FileZilla => self.listed(s, true),
        };
        let of_part = |id| if s.kept() == Some(size) { Shown::Part { id, length: size } } else { Shown::Stored(size) };
        s.shown = s.notes.last().map(|note| of_part(note.id));
        size
    }

    fn retry(&self, s: &mut ModelState, size: usize) -> Client {
        let seems_complete = size >= NEW.len();
        let is_overtaken = (s.is_lagging || self.uploader == Uploader::Script) && s.notes.is_empty() && s.stored == NEW;
        let may_send_nothing = matches!(self.uploader, Uploader::Curl | Uploader::Ftp | Uploader::FileZilla);
        s.is_unguarded |= is_overtaken || (s.is_lagging && seems_complete && may_send_nothing);
        match self.uploader {
            Uploader::Putty => self.resume(s, size),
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
        let is_putty = self.uploader == Uploader::Putty;
        match self.open(s, offset) {
            Opened::Refused => return Client::Failed,
            Opened::InPlace => {
                let offset = if is_putty { s.stored.len() } else { offset };
                (offset..NEW.len()).for_each(|block| self.write(&mut s.stored, block));
                return Client::Succeeded;
            }
            Opened::Empty { min_size } => self.begin(s, Vec::new(), min_size),
            Opened::Part => {
                let Some(NoteState::Interrupted(part)) = s.notes.pop().map(|note| note.state) else {
                    return Client::Failed;
                };
                let min_size = part.len() + 1;
                self.begin(s, part, min_size);
            }
        }
        let is_unasked = self.uploader == Uploader::Curl && s.shown.is_none() && self.variant != Variant::WritesUnasked;
        if is_unasked && offset < NEW.len() {
            s.end(s.attempt, true);
            return Client::Failed;
        }
        Client::Writing(if is_putty { s.upload(s.attempt).map_or(0, |upload| upload.staged.len()) } else { offset })
    }

    fn open(&self, s: &ModelState, offset: usize) -> Opened {
        use Uploader::*;
        let (old_size, part) = (s.stored.len(), s.kept().filter(|length| *length > 0));
        let is_ftp = matches!(self.uploader, Ftp | FileZilla);
        let is_missed = match self.variant {
            Variant::SkipsBarrier => s.is_lagging,
            Variant::AppendsBlindly => self.uploader == Script && part.is_none(),
            _ => false,
        };
        let only_whole = match self.uploader {
            Lftp | Curl | Putty => Opened::Empty { min_size: old_size },
            _ => Opened::Refused,
        };
        match s.shown {
            Some(Shown::Part { id, length }) => {
                let is_same = s.kept() == Some(length) && s.notes.last().is_some_and(|note| note.id == id);
                match is_same || (self.variant == Variant::IgnoresShownSize && s.kept().is_some()) {
                    true if length == 0 => Opened::Empty { min_size: 1 },
                    true => Opened::Part,
                    false => Opened::Refused,
                }
            }
            Some(Shown::Stored(size)) if size != old_size => Opened::Refused,
            _ if s.notes.is_empty() || is_missed => match is_ftp && offset != old_size {
                true => Opened::Refused,
                false => Opened::InPlace,
            },
            Some(Shown::Stored(_)) if self.uploader == Curl && self.variant != Variant::RefusesAtClose => {
                Opened::Refused
            }
            None if matches!(self.uploader, Lftp | Curl | Putty) && part.is_some() => Opened::Part,
            None if is_ftp && part == Some(offset) => Opened::Part,
            _ => only_whole,
        }
    }
}
