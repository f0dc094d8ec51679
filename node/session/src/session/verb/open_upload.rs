//! Handles an OPEN that begins an upload, or joins one that this session has begun (protocol rule 8.2).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::{Permission, UploadTag};
use flotilla_vfs::SetStat;

use super::resume;
use super::stage::{Begin, stage};
use crate::files::path::VPath;
use crate::files::{Continuation, FileError, OpenFile, OpenFlags};
use crate::rules::rights::RightsGuard;
use crate::session::file::{Transfer, Upload, UploadHandle};
use crate::session::mount::{Change, Mount, Resume};

/// The stored file and the interrupted upload, if any, that an OPEN finds at its path.
pub(super) struct TargetState {
    pub resume: Resume,
    /// Whether a file already exists at the opened path, so that the upload will replace it.
    pub replaces: bool,
    /// Whether nothing has the name, not even a symlink.
    pub is_free: bool,
}

/// Begins an upload, or resumes an interrupted one.
pub(super) async fn begin(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: VPath,
    flags: OpenFlags,
    attributes: SetStat,
    TargetState { resume, replaces, is_free }: TargetState,
) -> Result<Arc<dyn OpenFile>, FileError> {
    let (handle, config) = (mount.session.take_handle()?, mount.config());
    let is_staged = !config.in_place || mount.root.has_versions() || flags.whole.is_some();
    let replaces = replaces && mount.session.log_supports_replacements();
    let (upload, min_size) = match &resume {
        Resume::Part { kept, .. } => {
            (resume::run(mount, change, rights, &path, kept, replaces).await?, kept.length + 1)
        }
        other => {
            if !replaces {
                mount.end_notes_at(change, &path).await?;
            }
            let min_size = match other {
                Resume::OnlyWhole(old_size) => *old_size,
                Resume::FromStart => 1,
                _ => 0,
            };
            let begin = if is_free { Begin::AtFreeName } else { Begin::Empty };
            (stage(mount, change, rights, &path, attributes, begin).await?, min_size)
        }
    };
    if let Some(whole) = flags.whole {
        upload.is_exclusive.store(whole.is_exclusive, Ordering::Release);
        upload
            .tag
            .get_or_init(|| UploadTag { digest: whole.tag, is_guest: mount.session.connection.link.get().is_some() });
    }
    if flags.whole.is_some() || is_staged && config.checksums {
        upload.end_on_error(mount, upload.begin_checksum(mount, change).await).await?;
    }
    upload.plan_review(mount, change, None, false).await;
    upload.may_resume_blindly.store(!flags.truncate && mount.root.has_versions(), Ordering::Release);
    if is_staged {
        let is_unaware = matches!(resume, Resume::OnlyWhole(_) | Resume::Part { is_shown: false, .. });
        upload.min_size.store(min_size, Ordering::Release);
        upload.must_ask_size.store(replaces && is_unaware && !flags.create, Ordering::Release);
    }
    let begun = match (is_staged, replaces) {
        (false, _) => upload.close(mount, change).await,
        (true, true) => upload.note_replacement(mount).await,
        (true, false) => Ok(()),
    };
    upload.end_on_error(mount, begun).await?;
    match resume {
        _ if !is_staged => {}
        Resume::Part { .. } => upload.spawn_checkpoints(mount, std::time::Duration::ZERO),
        // A client that appends without asking for a size never resumes, and a part would refuse its next append.
        Resume::No if flags.continues == Some(Continuation::End(None)) => {}
        _ => mount.plan_checkpoints(&upload),
    }
    Ok(UploadHandle::open(mount.clone(), upload, Transfer::new(path, rights.reached()), flags, handle))
}

/// Opens another handle on an upload that this session has begun. TRUNC empties the upload. Returns `None` if the
/// upload was published or discarded meanwhile.
pub(super) async fn join(
    mount: &Mount,
    change: &Change<'_>,
    path: &VPath,
    flags: OpenFlags,
    upload: Arc<Upload>,
) -> Result<Option<Arc<dyn OpenFile>>, FileError> {
    let mut needed = vec![Permission::Upload];
    if flags.read {
        needed.push(Permission::Download);
    }
    let folder = mount.authorize_own(change, path, &upload, &needed).await?;
    let handle = mount.session.take_handle()?;
    if !upload.join(mount, flags.truncate.then_some(change)).await? {
        return Ok(None);
    }
    let transfer = Transfer::new(path.clone(), folder);
    Ok(Some(UploadHandle::open(mount.clone(), upload, transfer, flags, handle)))
}
