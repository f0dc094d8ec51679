//! Checks that the node can access the home folders of users about to be imported. Paths outside the configured
//! storages are never touched, and nothing is created.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{Root, StorageName};
use futures::StreamExt;
use rustix::fs::{Access, AtFlags, CWD};

use super::Importer;

/// The timeout for checking one batch of folders.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of homes that one batch looks for at once in object stores.
const MAX_STORE_CHECKS: usize = 16;

#[derive(Clone, Default)]
pub(crate) struct FolderStatus {
    /// Whether the folder exists. `None` if it is in no storage or the storage does not respond.
    pub exists: Option<bool>,
    pub problem: Option<String>,
}

impl Importer<'_> {
    pub(crate) async fn find_folders(&self, paths: Vec<String>) -> Vec<(Option<StorageName>, FolderStatus)> {
        let mut found = Vec::new();
        let mut in_folders = Vec::new();
        let mut in_stores = Vec::new();
        for (at, path) in paths.iter().enumerate() {
            let root = self.service.root_of(path).ok();
            found.push((root.as_ref().map(|root| root.storage.clone()), FolderStatus::default()));

            let Some(root) = root else { continue };
            if self.service.core.as_ref().is_some_and(|core| core.is_in_store(&root)) {
                in_stores.push((at, root));
            } else {
                in_folders.push((at, root));
            }
        }

        let (of_folders, of_stores) = tokio::join!(self.look_in_folders(in_folders), self.look_in_stores(in_stores));
        for (at, status) in of_folders.into_iter().chain(of_stores) {
            found[at].1 = status;
        }
        found
    }

    /// Returns nothing if a file system does not answer in time.
    async fn look_in_folders(&self, roots: Vec<(usize, Root)>) -> Vec<(usize, FolderStatus)> {
        let storages = self.service.storage_folders().to_vec();
        let find = move |(at, root): (usize, Root)| {
            let (_, base) = storages.iter().find(|(name, _)| *name == root.storage)?;
            let problem = try_home(base, root.path()).err().map(|error| error.to_string());
            Some((at, FolderStatus { exists: Some(base.join(root.path()).is_dir()), problem }))
        };
        let look = async {
            let turn = Arc::clone(&self.service.folder_checks).acquire_owned().await.ok()?;
            let look = move || {
                let _turn = turn;
                Vec::from_iter(roots.into_iter().filter_map(find))
            };
            tokio::task::spawn_blocking(look).await.ok()
        };
        tokio::time::timeout(CHECK_TIMEOUT, look).await.ok().flatten().unwrap_or_default()
    }

    /// Returns the answers that arrive in time. A store has no empty homes, so a home exists if it holds anything.
    async fn look_in_stores(&self, roots: Vec<(usize, Root)>) -> Vec<(usize, FolderStatus)> {
        let Some(core) = &self.service.core else { return Vec::new() };
        let find = |(at, root): (usize, Root)| async move {
            match core.has_files(&root).await {
                Ok(exists) => (at, FolderStatus { exists: Some(exists), problem: None }),
                Err(error) => (at, FolderStatus { exists: None, problem: Some(error.to_string()) }),
            }
        };

        let answers = futures::stream::iter(roots).map(find).buffer_unordered(MAX_STORE_CHECKS);
        answers.take_until(tokio::time::sleep(CHECK_TIMEOUT)).collect().await
    }
}

/// Checks that this process can read, write and enter the folder `home` below `storage`. If that folder does not exist
/// yet, checks its nearest existing ancestor.
fn try_home(storage: &Path, home: &str) -> io::Result<()> {
    let Ok(top) = storage.metadata() else { return Ok(()) };
    let mut path = storage.to_owned();
    for name in Path::new(home) {
        match path.join(name).symlink_metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => break,
            Err(error) => return Err(error),
            Ok(found) if !found.is_dir() => return Err(io::Error::other("a symbolic link or a file is in its path")),
            Ok(found) if found.dev() != top.dev() => return Err(io::Error::other("it is on another mount")),
            Ok(_) => path.push(name),
        }
    }
    Ok(rustix::fs::accessat(CWD, &path, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK, AtFlags::EACCESS)?)
}
