//! Handles an OPEN that writes or creates a file.
//!
//! It joins the job's own upload, begins a new one, creates the file exclusively or opens it in place.

use std::sync::Arc;

use flotilla_drafts::{Action, NameState, Start, decide};
use flotilla_model::Permission;
use flotilla_vfs::{Durability, FileKind, FileStat, Lookup, OpenHow, VfsError};

use super::open_upload::TargetState;
use super::{first_change, open_draft, open_upload};
use crate::files::path::VPath;
use crate::files::{FileError, OpenFile, OpenFlags, SetStat};
use crate::ledger::Charge;
use crate::rules::rights::{RightsGuard, allows};
use crate::session::Work;
use crate::session::file::{InPlaceFile, Transfer};
use crate::session::mount::{Change, Mount, settle};
use crate::session::resume::Found;
use crate::session::upload::stage::NEW_FILE_MODE;
use crate::session::upload::{AppendTurn, Opened, Turn, version};

/// The number of times that an append begins its OPEN again, because a collector has taken the file that it had found.
const MAX_REPEATS: usize = 4;

pub(super) async fn run(
    mount: &Mount,
    work: &Work,
    path: VPath,
    mut flags: OpenFlags,
    attributes: SetStat,
) -> Result<Arc<dyn OpenFile>, FileError> {
    if path.is_root() {
        return Err(VfsError::IsDirectory.into());
    }
    if let Some(joined) = open_upload::join_draft(mount, work, &path, &mut flags).await? {
        return Ok(joined);
    }

    let may_repeat = flags.create && flags.append && mount.edits_in_place();
    let mut repeats = if may_repeat { MAX_REPEATS } else { 0 };
    loop {
        match open(mount, work, path.clone(), flags, attributes).await {
            Err(FileError::NotFound) if repeats > 0 => repeats -= 1,
            opened => return opened,
        }
    }
}

async fn open(
    mount: &Mount,
    work: &Work,
    path: VPath,
    mut flags: OpenFlags,
    attributes: SetStat,
) -> Result<Arc<dyn OpenFile>, FileError> {
    let turn = Box::pin(append_turn(mount, work, &path, flags)).await?;
    let change = mount.begin_change(work).await?;
    let Existing { kind, stored, lookup } = existing(mount, work, &path, flags).await?;

    let mut found = mount.resumes().find_for_writing(work, &path, flags, stored).await?;
    mount.resumes().add_lost_notes(&path, &mut found);
    found.state.told = mount.last_stat(&path);
    found.state.has_waited = turn.as_ref().is_some_and(|turn| turn.has_waited);
    let action = decide(flags.into(), found.state, flags.start())?;

    let continues = action == Action::Continue;
    let rights = authorize(mount, work, &path, &mut flags, kind, found.stored.is_some(), continues)?;
    if let Some(stored) = &found.stored {
        mount.report_placeholder(&path, stored).await?;
    }

    let name = path.clone();
    let opened = match action {
        Action::Create => exclusive(mount, &change, &rights, path, flags, attributes).await?,
        Action::NewDraft | Action::Continue => {
            let target = TargetState { found: &found, continues, lookup };
            Opened::Upload(open_upload::begin(mount, &change, &rights, path, flags, attributes, target).await?)
        }
        _ if mount.edits_in_place() => Opened::InPlace(in_place(mount, &change, &rights, path, flags).await?),
        _ => open_version(mount, &change, &rights, path, flags, &found).await?,
    };

    // Only an accepted OPEN uses the size up. A resume that repeats a failed one would else pass for an edit.
    mount.forget_stat(&name);
    mount.resumes().forget_size(&found);
    if action == Action::Create && !mount.edits_in_place() {
        return Ok(opened.file());
    }
    if let Opened::Upload(handle) = &opened
        && may_queue(mount, flags)
    {
        *handle.turn.lock().await = Turn::at_open(turn, flags, found.state, continues);
    }
    first_change::watch(mount, opened, flags, found.state).await
}

