//! Opens a stored file or the session's unpublished upload for reading. With CREATE, a missing file is created.

use std::sync::Arc;

use flotilla_model::Permission;
use flotilla_vfs::VfsError;

use super::open_write;
use crate::file::{InPlace, Transfer, UploadHandle};
use crate::files::{Failure, OpenFile, OpenFlags, SetStat};
use crate::path::VPath;
use crate::session::{Session, Work};

/// The maximum number of attempts to open or create. Other sessions may create and remove the name in between.
const TRIES: usize = 3;

pub(super) async fn run(session: &Session, work: &Work, path: VPath) -> Result<Arc<dyn OpenFile>, Failure> {
    let rights = session.authorize(work, &path.parent(), &[Permission::Download])?;
    let handle = session.take_handle()?;
    while let Some(upload) = session.find_upload(work, &path).await? {
        session.authorize_led_to(work, &path.parent(), &[Permission::Download]).await?;
        if upload.join(session, None).await? {
            let flags = OpenFlags { read: true, ..OpenFlags::default() };
            return Ok(UploadHandle::open(session.arc(), upload, Transfer::new(path, None), flags, handle));
        }
    }
    session.check_readable(work, &path).await?;
    let opened = session.open_to_read(&path, &rights.guard()).await;
    let file = match opened {
        Ok(file) => file,
        Err(error) => return Err(session.explain(work, &path, session.failure(error)).await),
    };
    let file = session.note_inode(work, file).await?;
    Ok(InPlace::open(session.arc(), file, Transfer::new(path, rights.reached()), true, None, handle))
}

/// Opens a file for reading, and creates it if it is missing, as OpenSSH's server does. flock(1) opens its lock files
/// this way.
///
/// The new file is visible at once, and is charged and synced like any other.
pub(super) async fn run_or_make(
    session: &Session,
    work: &Work,
    path: VPath,
    flags: OpenFlags,
    attributes: SetStat,
) -> Result<Arc<dyn OpenFile>, Failure> {
    session.authorize(work, &path.parent(), &[Permission::Download])?;
    let exclusive = OpenFlags { read: true, exclusive: true, ..flags };
    if flags.exclusive {
        return open_write::run(session, work, path, exclusive, attributes).await;
    }
    for _ in 0..TRIES {
        match run(session, work, path.clone()).await {
            Err(Failure::NotFound | Failure::Storage(VfsError::NotFound)) => {}
            opened => return opened,
        }
        match open_write::run(session, work, path.clone(), exclusive, attributes).await {
            Err(Failure::Exists | Failure::Storage(VfsError::Exists)) => {}
            made => return made,
        }
    }
    // The name is a dangling symlink. Its target is not created.
    Err(Failure::NotFound)
}
