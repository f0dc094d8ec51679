//! Jobs on paths. They run one at a time, in order.

use std::sync::Arc;

use flotilla_session::{Files, OpenFlags, SetStat, StatView};
use tokio::sync::Mutex;

use super::{Listing, Outcome, Target, extension};
use crate::{
    codec::{ChecksumRequest, reply},
    engine::{conflict::canonical_from, progress::Progress},
};

/// The maximum size of a NAME reply with one name. It contains the name, of up to `PATH_MAX` bytes, twice.
const NAME_REPLY_BYTES: usize = 2 * 4096 + 32;

#[derive(Debug)]
pub(in crate::engine) enum PathWork {
    Open { path: Vec<u8>, flags: OpenFlags, attributes: SetStat, progress: Option<Arc<Progress>> },
    OpenDir { path: Vec<u8>, large_replies: bool },
    Stat { path: Vec<u8> },
    LinkStat { path: Vec<u8> },
    SetStat { path: Vec<u8>, wanted: SetStat },
    Remove { path: Vec<u8> },
    MakeDir { path: Vec<u8>, attributes: SetStat },
    RemoveDir { path: Vec<u8> },
    RealPath { path: Vec<u8> },
    Rename { from: Vec<u8>, to: Vec<u8> },
    PosixRename { from: Vec<u8>, to: Vec<u8> },
    ReadLink { path: Vec<u8> },
    Symlink { target: Vec<u8>, link: Vec<u8> },
    Space { path: Vec<u8> },
    SpaceAvailable { path: Vec<u8> },
    HardLink { from: Vec<u8>, to: Vec<u8> },
    LinkSetStat { path: Vec<u8>, wanted: SetStat },
    Expand { path: Vec<u8> },
    Names { users: Vec<u8>, groups: Vec<u8> },
    Check { path: Vec<u8>, check: ChecksumRequest },
}

impl PathWork {
    /// Returns the paths as the client sent them. Most requests have only one.
    pub fn paths(&self) -> (&[u8], Option<&[u8]>) {
        match self {
            Self::Open { path, .. }
            | Self::OpenDir { path, .. }
            | Self::Stat { path }
            | Self::LinkStat { path }
            | Self::SetStat { path, .. }
            | Self::Remove { path }
            | Self::MakeDir { path, .. }
            | Self::RemoveDir { path }
            | Self::RealPath { path }
            | Self::ReadLink { path }
            | Self::Space { path }
            | Self::SpaceAvailable { path }
            | Self::LinkSetStat { path, .. }
            | Self::Expand { path }
            | Self::Check { path, .. } => (path, None),
            Self::Names { users, groups } => (users, Some(groups)),
            Self::Rename { from, to } | Self::PosixRename { from, to } | Self::HardLink { from, to } => {
                (from, Some(to))
            }
            Self::Symlink { target, link } => (link, Some(target)),
        }
    }

    /// Returns the normalized paths of the request. Earlier changes of open files at or below them must finish first.
    pub fn touches(&self, start: &[u8]) -> Vec<Vec<u8>> {
        match self {
            // These access no file, and clients send them often.
            Self::RealPath { .. } | Self::Expand { .. } | Self::Names { .. } => Vec::new(),
            Self::Symlink { link, .. } => vec![canonical_from(start, link)],
            other => {
                let (one, two) = other.paths();
                [Some(one), two].into_iter().flatten().map(|path| canonical_from(start, path)).collect()
            }
        }
    }

    /// Returns the memory to reserve for the reply. Small replies, such as handles and attributes, need none.
    pub fn reply_bytes(&self) -> usize {
        match self {
            Self::RealPath { .. } | Self::ReadLink { .. } | Self::Expand { .. } | Self::Names { .. } => {
                NAME_REPLY_BYTES
            }
            Self::Check { .. } => extension::MAX_SUMS,
            _ => 0,
        }
    }

    pub fn opens(&self) -> bool {
        matches!(self, Self::Open { .. } | Self::OpenDir { .. })
    }

    pub async fn run(self, id: u32, files: &dyn Files) -> Outcome {
        let done = |()| reply::ok(id);
        match self {
            Self::Open { path, flags, attributes, progress } => match files.open(&path, flags, attributes).await {
                Ok(file) => Outcome::Opened { target: Target::File { file, append: flags.append, progress }, path },
                Err(failure) => failure.into(),
            },
            Self::OpenDir { path, large_replies } => open_dir(files, path, large_replies).await,
            Self::Stat { path } => {
                Outcome::of(files.stat_as(&path, StatView::SftpStat).await, |shown| match shown.size_withheld {
                    None => reply::attributes(id, &shown.stat),
                    Some(_) => reply::attributes_without_size(id, &shown.stat),
                })
            }
            Self::LinkStat { path } => Outcome::of(files.lstat(&path).await, |stat| reply::attributes(id, &stat)),
            Self::SetStat { path, wanted } => Outcome::of(files.set_stat(&path, wanted).await, done),
            Self::Remove { path } => Outcome::of(files.remove(&path).await, done),
            Self::MakeDir { path, attributes } => Outcome::of(files.make_dir(&path, attributes).await, done),
            Self::RemoveDir { path } => Outcome::of(files.remove_dir(&path).await, done),
            Self::RealPath { path } => Outcome::of(files.real_path(&path).await, |name| reply::one_name(id, &name)),
            Self::Rename { from, to } => Outcome::of(files.rename(&from, &to).await, done),
            Self::PosixRename { from, to } => Outcome::of(files.posix_rename(&from, &to).await, done),
            Self::ReadLink { path } => Outcome::of(files.read_link(&path).await, |name| reply::one_name(id, &name)),
            Self::Symlink { target, link } => Outcome::of(files.symlink(&target, &link).await, done),
            Self::Space { path } => Outcome::of(files.space(&path).await, |left| reply::space(id, &left)),
            Self::SpaceAvailable { path } => {
                Outcome::of(files.space(&path).await, |left| reply::space_available(id, &left))
            }
            Self::HardLink { from, to } => Outcome::of(files.hard_link(&from, &to).await, done),
            Self::LinkSetStat { path, wanted } => Outcome::of(files.set_link_stat(&path, wanted).await, done),
            Self::Expand { path } => {
                Outcome::of(extension::expand(files, &path).await, |name| reply::one_name(id, &name))
            }
            Self::Names { users, groups } => Outcome::Reply(extension::names(id, files, &users, &groups).await),
            Self::Check { path, check } => {
                Outcome::of(extension::check_name(id, files, &path, check).await, |reply| reply)
            }
        }
    }
}

async fn open_dir(files: &dyn Files, path: Vec<u8>, large_replies: bool) -> Outcome {
    match files.open_dir(&path).await {
        Ok(source) => {
            let listing = Listing::new(files, &path, source, large_replies).await;
            Outcome::Opened { target: Target::Directory(Arc::new(Mutex::new(listing))), path }
        }
        Err(failure) => failure.into(),
    }
}