/// Returns whether the handle may append where that rewrites the whole file. Two such appends at once would lose one.
fn may_queue(mount: &Mount, flags: OpenFlags) -> bool {
    !flags.truncate && !flags.exclusive && flags.whole.is_none() && !mount.edits_in_place()
}

/// Waits for the other appends to the file, if the OPEN alone shows that it must.
async fn append_turn(
    mount: &Mount,
    work: &Work,
    path: &VPath,
    flags: OpenFlags,
) -> Result<Option<AppendTurn>, FileError> {
    if !flags.append || !may_queue(mount, flags) {
        return Ok(None);
    }

    // A user who may not write here must not delay those who may.
    RightsGuard::for_stat(&work.guard, mount.user()?, path, &[Permission::Upload, Permission::Overwrite])?;
    mount.await_append_turn(work, path).await
}

async fn open_version(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: VPath,
    flags: OpenFlags,
    found: &Found,
) -> Result<Opened, FileError> {
    match version::open(mount, change, rights, path.clone(), flags, None).await {
        // A whole file must be accepted even where the old file can have no version, as on Swift.
        Err(
            FileError::Unsupported(_) | FileError::Storage(VfsError::Unsupported(_)) | FileError::FileTooLarge { .. },
        ) if may_become_overlay(flags, found.state) => {
            open_draft::without_old_bytes(mount, change, rights, path, flags, found).await
        }
        opened => opened,
    }
}

