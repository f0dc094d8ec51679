//! The extra operations of a root in an object store, where files cannot be renamed (protocol section 13).

use std::time::Duration;

use async_trait::async_trait;

use crate::{FileStat, GuardRef, InodeName, SetStat, VfsResult};

#[async_trait]
pub trait ObjectOps: Send + Sync {
    /// Returns the inode that `stat` would report for a folder, without sending a request.
    fn folder_inode(&self, path: &[u8]) -> VfsResult<InodeName>;
    /// Lists all names in a folder with one request. Returns `None` if there are too many.
    async fn names_in(&self, path: &[u8], guard: &GuardRef) -> VfsResult<Option<Vec<Vec<u8>>>>;
    /// Returns whether `wanted` sets times or a mode that this store can save. Saving them requires rewriting the file.
    fn stores_attributes(&self, wanted: &SetStat) -> bool;
    /// Returns how long a failing request of an open upload is repeated.
    fn retry_time(&self) -> Duration;
    /// Returns whether a removal spares an object that has just replaced the one that was seen.
    async fn removes_conditionally(&self, guard: &GuardRef) -> VfsResult<bool>;
    /// Authorizes a rename and returns the source's metadata.
    async fn authorize_move(&self, from: &[u8], to: &[u8], replaces: bool, guard: &GuardRef) -> VfsResult<FileStat>;
    /// Returns whether one folder can appear at several paths, as in Tahoe-LAFS. Removing its files then removes them
    /// at all those paths.
    fn links_folders(&self) -> bool;
    /// Removes a folder from its parent without deleting its contents, which other paths may still reach. Requires
    /// [`Self::links_folders`].
    async fn unlink_folder(&self, path: &[u8], guard: &GuardRef) -> VfsResult<()>;
    /// Moves a folder. If the store cannot do that in one step, only creates the folder `to` and returns `false`. The
    /// caller must then move the contents and remove `from`.
    async fn move_folder(&self, from: &[u8], to: &[u8], guard: &GuardRef) -> VfsResult<bool>;
}
