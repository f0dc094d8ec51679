//! The steps before and after a REMOVE or a RENAME takes a stored file from its name (protocol rule 11.12).

use flotilla_vfs::{File, FileStat, VfsError};

use crate::session::Work;
use crate::session::mount::{Mount, ReadOnly};
use crate::{FileError, VPath};

/// The condition under which a client may take a file that it has downloaded.
#[derive(Default)]
pub(super) struct Taking {
    /// The only version that it may take.
    pub seen: Option<FileStat>,
    /// Keeps appends out of that version. Drop it as soon as the file has left its name, because they wait for it.
    pub lock: Option<ReadOnly<dyn File>>,
}

/// Fails if the client would take bytes that it does not know of.
pub(super) async fn prepare(mount: &Mount, work: &Work, path: &VPath) -> Result<Taking, FileError> {
    let own_files = mount.written_at(path);
    let has_own_writer = !own_files.is_empty() || !mount.drafts_at(work, path, false).await?.is_empty();
    if !has_own_writer {
        mount.check_no_append(work, path).await?;
    }

    // The job's own writes in place would count as another's change.
    if own_files.iter().any(|file| file.has_changed()) {
        return end_notes(mount, work, path).await.map(|()| Taking::default());
    }

    let seen = mount.check_seen(work, path).await?;
    end_notes(mount, work, path).await?;

    // A lock and a claim fail for any file that has a writer, also for the job's own.
    if seen.is_none() || !own_files.is_empty() {
        return Ok(Taking::default());
    }
    if mount.root.has_objects() {
        return Ok(Taking { seen, lock: None });
    }

    let lock = mount.root.keep_unchanged(path.as_bytes(), &work.guard).await.map_err(|error| mount.failure(error))?;
    if let Some(locked) = &lock
        && locked.has_other_writer().await
    {
        return Err(VfsError::BeingWritten.into());
    }

    // Only the check under the lock is final.
    Ok(Taking { seen: mount.check_seen(work, path).await?, lock })
}

async fn end_notes(mount: &Mount, work: &Work, path: &VPath) -> Result<(), FileError> {
    mount.resumes().forget_left_notes(work, path).await?;
    mount.resumes().fail_overtaken_parts(work, path).await
}

/// Forgets what the client has learnt of a name whose file it has taken away or replaced.
pub(super) fn forget(mount: &Mount, path: &VPath) {
    mount.forget_stat(path);
    mount.forget_download(path);
}
