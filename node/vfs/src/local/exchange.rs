//! Undoes a `RENAME_EXCHANGE` that swapped an upload with a user's directory instead of a file. Files that other
//! sessions upload to that path meanwhile are not lost (protocol rule 8.3).

use rustix::fs::{Mode, RenameFlags};
use rustix::io::Errno;

use crate::{FileKind, GuardRef, VfsError, VfsResult};

use super::Shared;
use super::internal_dir::{KEPT, enter_or_make};
use super::place::EntryRef;
use super::system::{Identity, attempt, guarded, identity, kind, vfs_error};

/// The maximum number of attempts to swap a user's directory back to its path. A retry happens only if another session
/// changes that path between two system calls.
const ROUNDS: usize = 8;

/// The state of an upload after its accidental swap with a directory was undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UndoOutcome {
    /// The upload is back in its staging folder, and was not published.
    BackInStaging,
    /// The upload was published, and another session has since replaced or removed it. That session frees its quota.
    Gone,
}

/// Moves a user's directory back after an upload was accidentally swapped with it. `held` is the directory's entry in
/// the staging folder, `name` its original entry, and `own` the uploaded file.
pub(super) fn undo(
    shared: &Shared,
    held: EntryRef<'_>,
    name: EntryRef<'_>,
    own: Identity,
    guard: &GuardRef,
) -> VfsResult<UndoOutcome> {
    for round in 0..ROUNDS {
        let exchanged =
            attempt(guard, || rustix::fs::renameat_with(held.0, held.1, name.0, name.1, RenameFlags::EXCHANGE))?;
        match exchanged {
            Ok(()) => {}
            Err(Errno::NOENT) if try_restore(shared, held, name, guard)? => return Ok(UndoOutcome::Gone),
            Err(Errno::NOENT) => continue,
            Err(errno) => return Err(vfs_error(errno)),
        }
        let Some(stat) = shared.fs_kind.lstat(guard, held.0, held.1)? else { return Err(VfsError::Fenced) };
        if identity(&stat) == own {
            return Ok(UndoOutcome::BackInStaging);
        }
        // This is another session's acknowledged file. One more exchange restores it and takes the directory again.
        if kind(&stat) == FileKind::Directory && round > 0 {
            break;
        }
    }
    keep_aside(shared, held, "a directory was caught by an upload and its name is taken", guard)?;
    Ok(UndoOutcome::Gone)
}

/// Moves a directory from its staging entry `held` back to `name`. Returns `false` if another entry has appeared at
/// `name`.
fn try_restore(shared: &Shared, held: EntryRef<'_>, name: EntryRef<'_>, guard: &GuardRef) -> VfsResult<bool> {
    match shared.place_new(guard, held, name) {
        Ok(()) => Ok(true),
        Err(VfsError::Exists) => Ok(false),
        Err(VfsError::NotFound) => Err(VfsError::Fenced),
        Err(error) => Err(error),
    }
}

/// Moves a user's directory that ended up in a staging folder to `.flotilla/kept/`, for an operator to restore.
pub(super) fn keep_aside(shared: &Shared, held: EntryRef<'_>, why: &str, guard: &GuardRef) -> VfsResult<()> {
    let internal_dir = shared.internal_dir(guard)?;
    let (kept, _) = enter_or_make(shared.fs_kind, guard, &internal_dir, KEPT)?;
    let name = format!("{:016x}", rand::random::<u64>());
    // A separate folder leaves the entry's mode unchanged, and records when it was moved.
    guarded(guard, || rustix::fs::mkdirat(&kept, &name, Mode::RWXU))?;
    let to = [name.as_bytes(), b"/", held.1].concat();
    let call = || rustix::fs::renameat(held.0, held.1, &kept, &to[..]);
    shared.fs_kind.rename(guard, held, (&kept, &to[..]), call)?;
    tracing::error!(
        storage = shared.name,
        kept = format!(".flotilla/{KEPT}/{}", String::from_utf8_lossy(&to)),
        why,
        "a user's files were kept aside: move them back by hand"
    );
    Ok(())
}
