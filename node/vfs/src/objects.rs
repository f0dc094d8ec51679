//! What a root offers where files cannot be renamed (`docs/protocol.md` 13).

use async_trait::async_trait;

use crate::backend::{FileStat, GuardRef, InodeName, SetStat, VfsResult};

#[async_trait]
pub trait Objects: Send + Sync {
    /// What `stat` would give as the folder's inode, without a request.
    fn folder_name(&self, path: &[u8]) -> VfsResult<InodeName>;
    /// All names in a folder, by one request. `None`: they are too many for that.
    async fn names_in(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Option<Vec<Vec<u8>>>>;
    /// Whether a version would store any of these attributes, beside the size.
    fn keeps(&self, wanted: &SetStat) -> bool;
    /// Asks the guard as a rename would, and returns what would be moved.
    async fn judge_move(&self, from: &[u8], to: &[u8], replaces: bool, guard: &GuardRef) -> VfsResult<FileStat>;
    /// Whether a folder may have links elsewhere, which would lose the files that are removed from it.
    fn links_folders(&self) -> bool;
    /// Removes a folder's link, and leaves its contents. Needs `links_folders`.
    async fn unlink_folder(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()>;
    /// `false`: the new folder is only made. The caller moves the contents and removes the old one.
    async fn move_folder(&self, from: &[u8], to: &[u8], guard: &GuardRef) -> VfsResult<bool>;
}
