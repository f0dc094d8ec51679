//! Renames a file from one mount to another. Within a file system that is a real rename. Otherwise the file is copied:
//! the copy is charged like an upload, and the removal of the source frees its quota (protocol rule 17.7).

mod direct;

use std::sync::Arc;

use flotilla_model::Permission;
use flotilla_vfs::{FileKind, FileStat, Guard, NameUse, VfsError, Writers};

use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::rights::RightsGuard;
use crate::session::Work;
use crate::session::mount::{Change, Claim, Mount};
use crate::session::upload::Upload;
use crate::session::upload::stage::stage_copy;

/// The source or the target of a rename.
struct Side<'a> {
    mount: &'a Mount,
    path: &'a VPath,
    rights: Arc<RightsGuard>,
    found: Option<FileStat>,
    change: Change<'a>,
}

pub(super) async fn run(from: (Mount, VPath), to: (Mount, VPath), replaces: bool) -> Result<(), FileError> {
    // Both mounts share one permit. Renames that each wait for a second one could block each other.
    let work = from.0.begin().await?;
    let (source, target) = (Side::authorize(&from, &work).await?, Side::authorize(&to, &work).await?);
    let Some(file) = &source.found else {
        return Err(source.mount.resumes().explain(&work, source.path, FileError::NotFound).await);
    };
    if file.kind != FileKind::File {
        return Err(FileError::Unsupported("renaming a folder or a link into or out of a virtual folder"));
    }
    target.authorize_replace(replaces)?;
    // As in rename(2), nothing happens if both names lead to the same file.
    let is_same_place = source.mount.location_of(source.path) == target.mount.location_of(target.path);
    if is_same_place && target.found.as_ref().is_some_and(|found| found.inode == file.inode) {
        return Ok(());
    }

    let taking = super::take::prepare(source.mount, &work, source.path).await?;
    let file = taking.seen.as_ref().unwrap_or(file);
    if target.found.is_some() {
        target.mount.keep_before_rename(&work, target.path).await?;
    }
    let renamed = direct::run(&source, file, &target, replaces).await;
    drop(taking.lock);
    match renamed {
        Err(FileError::Storage(VfsError::CrossDevice)) => copy(&source, file, &target, replaces).await?,
        renamed => renamed?,
    }
    super::take::forget(source.mount, source.path);
    super::take::forget(target.mount, target.path);

    // The rename is reported even if the session was cut meanwhile.
    source.mount.report_rename_to(source.path, target.mount, target.path).await?;
    source.mount.before_answer(&work).await
}

async fn copy(source: &Side<'_>, file: &FileStat, target: &Side<'_>, replaces: bool) -> Result<(), FileError> {
    let file = &source.mount.await_writers(&source.change, (source.path, file), Writers::All).await?;
    let upload = stage_copy(target.mount, &target.change, &target.rights, target.path, file, replaces).await?;
    let moved = upload.end_on_error(target.mount, transfer(source, file, target, &upload).await).await;
    upload.remove_handle(target.mount).await;
    moved
}

async fn transfer(source: &Side<'_>, file: &FileStat, target: &Side<'_>, upload: &Upload) -> Result<(), FileError> {
    let claim = Claim::take(source.mount, &source.change, source.path, file).await?;
    let (mount, work) = (target.mount, &*target.change);
    let copied = async {
        let opened = source.mount.root.open(claim.path.as_bytes(), &work.guard).await;
        let opened = opened.map_err(|error| mount.failure(error))?;
        if opened.inode() != file.inode {
            return Err(FileError::NotFound);
        }
        upload.copy_with_times(mount, work, &*opened, file).await?;
        if !source.mount.root.has_objects() {
            claim.check_unwritten(Writers::All).await?;
        }
        upload.close(mount, work).await
    };
    if let Err(failure) = copied.await {
        claim.put_back().await;
        return Err(failure);
    }
    claim.remove().await.map(drop)
}

impl<'a> Side<'a> {
    /// Checks the permissions that a rename within one mount would need.
    async fn authorize((mount, path): &'a (Mount, VPath), work: &'a Work) -> Result<Self, FileError> {
        mount.check_storage()?;
        if path.is_root() {
            return Err(FileError::Denied);
        }
        let rights = mount.authorize(work, &path.parent(), &[Permission::RenameFiles])?;
        let found = match mount.root.stat(path.as_bytes(), false, &rights.guard()).await {
            Err(VfsError::NotFound) => None,
            found => Some(found.map_err(|error| mount.failure(error))?),
        };
        let folder = rights.reached().unwrap_or_else(|| path.parent());
        RightsGuard::for_rename(&work.guard, mount.user()?, path.clone(), path.clone())?
            .may_use(path.name(), NameUse::Move(FileKind::File), &mut || Ok(folder.as_bytes().to_vec()))
            .map_err(|error| mount.failure(error))?;
        let has_draft = mount.find_upload(work, path).await?.is_some();
        if has_draft || found.as_ref().is_some_and(|found| mount.is_unreported_draft(found.inode)) {
            return Err(FileError::Unsupported("renaming into or out of a virtual folder before CLOSE"));
        }
        Ok(Side { mount, path, rights, found, change: mount.begin_change(work).await? })
    }

    fn authorize_replace(&self, replaces: bool) -> Result<(), FileError> {
        match self.found.as_ref().map(|found| found.kind) {
            None => Ok(()),
            Some(FileKind::File) if replaces => {
                self.mount.authorize(&self.change, &self.path.parent(), &[Permission::Overwrite]).map(drop)
            }
            // An upload would write through a symlink instead of replacing it.
            Some(_) => Err(FileError::Exists),
        }
    }
}
