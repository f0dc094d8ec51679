//! Changes a file by uploading a new version, which begins with the file's content.
//!
//! This applies to objects and encrypted files (protocol rule 13.6), and to changes that a hook must review first
//! (protocol rule 12.4).

use std::sync::Arc;

use flotilla_model::Permission;
use flotilla_vfs::{FileKind, FileStat, SetStat, UploadStart};

use super::stage::{Begin, stage};
use super::{Opened, Upload, UploadHandle};
use crate::files::path::VPath;
use crate::files::{FileError, OpenFlags};
use crate::rules::rights::RightsGuard;
use crate::session::Work;
use crate::session::file::{InPlaceFile, Transfer};
use crate::session::mount::{Change, Mount};

/// The file that gets a new version, with the permission checks for changing it.
struct Target<'a> {
    mount: &'a Mount,
    change: &'a Change<'a>,
    rights: &'a Arc<RightsGuard>,
    path: &'a VPath,
}

/// Handles an OPEN without TRUNC, by starting an upload that begins with the stored file's content.
///
/// With EXCL, an empty file is stored first and is visible at once (protocol rule 8.4). On a file system the caller
/// creates that file and passes it as `made`.
pub(crate) async fn open(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: VPath,
    flags: OpenFlags,
    made: Option<FileStat>,
) -> Result<Opened, FileError> {
    let (target, handle) = (Target { mount, change, rights, path: &path }, mount.session.take_handle()?);
    let base = if let Some(empty) = made {
        empty
    } else if flags.create && flags.exclusive {
        let empty = stage(mount, change, rights, &path, SetStat::default(), Begin::As(UploadStart::Exclusive)).await?;
        target.publish(&empty, SetStat::default()).await?;
        empty.stat(mount, change).await?
    } else {
        target.stored().await?
    };
    let (transfer, is_new) = (Transfer::new(path.clone(), rights.reached()), flags.create && flags.exclusive);
    let transfer = if is_new { transfer.creating() } else { transfer.changing(mount, &base, flags.append) };
    if flags.write {
        let upload = target.version(&base).await?;
        if is_new {
            upload.note_new_content();
        } else {
            upload.note_edit();
        }
        upload.plan_review(mount, change, Some(base), is_new).await?;
        return Ok(Opened::Upload(UploadHandle::open(mount.clone(), upload, transfer, flags, handle)));
    }
    let file = mount.root.open(path.as_bytes(), &change.guard).await.map_err(|error| mount.failure(error))?;
    let file = mount.note_inode_and_stat(change, file).await?;
    Ok(Opened::InPlace(InPlaceFile::open(mount.clone(), file, transfer, true, None, handle)))
}

/// Changes a file's attributes, and returns its new version if that needs one.
pub(crate) async fn set_stat(
    mount: &Mount,
    work: &Work,
    rights: &Arc<RightsGuard>,
    path: &VPath,
    wanted: SetStat,
) -> Result<Option<FileStat>, FileError> {
    let change = &mount.begin_change(work).await?;
    let keeps_any = change.root().objects().is_some_and(|objects| objects.stores_attributes(&wanted));
    if wanted.size.is_some() {
        mount.authorize(work, &path.parent(), &[Permission::Overwrite])?;
    }
    let target = Target { mount, change, rights, path };
    let base = target.stored().await?;
    // The link to a root lies outside of it, and is not the user's to change.
    if keeps_any && base.kind == FileKind::Directory && wanted.size.is_none() && !path.is_root() {
        let done = change.root().set_stat(path.as_bytes(), wanted, &rights.guard()).await;
        return done.map(|()| None).map_err(|error| mount.failure(error));
    }
    // Attributes that a store does not support are ignored, because clients treat an error here as a failed upload.
    if wanted.size.is_none_or(|size| size == base.size) && (base.kind != FileKind::File || !keeps_any) {
        return Ok(None);
    }
    let version = target.version(&base).await?;
    target.publish(&version, wanted).await?;

    let inode = version.staged().inode();
    if wanted.size.is_none() {
        mount.report_rewrite(base.inode, inode).await?;
    }
    Ok(Some(FileStat { inode, size: wanted.size.unwrap_or(base.size), ..base }))
}

impl Mount {
    /// Rewrites a finished upload to add the mode and times that arrived too late. An object store needs them at the
    /// start of a multipart upload, but clients send them after the data. Returns the new file.
    pub(crate) async fn store_late_attributes(&self, work: &Work, upload: &Upload) -> Option<FileStat> {
        let wanted = upload.staged().unstored().await?;
        let stored = async {
            let (change, rights) = (&self.begin_change(work).await?, &RightsGuard::new(&work.guard, self.user()?, &[]));
            let target = Target { mount: self, change, rights, path: &VPath::from_storage(upload.target().1) };
            let uploaded = upload.stat(self, work).await?;
            let version = target.version(&uploaded).await?;
            target.publish(&version, wanted).await.map(|()| FileStat { inode: version.staged().inode(), ..uploaded })
        };
        let stored = stored.await;
        if let Err(error) = &stored {
            tracing::warn!(sender = "upload", %error, "file is stored without its time or mode");
        }
        stored.ok()
    }
}

impl Target<'_> {
    async fn stored(&self) -> Result<FileStat, FileError> {
        let found = self.mount.root.stat(self.path.as_bytes(), true, &self.rights.guard()).await;
        found.map_err(|error| self.mount.failure(error))
    }

    async fn version(&self, base: &FileStat) -> Result<Arc<Upload>, FileError> {
        let sized = SetStat { size: Some(base.size), ..SetStat::default() };
        let (mount, begin) = (self.mount, self.mount.root.has_versions().then_some(UploadStart::Version(base)));
        let upload =
            stage(mount, self.change, self.rights, self.path, sized, begin.map_or(Begin::Empty, Begin::As)).await?;
        if begin.is_none() && base.size > 0 {
            upload.end_on_error(mount, self.copy_base(&upload, base).await).await?;
        }
        upload.inherit(base);
        Ok(upload)
    }

    /// Copies the stored file's content into the upload. A plain file system cannot start an upload from an existing
    /// file by itself.
    async fn copy_base(&self, upload: &Upload, base: &FileStat) -> Result<(), FileError> {
        let opened = self.mount.root.open(self.path.as_bytes(), &self.rights.guard()).await;
        let file = Some(opened.map_err(|error| self.mount.failure(error))?).filter(|file| file.inode() == base.inode);
        upload.copy_from(self.mount, self.change, &*file.ok_or(FileError::NotFound)?, base.size).await
    }

    /// Sets attributes on an upload that has no client handle, and publishes it.
    async fn publish(&self, upload: &Upload, wanted: SetStat) -> Result<(), FileError> {
        let done = match upload.set_stat(self.mount, self.change, wanted).await {
            Ok(()) => upload.close(self.mount, self.change).await,
            failed => failed,
        };
        let done = upload.end_on_error(self.mount, done).await;
        upload.remove_handle(self.mount).await;
        done
    }
}
