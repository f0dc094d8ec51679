//! Creates the staged file of an upload.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_vfs::{FileStat, Lookup, SetStat, UploadStart};

use super::{IfTaken, PublishTarget, Upload, UploadQuota};
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::rights::RightsGuard;
use crate::session::mount::{Change, Mount, ReadOnly};

/// The default mode of a new file. The backend's umask applies.
pub(crate) const NEW_FILE_MODE: u32 = 0o666;

pub(crate) enum Begin<'a> {
    Empty,
    /// The upload begins empty, and is meant to go into the stored file. So a full quota of files does not refuse it.
    IntoStored,
    /// The upload begins empty, and this request has looked at its name.
    After(Box<Lookup>),
    As(UploadStart<'a>),
}

/// Reserves quota for a new upload, and then creates its staging file.
pub(crate) async fn stage(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: &VPath,
    attributes: SetStat,
    begin: Begin<'_>,
) -> Result<Arc<Upload>, FileError> {
    // A client may announce the size at OPEN, so that a lack of quota shows at once.
    let announced = attributes.size.unwrap_or(0);
    mount.check_size(announced)?;
    let room = UploadQuota::new(change.account.charge(), None);
    room.is_file.store(!matches!(begin, Begin::IntoStored), Ordering::Release);
    let staged = async {
        room.raise_to(mount, change, announced, PublishTarget::Path(path)).await?;
        let mode = attributes.mode.unwrap_or(NEW_FILE_MODE) & 0o777;
        let (root, guard) = (change.root(), &rights.guard());
        let staged = match begin {
            Begin::As(start) => root.stage_as(path.as_bytes(), start, mount.session.epoch(), guard).await,
            Begin::After(lookup) => {
                root.stage_after(*lookup, path.as_bytes(), mode, mount.session.epoch(), guard).await
            }
            Begin::Empty | Begin::IntoStored => root.stage(path.as_bytes(), mode, mount.session.epoch(), guard).await,
        };
        let staged = ReadOnly::new(staged.map_err(|error| mount.failure(error))?);
        if room.fits(mount, change, PublishTarget::Staged(&staged)).await {
            return Ok(staged);
        }
        staged.discard().await.inspect_err(|_| room.write_off(mount))?;
        Err(FileError::QuotaExceeded("quota exceeded: the file that this upload replaces has just changed".into()))
    };
    match staged.await {
        Ok(staged) => Ok(mount.add_upload(Upload::new(staged, room, announced))),
        Err(failure) => {
            room.give_back(mount).await;
            Err(failure)
        }
    }
}

/// Reserves the quota for a copy of `file`, and begins its upload. The copy gets the mode of `file`.
pub(crate) async fn stage_copy(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: &VPath,
    file: &FileStat,
    replaces: bool,
) -> Result<Arc<Upload>, FileError> {
    let attributes = SetStat { size: Some(file.size), mode: Some(file.mode), ..SetStat::default() };
    let upload = stage(mount, change, rights, path, attributes, Begin::Empty).await?;
    upload.is_durable.store(true, Ordering::Release);
    upload.set_if_taken(if replaces { IfTaken::Replace } else { IfTaken::Fail });
    Ok(upload)
}