fn may_become_overlay(flags: OpenFlags, name: NameState) -> bool {
    flags.continues.is_none() && matches!(decide(flags.into(), name, Start::At(0)), Ok(Action::Overlay { .. }))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ExistingKind {
    File,
    Link,
    /// A symlink whose target is missing. An upload creates the target.
    DanglingLink,
}

#[derive(Default)]
struct Existing {
    /// The kind of entry that has the name.
    kind: Option<ExistingKind>,
    /// The file that the name leads to.
    stored: Option<FileStat>,
    lookup: Lookup,
}

/// Returns what is at `path`. A user without `upload` or `overwrite` in the folder gets the same refusal whether or not
/// it exists.
async fn existing(mount: &Mount, work: &Work, path: &VPath, flags: OpenFlags) -> Result<Existing, FileError> {
    // The storage itself refuses an exclusive creation at a taken name.
    if flags.create && flags.exclusive {
        return Ok(Existing::default());
    }

    let rights = RightsGuard::for_stat(&work.guard, mount.user()?, path, &[Permission::Upload, Permission::Overwrite])?;
    let guard = rights.guard();
    // A whole upload can safely miss an existing file, since publishing authorizes the replacement.
    let is_whole = flags.create && flags.truncate && allows(&mount.user()?, &path.parent(), Permission::Upload);
    if is_whole && mount.is_known_free(path, &guard).await {
        return Ok(Existing::default());
    }

    let lookup = mount.root.look_up(path.as_bytes(), &guard).await.map_err(|error| mount.failure(error))?;
    let Some(found) = &lookup.stat else { return Ok(Existing { kind: None, stored: None, lookup }) };

    let (kind, stored) = match found.kind {
        FileKind::File => (ExistingKind::File, Some(found.clone())),
        FileKind::Directory => return Err(VfsError::IsDirectory.into()),
        FileKind::Other => return Err(VfsError::SpecialFile.into()),
        FileKind::Symlink => match mount.root.stat(path.as_bytes(), true, &guard).await {
            Ok(target) if target.kind == FileKind::Directory => return Err(VfsError::IsDirectory.into()),
            Ok(target) => (ExistingKind::Link, Some(target)),
            Err(VfsError::NotFound) => (ExistingKind::DanglingLink, None),
            Err(error) => return Err(mount.failure(error)),
        },
    };
    if flags.whole.is_some_and(|whole| whole.is_exclusive) {
        return Err(FileError::Exists);
    }
    Ok(Existing { kind: Some(kind), stored, lookup })
}

/// Authorizes writing to a name. A free name needs `upload`, and a file `overwrite`. A symlink to a file needs both, in
/// its own folder and in its target's.
fn authorize(
    mount: &Mount,
    work: &Work,
    path: &VPath,
    flags: &mut OpenFlags,
    kind: Option<ExistingKind>,
    is_stored: bool,
    continues: bool,
) -> Result<Arc<RightsGuard>, FileError> {
    // An earlier attempt must not cost a user who may only upload its next one.
    if continues && !is_stored {
        flags.read &= allows(&mount.user()?, &path.parent(), Permission::Download);
    }

    let existing = kind.or(is_stored.then_some(ExistingKind::File));
    let mut wanted = vec![];
    if matches!(existing, Some(ExistingKind::File | ExistingKind::Link)) {
        wanted.push(Permission::Overwrite);
    }
    if existing != Some(ExistingKind::File) {
        wanted.push(Permission::Upload);
    }
    if flags.read && (existing.is_some() || continues) {
        wanted.push(Permission::Download);
    }
    mount.authorize(work, &path.parent(), &wanted)
}

/// Handles an OPEN with EXCL. Charges one file to the quota, and then creates it directly under its final name
/// (protocol rule 8.4).
async fn exclusive(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: VPath,
    flags: OpenFlags,
    attributes: SetStat,
) -> Result<Opened, FileError> {
    if mount.root.has_objects() {
        return version::open(mount, change, rights, path, flags, None).await;
    }
    let handle = mount.session.take_handle()?;
    let charge = mount.charge_now(change, 0, 1).await?;
    let how = OpenHow {
        read: flags.read,
        write: true,
        append: flags.append,
        exclusive: true,
        mode: attributes.mode.unwrap_or(NEW_FILE_MODE) & 0o777,
    };
    let opened = change.root().open(path.as_bytes(), how, &rights.guard()).await;
    let file = match opened {
        Ok(file) => file,
        Err(VfsError::Exists) => {
            charge.give_back();
            return Err(FileError::Exists);
        }
        Err(error) => {
            end_uncertain(mount, charge, &error)?;
            return Err(mount.failure(error));
        }
    };
    settle(Some(charge));
    mount.resumes().end_notes_at(change, &path).await?;
    let is_written_in_place = flags.write && mount.edits_in_place();
    if !is_written_in_place && mount.config().durability == Durability::Close {
        // Sync now, because nothing is written to this file and its CLOSE syncs nothing.
        file.sync(&change.guard).await.map_err(|error| mount.failure(error))?;
    }
    if flags.write && !is_written_in_place {
        let empty = file.stat(&change.guard).await.map_err(|error| mount.failure(error))?;
        drop(handle);
        return version::open(mount, change, rights, path, flags, Some(empty)).await;
    }
    let file = mount.note_inode_and_stat(change, file).await?;
    let transfer = Transfer::new(path, rights.reached()).creating();
    let append = flags.write.then_some(flags.append);
    Ok(Opened::InPlace(InPlaceFile::open(mount.clone(), file, transfer, flags.read, append, handle)))
}

/// Releases the quota reserved for a file or link whose creation failed. If it may exist despite the error, the quota
/// stays charged and the account is flagged for a scan.
pub(super) fn end_uncertain(mount: &Mount, charge: Charge, error: &VfsError) -> Result<(), FileError> {
    if matches!(error, VfsError::Io(_) | VfsError::Made(_)) {
        mount.account()?.mark();
        settle(Some(charge));
    } else {
        charge.give_back();
    }
    Ok(())
}

async fn in_place(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: VPath,
    flags: OpenFlags,
) -> Result<Arc<InPlaceFile>, FileError> {
    let handle = mount.session.take_handle()?;
    let how = OpenHow { read: flags.read, write: true, append: flags.append, ..OpenHow::default() };
    let opened = change.root().open(path.as_bytes(), how, &rights.guard()).await;
    let file = opened.map_err(|error| mount.failure(error))?;
    let target = mount.target_unless_same(&path, file.real_path());
    let (file, stat) = mount.note_inode_and_stat(change, file).await?;
    let transfer =
        Transfer::new(path, rights.reached()).editing(true).changing(mount, &stat, flags.append).leading_to(target);
    Ok(InPlaceFile::open(mount.clone(), (file, stat), transfer, flags.read, Some(flags.append), handle))
}
