//! Checks that the node can access the home folders of users about to be imported. Paths outside the configured
//! storages are never touched.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{Root, StorageName};
use rustix::fs::{Access, AtFlags, CWD};

use super::Importer;

/// The timeout for checking one batch of folders.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub(crate) struct FolderStatus {
    /// Whether the folder exists. `None` if it is in no storage or the storage does not respond.
    pub exists: Option<bool>,
    pub problem: Option<String>,
}

impl Importer<'_> {
    pub(crate) async fn find_folders(&self, paths: Vec<String>) -> Vec<(Option<StorageName>, FolderStatus)> {
        let roots = Vec::from_iter(paths.iter().map(|path| self.service.root_of(path).ok()));
        let names = Vec::from_iter(roots.iter().map(|root| Some(root.as_ref()?.storage.clone())));
        let storages = self.service.storage_folders().to_vec();
        let find = move |root: Option<Root>| {
            let root = root?;
            let (_, base) = storages.iter().find(|(name, _)| *name == root.storage)?;
            let problem = try_home(base, root.path()).err().map(|error| error.to_string());
            Some(FolderStatus { exists: Some(base.join(root.path()).is_dir()), problem })
        };
        let look = async {
            let turn = Arc::clone(&self.service.folder_checks).acquire_owned().await.ok()?;
            let look = move || {
                let _turn = turn;
                Vec::from_iter(roots.into_iter().map(|root| find(root).unwrap_or_default()))
            };
            tokio::task::spawn_blocking(look).await.ok()
        };
        let found = tokio::time::timeout(CHECK_TIMEOUT, look).await.ok().flatten().unwrap_or_default();
        names.into_iter().zip(found.into_iter().chain(std::iter::repeat(FolderStatus::default()))).collect()
    }
}

/// Checks that this process can read, write and enter the folder `home` below `storage`. If that folder does not exist
/// yet, checks its nearest existing ancestor.
fn try_home(storage: &Path, home: &str) -> io::Result<()> {
    // The path of an object store is only a name.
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
