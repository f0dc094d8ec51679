//! Which feature level a caller's command needs: a member that knows less could not read it, or would decide otherwise.

use super::Command;

/// From this level on a folder may be without a path.
const BARE_FOLDERS: u32 = 4;

impl Command {
    /// The level, and what of the command asks for it. `None`: every version takes it.
    pub fn needs_level(&self) -> Option<(u32, &'static str)> {
        match self {
            Command::PutFolder(put) if put.spec.mapped_path.is_empty() => {
                Some((BARE_FOLDERS, "a folder without a path"))
            }
            _ => None,
        }
    }
}
