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
pub(crate) struct Tree {
    pub entries: Vec<Entry>,
    /// The folder that the client sees as the root. A guest must not learn its path.
    pub top: VPath,
    path_bytes: usize,
}

/// Decides whether an entry belongs to a tree.
type Filter<'a> = &'a (dyn Fn(&VPath, FileKind) -> bool + Sync);

impl Tree {
    fn new(top: VPath) -> Tree {
        Tree { entries: Vec::new(), top, path_bytes: 0 }
    }

    /// Reads these entries with all below them. Fails if a folder cannot be listed.
    pub async fn of(session: &Session, chosen: &BTreeSet<VPath>) -> Outcome<Tree> {
        let mut tree = Tree::new(VPath::root());
        for path in chosen.iter().filter(|path| !lies_in_another(path, chosen)) {
            let stat = session.lstat(&path.absolute()).await.map_err(|error| Failure::at(path, error))?;
            tree.add(path.clone(), &stat)?;
        }
        tree.descend(session, &|_, _| true).await
    }

    /// Reads all below a folder.
    pub async fn below(session: &Session, folder: &VPath) -> Outcome<Tree> {
        Tree::within(session, VPath::root(), folder, &|_, _| true).await
    }

    /// Reads the included entries below a folder, for a client who sees only `top`.
    pub async fn within(session: &Session, top: VPath, folder: &VPath, includes: Filter<'_>) -> Outcome<Tree> {
        let mut tree = Tree::new(top);
        tree.add_content(session, folder, includes).await?;
        tree.descend(session, includes).await
    }

    /// Names the entry that has failed, by the path that the client knows.
    pub fn failure_at(&self, path: &VPath, cause: impl Into<Failure>) -> Failure {
        let below = &path.as_bytes()[self.top.as_bytes().len()..];
        Failure::at(&VPath::root().join(below.strip_prefix(b"/").unwrap_or(below)), cause)
    }

    async fn descend(mut self, session: &Session, includes: Filter<'_>) -> Outcome<Tree> {
        let mut next = 0;
        while let Some(entry) = self.entries.get(next) {
            next += 1;
            if entry.kind == FileKind::Directory {
                self.add_content(session, &entry.path.clone(), includes).await?;
            }
        }

        self.entries.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(self)
    }

    async fn add_content(&mut self, session: &Session, folder: &VPath, includes: Filter<'_>) -> Outcome<()> {
        let opened = session.open_dir_as(&folder.absolute(), StatView::Stored).await;
        let mut listing = opened.map_err(|error| self.failure_at(folder, error))?;

        loop {
            let batch = listing.next(BATCH).await.map_err(|error| self.failure_at(folder, error))?;
            if batch.is_empty() {
                return Ok(());
            }
            for entry in batch {
                let path = folder.join(&entry.name);
                if includes(&path, entry.stat.kind) {
                    self.add(path, &entry.stat)?;
                }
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
