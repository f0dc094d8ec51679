//! OPEN that begins an upload, or joins one that this session has begun (`docs/protocol.md` 8.2).

use std::sync::Arc;

use flotilla_model::{NotedUpload, Permission};
use flotilla_vfs::SetStat;

use super::resume;
use super::stage::stage;
use crate::file::{Transfer, Upload, UploadHandle};
use crate::files::{Failure, OpenFile, OpenFlags};
use crate::path::VPath;
use crate::rights::Rights;
use crate::session::{Change, Session};

/// Begins an upload, or goes on in a `kept` one.
pub(super) async fn begin(
    session: &Session,
    change: &Change<'_>,
    rights: &Arc<Rights>,
    path: VPath,
    flags: OpenFlags,
    attributes: SetStat,
    kept: Option<NotedUpload>,
) -> Result<Arc<dyn OpenFile>, Failure> {
    let (handle, config) = (session.take_handle()?, &session.services.config);
    let upload = match &kept {
        Some(kept) => resume::run(session, change, rights, &path, kept).await?,
        None => {
            session.end_notes_at(change, &path).await?;
            stage(session, change, rights, &path, attributes, None).await?
        }
    };
    if !config.in_place || session.root.has_versions() {
        upload.keep_track(session, if kept.is_some() { std::time::Duration::ZERO } else { config.keep_after });
    } else if let Err(failure) = upload.close(session, change).await {
        upload.fail(session, &failure.to_string()).await;
        return Err(failure);
    }
    Ok(UploadHandle::open(session.arc(), upload, Transfer::new(path, rights.reached()), flags, handle))
}

/// A further handle on the session's own upload; one that truncates starts it anew. `None`: it was published or discarded meanwhile.
pub(super) async fn join(
    session: &Session,
    change: &Change<'_>,
    path: &VPath,
    flags: OpenFlags,
    upload: Arc<Upload>,
) -> Result<Option<Arc<dyn OpenFile>>, Failure> {
    let mut needed = vec![Permission::Upload];
    if flags.read {
        needed.push(Permission::Download);
    }
    let folder = session.authorize_own(change, path, &upload, &needed).await?;
    let handle = session.take_handle()?;
    if !upload.join(session, flags.truncate.then_some(change)).await? {
        return Ok(None);
    }
    let transfer = Transfer::new(path.clone(), folder);
    Ok(Some(UploadHandle::open(session.arc(), upload, transfer, flags, handle)))
}
