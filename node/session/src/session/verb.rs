//! Implements [`Files`] for a session, with one module per operation.
//!
//! This module may call `upload`, `file`, `reporting`, `resume` and `mount`.

mod first_change;
mod hard_link;
mod make_dir;
mod move_objects;
mod open;
mod open_dir;
mod open_draft;
mod open_read;
mod open_upload;
mod open_write;
mod plan_upload;
mod posix_rename;
mod read_link;
mod real_path;
mod remove;
mod remove_dir;
mod rename;
mod rename_across;
mod rename_draft;
mod rename_folder;
mod resume;
mod set_stat;
mod space;
mod stat;
mod symlink;
mod take;

use std::sync::Arc;

use flotilla_macros::async_impl;
use flotilla_model::FileVerb;

pub use self::plan_upload::UploadPlan;
use crate::files::*;
use crate::session::Session;

#[async_impl]
impl Files for Session {
    async fn open(&self, path: &[u8], flags: OpenFlags, attributes: SetStat) -> Result<Arc<dyn OpenFile>, FileError> {
        open::run(self, path, flags, attributes).await
    }
    async fn open_dir(&self, path: &[u8]) -> Result<Box<dyn OpenDir>, FileError> {
        let view = if self.connection.has(crate::Habit::ResumesFromListings) {
            StatView::PartsListing
        } else {
            StatView::Listing
        };
        self.open_dir_as(path, view).await
    }
    async fn stat(&self, path: &[u8]) -> Result<FileStat, FileError> {
        Ok(stat::run(self, path, true, StatView::NoSize).await?.stat)
    }
    async fn stat_as(&self, path: &[u8], view: StatView) -> Result<ShownStat, FileError> {
        stat::run(self, path, true, view).await
    }
    async fn lstat(&self, path: &[u8]) -> Result<FileStat, FileError> {
        Ok(stat::run(self, path, false, StatView::Listing).await?.stat)
    }
    async fn set_stat(&self, path: &[u8], wanted: SetStat) -> Result<(), FileError> {
        let outcome = set_stat::run(self, path, wanted).await;
        if wanted.size.is_some() {
            self.report_if_failed(FileVerb::Truncate, path, None, outcome).await
        } else {
            outcome
        }
    }
    async fn set_link_stat(&self, path: &[u8], wanted: SetStat) -> Result<(), FileError> {
        set_stat::of_link(self, path, wanted).await
    }
    async fn hard_link(&self, from: &[u8], to: &[u8]) -> Result<(), FileError> {
        hard_link::run(self, from, to).await
    }
    fn reads_ahead(&self) -> bool {
        self.home.root.has_objects()
    }

    fn start_path(&self) -> &[u8] {
        self.start_folder().as_bytes()
    }
    fn owner(&self) -> &str {
        self.username().as_str()
    }
    async fn remove(&self, path: &[u8]) -> Result<(), FileError> {
        let outcome = remove::run(self, path).await;
        self.report_if_failed(FileVerb::Delete, path, None, outcome).await
    }
    async fn make_dir(&self, path: &[u8], attributes: SetStat) -> Result<(), FileError> {
        make_dir::run(self, path, attributes).await
    }
    async fn remove_dir(&self, path: &[u8]) -> Result<(), FileError> {
        let outcome = remove_dir::run(self, path).await;
        self.report_if_failed(FileVerb::Rmdir, path, None, outcome).await
    }
    async fn real_path(&self, path: &[u8]) -> Result<Vec<u8>, FileError> {
        real_path::run(self, path).await
    }
    async fn rename(&self, from: &[u8], to: &[u8]) -> Result<(), FileError> {
        let outcome = rename::run(self, from, to).await;
        self.report_if_failed(FileVerb::Rename, from, Some(to), outcome).await
    }
    async fn posix_rename(&self, from: &[u8], to: &[u8]) -> Result<(), FileError> {
        let outcome = posix_rename::run(self, from, to).await;
        self.report_if_failed(FileVerb::Rename, from, Some(to), outcome).await
    }
    async fn read_link(&self, path: &[u8]) -> Result<Vec<u8>, FileError> {
        read_link::run(self, path).await
    }
    async fn symlink(&self, target: &[u8], link: &[u8]) -> Result<(), FileError> {
        symlink::run(self, target, link).await
    }
    async fn space(&self, path: &[u8]) -> Result<SpaceLeft, FileError> {
        space::run(self, path).await
    }
}
