//! Handles an OPEN that begins an upload, or joins one that this session has begun (protocol rule 8.2).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_drafts::{Draft, Mode, Start};
use flotilla_model::{Permission, UploadTag};
use flotilla_vfs::{Lookup, SetStat};

use super::resume;
use crate::files::path::VPath;
use crate::files::{FileError, OpenFile, OpenFlags};
use crate::rules::rights::RightsGuard;
use crate::session::Work;
use crate::session::file::Transfer;
use crate::session::mount::{Change, Mount};
use crate::session::resume::Found;
use crate::session::upload::stage::{Begin, stage};
use crate::session::upload::{IfTaken, Upload, UploadHandle};

/// What an OPEN finds at its path, and does with it.
pub(super) struct TargetState<'a> {
    pub found: &'a Found,
    /// Whether the cut draft is continued.
    pub continues: bool,
    /// The OPEN's first look at the name.
    pub lookup: Lookup,
}

/// Begins a draft, or continues a cut one.
pub(super) async fn begin(
    mount: &Mount,
    change: &Change<'_>,
    rights: &Arc<RightsGuard>,
    path: VPath,
    flags: OpenFlags,
    attributes: SetStat,
    TargetState { found, continues, lookup }: TargetState<'_>,
) -> Result<Arc<UploadHandle>, FileError> {
    let handle = mount.session.take_handle()?;
    let is_staged = found.state.mode != Mode::Direct || flags.whole.is_some() || continues;
    let replaces = found.stored.is_some();
    let part = found.part.as_ref().filter(|_| continues);

    // The client may resume from an offset of its own. The name needs a note without a gap, because after a refusal
    // the client tries that again.
    let may_resume = is_staged && !flags.truncate && !flags.append && part.is_none();
    let follows_cut = may_resume && found.state.draft != Draft::None;
    let needs_note = replaces || follows_cut;

    let upload = if let Some(part) = part {
        resume::run(mount, change, rights, &path, part, found.stored.as_ref()).await?
    } else {
        if !needs_note {
            mount.resumes().end_earlier_notes_at(change, &path).await?;
        }

        // The search for notes may have looked again, and found something else.
        let begin = if lookup.stat == found.stored { Begin::After(Box::new(lookup)) } else { Begin::Empty };
        stage(mount, change, rights, &path, attributes, begin).await?
    };

    upload.set_old_version(found.stored.clone());
    upload.set_if_taken(match flags.whole {
        Some(whole) if whole.is_exclusive => IfTaken::Fail,
        Some(_) => IfTaken::Replace,
        None if flags.truncate => IfTaken::Replace,
        None if replaces => IfTaken::ReplaceOld,
        None if flags.append && !continues => IfTaken::Append,
        None => IfTaken::Yield,
    });
    if continues {
        upload.min_size.store(part.map_or(0, |part| part.length) + 1, Ordering::Release);
    }
    upload.may_resume_blindly.store(!flags.truncate, Ordering::Release);
    upload.follows_cut.store(follows_cut, Ordering::Release);

    if let Some(whole) = flags.whole {
        upload
            .tag
            .get_or_init(|| UploadTag { digest: whole.tag, is_guest: mount.session.connection.link.get().is_some() });
    }
    if flags.whole.is_some() || is_staged && mount.config().checksums {
        upload.end_on_error(mount, upload.begin_checksum(mount, change).await).await?;
    }
    upload.plan_review(mount, change, None, false).await?;

    let begun = match (is_staged, needs_note) {
        (false, _) => publish_for_writing(mount, change, &upload).await,
        (true, true) => upload.note_replacement(mount).await,
        (true, false) => Ok(()),
    };
    upload.end_on_error(mount, begun).await?;

    // An appender repeats its whole record, so a part would refuse its next append or be joined to it.
    let only_appends = upload.if_taken() == IfTaken::Append && !matches!(flags.start(), Start::Length(_));
    if part.is_some() {
        upload.spawn_checkpoints(mount, std::time::Duration::ZERO);
    } else if is_staged && !only_appends {
        mount.plan_checkpoints(&upload);
    }

    let transfer = Transfer::new(path, rights.reached()).resuming(part);
    Ok(UploadHandle::open(mount.clone(), upload, transfer, flags, handle))
}

/// Gives an upload its name before its first write. The mark keeps others from taking the file away from its writer
/// (protocol rule 8.8).
async fn publish_for_writing(mount: &Mount, change: &Change<'_>, upload: &Upload) -> Result<(), FileError> {
    upload.staged().mark_writer(&change.guard).await.map_err(|error| mount.failure(error))?;
    upload.close(mount, change).await
}

/// Opens another handle on the job's draft at `path`. Returns `None` if the OPEN does not go on with such a draft.
pub(super) async fn join_draft(
    mount: &Mount,
    work: &Work,
    path: &VPath,
    flags: &mut OpenFlags,
) -> Result<Option<Arc<dyn OpenFile>>, FileError> {
    while let Some(upload) = mount.find_upload(work, path).await? {
        if flags.create && flags.exclusive {
            return Err(FileError::Exists);
        }
        // A second save begins its own draft. For its client the file exists, so it may have left out CREAT.
        if flags.truncate {
            flags.create = true;
            upload.note_later_save();
            upload.await_running_close().await;
            break;
        }
        // The first CLOSE of a version would end the other channel's append.
        if flags.append && !mount.edits_in_place() && !mount.has_begun(&upload) {
            break;
        }
        // An edit whose file has left its name is never stored, and would take the new handle's bytes with it.
        if upload.check_edited_file(mount, work).await.is_err() {
            break;
        }

        if let Some(joined) = join(mount, &mount.begin_change(work).await?, path, *flags, upload).await? {
            mount.forget_stat(path);
            return Ok(Some(joined));
        }
    }
    Ok(None)
}

/// Returns `None` if the upload was published or discarded meanwhile.
async fn join(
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
    if !upload.join(mount, flags.write).await? {
        return Ok(None);
    }
    let transfer = Transfer::new(path.clone(), folder);
    Ok(Some(UploadHandle::open(mount.clone(), upload, transfer, flags, handle)))
}
