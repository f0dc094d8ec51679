//! Lists all that is in some of a user's files and folders. It follows no symlink.

use std::collections::BTreeSet;

use flotilla_model::SecretDigest;
use flotilla_session::{FileKind, FileStat, Files, Session, StatView, VPath};
use http::StatusCode;

use crate::failure::{Failure, Outcome};
use crate::listing::BATCH;
use crate::transfer::download::version_digest;

const MAX_ENTRIES: usize = 50_000;
const MAX_PATH_BYTES: usize = 8 << 20;

pub(crate) struct Entry {
    pub path: VPath,
    pub kind: FileKind,
    /// The time of the last change, in seconds.
    pub modified: i64,
    pub size: u64,
    /// It changes whenever a file is replaced or changed. A folder has none.
    pub version: Option<SecretDigest>,
}

/// The entries, each folder before its content.
#[derive(Default)]
pub(crate) struct Tree {
    pub entries: Vec<Entry>,
    path_bytes: usize,
}

impl Tree {
    /// Reads these entries with all below them. Fails if a folder cannot be listed.
    pub async fn of(session: &Session, chosen: &BTreeSet<VPath>) -> Outcome<Tree> {
        let mut tree = Tree::default();
        for path in chosen.iter().filter(|path| !lies_in_another(path, chosen)) {
            let stat = session.lstat(&path.absolute()).await.map_err(|error| Failure::at(path, error))?;
            tree.add(path.clone(), &stat)?;
        }
        tree.descend(session).await
    }

    /// Reads all below a folder.
    pub async fn below(session: &Session, folder: &VPath) -> Outcome<Tree> {
        let mut tree = Tree::default();
        tree.add_content(session, folder).await?;
        tree.descend(session).await
    }

    async fn descend(mut self, session: &Session) -> Outcome<Tree> {
        let mut next = 0;
        while let Some(entry) = self.entries.get(next) {
            next += 1;
            if entry.kind == FileKind::Directory {
                self.add_content(session, &entry.path.clone()).await?;
            }
        }

        self.entries.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(self)
    }

    async fn add_content(&mut self, session: &Session, folder: &VPath) -> Outcome<()> {
        let failed = |error| Failure::at(folder, error);
        let mut listing = session.open_dir_as(&folder.absolute(), StatView::Stored).await.map_err(failed)?;

        loop {
            let batch = listing.next(BATCH).await.map_err(failed)?;
            if batch.is_empty() {
                return Ok(());
            }
            for entry in batch {
                self.add(folder.join(&entry.name), &entry.stat)?;
            }
        }
    }

    fn add(&mut self, path: VPath, stat: &FileStat) -> Outcome<()> {
        self.path_bytes += path.as_bytes().len();
        if self.entries.len() == MAX_ENTRIES || self.path_bytes > MAX_PATH_BYTES {
            let why = "that is over 50,000 files and folders, or over 8 MiB of names: choose fewer";
            return Err(Failure::new(StatusCode::PAYLOAD_TOO_LARGE, why));
        }

        let version = (stat.kind != FileKind::Directory).then(|| version_digest(stat));
        self.entries.push(Entry { path, kind: stat.kind, modified: stat.mtime.0, size: stat.size, version });
        Ok(())
    }
}

fn lies_in_another(path: &VPath, chosen: &BTreeSet<VPath>) -> bool {
    crate::path::ancestors(path).skip(1).any(|above| chosen.contains(&above))
}
