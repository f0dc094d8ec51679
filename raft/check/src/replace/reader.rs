//! The client that downloads. It trusts the size that it was given, and reads no more than that.

use super::{Block, ModelState, ReplaceModel, Variant};

/// The way in which a client learns the size of its download.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Downloader {
    /// Reads a listing, and does not open a file that is listed as empty.
    Mirror,
    /// Sends STAT, and takes a missing size for 0.
    Sftp,
    /// Sends SIZE. Without a size it reads until the data ends.
    Ftp,
    /// Acts like [`Self::Ftp`], but downloads in another session. No note changes in between.
    Pooled,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Reader {
    #[default]
    Starting,
    Told {
        size: Option<usize>,
        /// Whether the session remembers that the size was not the stored file's.
        is_wrong: bool,
        /// Whether the old file was still stored.
        was_old: bool,
    },
    /// The download was refused, or the file was replaced after its size was given, as can happen on any server.
    Stopped,
    Right {
        is_beside_note: bool,
    },
    Wrong,
}

impl ReplaceModel {
    pub(super) fn reader(&self, s: &ModelState) -> Option<Reader> {
        let (is_old, has_part) = (s.stored.contains(&Block::Old), s.kept() > Some(0));
        let told = |size, is_wrong| Reader::Told { size, is_wrong, was_old: is_old };
        Some(match (s.reader, self.downloader?) {
            _ if s.is_collected && s.reader != Reader::Wrong => Reader::Stopped,
            (Reader::Starting, Downloader::Mirror) => match self.listed(s, false) {
                0 => Reader::Wrong,
                size => told(Some(size), false),
            },
            (Reader::Starting, Downloader::Sftp) => told(self.stat(s).or(Some(0)), s.kept().is_some()),
            (Reader::Starting, Downloader::Ftp) => told(self.size(s), has_part),
            (Reader::Starting, Downloader::Pooled) => self.download(s, self.size(s), false),
            (Reader::Told { was_old, .. }, _) if was_old != is_old => Reader::Stopped,
            (Reader::Told { size, is_wrong, .. }, _) => self.download(s, size, is_wrong),
            _ => return None,
        })
    }

    fn download(&self, s: &ModelState, size: Option<usize>, is_wrong: bool) -> Reader {
        let is_refused = (is_wrong && self.variant != Variant::ReadsAfterWrongSize)
            || (s.kept() > Some(0) && self.variant != Variant::ReadsBesidePart);
        match size {
            _ if is_refused => Reader::Stopped,
            Some(size) if size < s.stored.len() => Reader::Wrong,
            _ => Reader::Right { is_beside_note: !s.notes.is_empty() && s.stored.contains(&Block::Old) },
        }
    }
}
