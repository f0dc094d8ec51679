//! Opens a stored file or the session's unpublished upload for reading. With CREATE, a missing file is created.

use std::sync::Arc;

use flotilla_model::Permission;
use flotilla_vfs::VfsError;

use super::open_write;
use crate::files::path::VPath;
use crate::files::{FileError, OpenFile, OpenFlags, SetStat};
use crate::session::Work;
use crate::session::file::{InPlaceFile, Transfer};
use crate::session::mount::Mount;
use crate::session::upload::UploadHandle;

/// The maximum number of attempts to open or create. Other sessions may create and remove the name in between.
const MAX_ATTEMPTS: usize = 3;

pub(super) async fn run(mount: &Mount, work: &Work, path: VPath) -> Result<Arc<dyn OpenFile>, FileError> {
    let rights = mount.authorize(work, &path.parent(), &[Permission::Download])?;
    let handle = mount.session.take_handle()?;
    while let Some(upload) = mount.find_upload(work, &path).await? {
        mount.authorize_resolved(work, &path.parent(), &[Permission::Download]).await?;
        if upload.join(mount, false).await? {
            let flags = OpenFlags { read: true, ..OpenFlags::default() };
            return Ok(UploadHandle::open(mount.clone(), upload, Transfer::new(path, None), flags, handle));
        }
    }
    mount.resumes().check_readable(work, &path).await?;
    // A file that is removed while it is open is credited at its CLOSE, so a reader needs the account too.
    mount.enter_account(work).await?;
    let opened = mount.open_to_read(&path, &rights.guard()).await;
    let file = match opened {
        Ok(file) => file,
        Err(error) => return Err(mount.resumes().explain(work, &path, mount.failure(error)).await),
    };
    let target = mount.target_unless_same(&path, file.real_path());
    let (file, stat) = mount.note_inode_and_stat(work, file).await?;
    // A client need not send a READ for an empty file.
    if stat.size == 0 && crate::RequestSource::current() != crate::RequestSource::Command {
        mount.note_downloaded_version(&path, &stat);
    }
    let transfer = Transfer::new(path, rights.reached()).fetching(&stat).leading_to(target);
    Ok(InPlaceFile::open(mount.clone(), (file, stat), transfer, true, None, handle))
}

/// Opens a file for reading, and creates it if it is missing, as OpenSSH's server does. flock(1) opens its lock files
/// this way.
///
/// The new file is visible at once, and is charged and synced like any other.
pub(super) async fn run_or_make(
    mount: &Mount,
    work: &Work,
    path: VPath,
    flags: OpenFlags,
    attributes: SetStat,
) -> Result<Arc<dyn OpenFile>, FileError> {
    mount.authorize(work, &path.parent(), &[Permission::Download])?;
    let exclusive = OpenFlags { read: true, exclusive: true, ..flags };
    if flags.exclusive {
        return open_write::run(mount, work, path, exclusive, attributes).await;
    }
    for _ in 0..MAX_ATTEMPTS {
        match run(mount, work, path.clone()).await {
            Err(FileError::NotFound | FileError::Storage(VfsError::NotFound)) => {}
            opened => return opened,
        }
        match open_write::run(mount, work, path.clone(), exclusive, attributes).await {
            Err(FileError::Exists | FileError::Storage(VfsError::Exists)) => {}
            made => return made,
        }
    }
    // The name is a dangling symlink. Its target is not created.
    Err(FileError::NotFound)
}
