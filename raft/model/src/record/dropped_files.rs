//! What guests have sent through a drop link. It outlasts the files, which a job may take away (protocol rule 24.10).

use serde::{Deserialize, Serialize};

use crate::{LinkId, State};

/// One file or folder of one visit. The visit's secret enters each digest, so no guest can name another's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DropId {
    pub visit: [u8; 8],
    pub path: [u8; 8],
    pub content: [u8; 8],
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DroppedFile {
    pub id: DropId,
    /// Whether its node has confirmed it. Until then, it may or may not be published.
    pub is_stored: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DroppedFiles {
    pub link: LinkId,
    /// Oldest first.
    pub files: Vec<DroppedFile>,
}

impl DroppedFile {
    /// The number of files and folders that a drop link remembers. An older one arrives again if a guest repeats it.
    pub const MAX_PER_LINK: usize = 4_000;
}

impl State {
    pub fn dropped_files(&self, link: LinkId) -> &[DroppedFile] {
        self.dropped_files.get(&link).map_or(&[], |row| &row.files)
    }
}
