//! Replaces the symbolic links in the path of a folder from SFTPGo by their targets, because sessions follow none.
//!
//! A link in a home or a folder is not followed, because a user may have made it. No path outside the storages is read.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::{FolderSpec, RecordKind, State};
use serde_json::Value;

use super::Importer;
use super::folders::CHECK_TIMEOUT;
use crate::error::ApiError;

const MAX_LINKS: usize = 8;

/// The first symbolic link in a path.
struct Link {
    at: PathBuf,
    /// The whole path, with the link's target in its place.
    leads_to: PathBuf,
}

impl Importer<'_> {
    /// Gives a folder the path without links. Returns a note if that is another one. `is_in_home` says whether the
    /// folder lies in a home that comes with it.
    pub(crate) async fn follow_links(
        &self,
        state: &State,
        folder: &mut Value,
        is_in_home: bool,
    ) -> Result<Option<String>, ApiError> {
        let given = folder["mapped_path"].as_str().unwrap_or_default().to_owned();
        let Ok(name) = name::record_name(folder["name"].as_str().unwrap_or_default()) else { return Ok(None) };
        let is_stored = state.record::<FolderSpec>(&name).is_some_and(|row| row.spec.mapped_path == given);
        // A mounted folder cannot change its place.
        if is_stored && state.referrers(RecordKind::Folder, &name).next().is_some() {
            return Ok(None);
        }
        let mut path = given.clone();
        for _ in 0..MAX_LINKS {
            let Some(Link { at, leads_to }) = self.first_link(&path).await? else {
                if path == given {
                    return Ok(None);
                }
                folder["mapped_path"] = path.as_str().into();
                return Ok(Some(format!("{given} has a symbolic link, so its path is {path}")));
            };
            let (at, target) = (at.to_string_lossy().into_owned(), leads_to.to_string_lossy().into_owned());
            let is_used = |root| state.account_by_root(&root).is_some_and(|account| state.is_account_used(account));
            let why = if is_in_home || self.service.root_of(&at)?.ancestors().any(is_used) {
                "a user may have made it"
            } else if self.service.root_of(&target).is_err() {
                "that lies in no storage"
            } else {
                path = target;
                continue;
            };
            let why =
                format_args!("{at} is a symbolic link that leads to {target}, and {why}: --home FROM=TO names a path");
            return Err(ApiError::field("mapped_path", why));
        }
        Err(ApiError::field("mapped_path", "it has too many symbolic links"))
    }

    async fn first_link(&self, path: &str) -> Result<Option<Link>, ApiError> {
        let Ok(root) = self.service.root_of(path) else { return Ok(None) };
        let Some((_, base)) = self.service.storage_folders().iter().find(|(name, _)| *name == root.storage).cloned()
        else {
            return Ok(None);
        };
        let look = async {
            let turn = Arc::clone(&self.service.folder_checks).acquire_owned().await.ok()?;
            let look = move || {
                let _turn = turn;
                find_link(base, Path::new(root.path()))
            };
            tokio::task::spawn_blocking(look).await.ok()
        };
        let found = tokio::time::timeout(CHECK_TIMEOUT, look).await.ok().flatten();
        found.ok_or_else(|| ApiError::field("mapped_path", "its storage does not answer"))
    }
}

fn find_link(mut at: PathBuf, below: &Path) -> Option<Link> {
    let mut rest = below.components();
    loop {
        at.push(rest.next()?);
        if at.symlink_metadata().ok()?.is_symlink() {
            let mut leads_to = PathBuf::new();
            for part in at.parent()?.join(at.read_link().ok()?).join(rest.as_path()).components() {
                if part == Component::ParentDir { _ = leads_to.pop() } else { leads_to.push(part) }
            }
            return Some(Link { at, leads_to });
        }
    }
}
