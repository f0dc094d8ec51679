//! The steps before and after a REMOVE or a RENAME takes a stored file from its name (protocol rule 11.12).

use flotilla_vfs::FileStat;

use crate::session::Work;
use crate::session::mount::Mount;
use crate::{FileError, VPath};

/// Fails if the client would take bytes that it does not know of. Returns the only version that it may take, if there
/// is such a condition.
pub(super) async fn prepare(mount: &Mount, work: &Work, path: &VPath) -> Result<Option<FileStat>, FileError> {
    let own_files = mount.written_at(path);
    let has_own_writer = !own_files.is_empty() || !mount.drafts_at(work, path, false).await?.is_empty();
    if !has_own_writer {
        mount.check_no_append(work, path).await?;
    }

    // The job's own writes in place would count as another's change.
    let mut seen = None;
    if !own_files.iter().any(|file| file.has_changed()) {
        seen = mount.check_seen(work, path).await?;
    }

    mount.resumes().forget_left_notes(work, path).await?;
    mount.resumes().fail_overtaken_parts(work, path).await?;

    // A claim fails for any file that has a writer, also for the job's own.
    Ok(if own_files.is_empty() { seen } else { None })
}

/// Forgets what the client has learnt of a name whose file it has taken away or replaced.
pub(super) fn forget(mount: &Mount, path: &VPath) {
    mount.forget_stat(path);
    mount.forget_download(path);
}
