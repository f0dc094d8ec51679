//! Removes only those files of a home that are known to exist elsewhere (protocol rule 15.5).

use flotilla_model::Amount;
use flotilla_vfs::{Durability, FileKind, FileStat, SetStat, VfsError, VfsResult};
use futures::{StreamExt, TryStreamExt};

use super::attempt::MoveError;
use super::copy::have_same_content;
use super::home::{Home, MAX_CONCURRENT_FILES, size_of, unless_gone};
use super::journal::{Entry, Journal};
use crate::VPath;

pub(super) struct Removal<'a> {
    pub home: &'a Home,
    /// The record of the files that are safe to remove.
    pub journal: &'a Journal,
    /// The home at the other end of the move. A file that `journal` does not list may still be removed if this home has
    /// an identical file at the same path.
    pub other_home: Option<&'a Home>,
    /// Folders to leave untouched, because they may be other users' homes.
    pub spared: &'a [VPath],
}

impl Removal<'_> {
    /// Removes the files at or below `path` that are known to exist elsewhere. Returns the size and number of the files
    /// that remain. The home's root folder is never removed.
    pub async fn run(&self, path: &VPath, kind: FileKind) -> Result<Amount, MoveError> {
        match self.home.root.objects().filter(|objects| objects.links_folders()) {
            _ if kind != FileKind::Directory => self.file(path, true).await,
            None => self.tree(path, true).await,
            Some(_) if self.spared.contains(path) => Ok(Amount::ZERO),
            Some(_) if path.is_root() => {
                let mut left = Amount::ZERO;
                for (name, stat) in self.home.list(path).await? {
                    left += Box::pin(self.run(&path.join(&name), stat.kind)).await?;
                }
                Ok(left)
            }
            Some(objects) => {
                let left = self.tree(path, false).await?;
                if left.is_zero() {
                    unless_gone(objects.unlink_folder(path.as_bytes(), &self.home.guard).await)?;
                }
                Ok(left)
            }
        }
    }

    /// Removes a tree, and returns the usage of the remaining files. If `removes` is false, it is a dry run.
    async fn tree(&self, top: &VPath, removes: bool) -> Result<Amount, MoveError> {
        // Each folder is visited twice, first to list it and later to remove it.
        let (home, mut folders, mut left) = (self.home, vec![(top.clone(), false)], Amount::ZERO);
        while let Some((folder, is_emptied)) = folders.pop() {
            if self.spared.contains(&folder) {
                left += Amount::of(0, 1);
                continue;
            }
            if is_emptied {
                match unless_gone(home.root.remove_dir(folder.as_bytes(), Durability::Close, &home.guard).await) {
                    Ok(_) | Err(VfsError::NotEmpty) => continue,
                    Err(error) => return Err(home.error_at(&folder, &error)),
                }
            }
            folders.extend((removes && !folder.is_root()).then(|| (folder.clone(), true)));
            let mut files = Vec::new();
            for (name, stat) in home.list(&folder).await? {
                let path = folder.join(&name);
                if stat.kind != FileKind::Directory {
                    files.push(path);
                    continue;
                }
                if stat.mode & 0o700 != 0o700 {
                    let open = SetStat { mode: Some(stat.mode | 0o700), ..SetStat::default() };
                    let _ = home.root.set_stat(path.as_bytes(), open, &home.guard).await;
                }
                folders.push((path, false));
            }
            let each = futures::stream::iter(files).map(|path| async move { self.file(&path, removes).await });
            left = each
                .buffer_unordered(MAX_CONCURRENT_FILES)
                .try_fold(left, |sum, more| async move { Ok(sum + more) })
                .await?;
        }
        Ok(left)
    }

    async fn file(&self, path: &VPath, removes: bool) -> Result<Amount, MoveError> {
        let left = async {
            let Some(found) = self.home.stat(path).await? else { return Ok(Amount::ZERO) };
            let is_gone =
                self.may_remove(path, &found).await? && (!removes || self.home.remove_seen(path, &found).await?);
            Ok(if is_gone { Amount::ZERO } else { size_of(&found) })
        };
        left.await.map_err(|error| self.home.error_at(path, &error))
    }

    async fn may_remove(&self, path: &VPath, found: &FileStat) -> VfsResult<bool> {
        match self.other_home {
            _ if self.journal.visit(Entry::removable(path, found)) => Ok(true),
            Some(twin) => {
                Ok(have_same_content(self.home, twin, path).await? && self.home.is_unchanged(path, found).await?)
            }
            None => Ok(false),
        }
    }
}
