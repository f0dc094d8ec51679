//! Tracks uploads that can be resumed, and lets only one session resume each (protocol section 11).
//!
//! The record of such an upload is called a note, and its partial file a part.

use super::update::AccountUpdate;
use super::{Scope, edit};
use crate::command::{NoteStep, RemoveUpload};
use crate::event::EventKind;
use crate::level::{NOTE_ORIGINS, REPLACEMENTS};
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{CommandOutput, LogTime, NotedUpload, Refusal, Reply, Session, UploadOrigin, UploadTarget};

/// The maximum number of resumable uploads that one account tracks, running and interrupted ones together.
const MAX_NOTED: usize = 64;
/// The maximum number of uploads that one account tracks from feature level `REPLACEMENTS` on. It exceeds
/// [`MAX_NOTED`], because at that level an upload cannot overwrite a file unless it is tracked.
const MAX_WITH_REPLACEMENTS: usize = 1_024;
const MAX_NAME: usize = 255;
/// The maximum length of a replaced file's name. In an object store, a name may be as long as a key.
const MAX_KEY: usize = 1_024;

pub(super) fn apply(
    update: &mut AccountUpdate<'_>,
    session: &Session,
    file: &str,
    step: &NoteStep,
) -> Result<AccountOutput, AccountRefusal> {
    let (state, account) = (update.state(), update.row.id);
    let noted = update.uploads.noted.iter_mut().find(|noted| noted.file == file);
    let own = noted.filter(|noted| (&noted.username, noted.incarnation) == (&session.username, session.incarnation));
    match (step, own) {
        (NoteStep::Begin(target), None) => begin(update, session, file, target, None, UploadOrigin::Unknown)?,
        (NoteStep::Replace { target, keep_ms }, None) => {
            begin(update, session, file, target, Some(*keep_ms), UploadOrigin::Unknown)?
        }
        (NoteStep::Tagged { target, keep_ms, tag }, None) => {
            begin(update, session, file, target, *keep_ms, UploadOrigin::Tagged(*tag))?
        }
        (NoteStep::WithOrigin { target, keep_ms, origin }, None) if state.feature_level() >= NOTE_ORIGINS => {
            begin(update, session, file, target, *keep_ms, *origin)?
        }
        (&NoteStep::DropPart { has_failed }, _) => drop_part(update, session, file, has_failed)?,
        (&NoteStep::Synced { length, keep_ms, is_over }, Some(noted)) if noted.writer == Some(session.id) => {
            (noted.length, noted.modified) = (length, update.wall);
            noted.expires = LogTime(state.time().0.saturating_add(keep_ms));
            noted.writer = noted.writer.filter(|_| !is_over);
        }
        (&NoteStep::Resume { length }, Some(noted)) if noted.length == length && state.is_at_rest(account, noted) => {
            noted.writer = Some(session.id);
            // Another protocol may go on with other content.
            if noted.tag().is_some() && session.protocol().name != crate::HTTP {
                noted.origin = UploadOrigin::Unknown;
            }
        }
        (NoteStep::Forget | NoteStep::ForgetEnded, _) => update.uploads.noted.retain(|noted| noted.file != file),
        _ => return Err(AccountRefusal::UploadTaken),
    }
    Ok(AccountOutput::Nothing)
}

/// Records that the partial file of a resumable upload is discarded. Any session of the account may do this, unless
/// another session has resumed the upload.
fn drop_part(
    update: &mut AccountUpdate<'_>,
    session: &Session,
    file: &str,
    has_failed: bool,
) -> Result<(), AccountRefusal> {
    let state = update.state();
    let Some(noted) = update.uploads.noted.iter_mut().find(|noted| noted.file == file) else { return Ok(()) };
    if state.living_writer(noted).is_some_and(|writer| writer != session.id) {
        return Err(AccountRefusal::UploadTaken);
    }
    noted.drop_part(has_failed);
    Ok(())
}

/// Returns whether the account can track one more upload. At the limit, evicts the record of the oldest upload that is
/// neither running nor has a partial file.
fn evict_if_full(update: &mut AccountUpdate<'_>) -> bool {
    let (state, all) = (update.state(), &mut update.uploads.noted);
    if state.feature_level() < REPLACEMENTS {
        return all.len() < MAX_NOTED;
    }
    let is_idle = |noted: &NotedUpload| noted.length == 0 && state.living_writer(noted).is_none();
    all.len() < MAX_WITH_REPLACEMENTS || all.iter().position(is_idle).map(|at| all.remove(at)).is_some()
}

/// Starts tracking an upload so that it can be resumed.
///
/// `keep_ms` is set if the upload overwrites a file. Its record may then coexist with earlier records for the same file
/// name, so that the name is never untracked in between.
fn begin(
    update: &mut AccountUpdate<'_>,
    session: &Session,
    file: &str,
    target: &UploadTarget,
    keep_ms: Option<u64>,
    origin: UploadOrigin,
) -> Result<(), AccountRefusal> {
    if !evict_if_full(update) || file.len().max(target.name.len()) > keep_ms.map_or(MAX_NAME, |_| MAX_KEY) {
        return Err(AccountRefusal::TooLarge);
    }
    let mut drafts = update.uploads.noted.iter().filter(|noted| noted.origin != UploadOrigin::AppendQueue);
    if keep_ms.is_none() && drafts.any(|noted| noted.target == *target && noted.username == session.username) {
        return Err(AccountRefusal::UploadTaken);
    }
    update.uploads.noted.push(NotedUpload {
        file: file.to_owned(),
        username: session.username.clone(),
        incarnation: session.incarnation,
        target: target.clone(),
        writer: Some(session.id),
        length: 0,
        modified: update.wall,
        expires: LogTime(update.state().time().0.saturating_add(keep_ms.unwrap_or(0))),
        origin,
    });
    Ok(())
}

pub(super) fn expire(update: &mut AccountUpdate<'_>) -> Result<AccountOutput, AccountRefusal> {
    let (state, account) = (update.state(), update.row.id);
    let expired = update.uploads.noted.extract_if(.., |noted| state.is_expired(account, noted));
    if expired.filter(|noted| noted.length > 0).count() > 0 {
        update.row.asked = true;
        update.mark("an interrupted upload was not resumed in time");
    }
    Ok(AccountOutput::Nothing)
}

/// Discards the partial file of an interrupted upload, and requests the scan that deletes it and frees its quota.
///
/// The note stays, so that a resuming client does not append to an old file of that name (protocol rule 11.7).
pub(in crate::apply) fn remove_upload(scope: &mut Scope<'_>, command: &RemoveUpload) -> Reply {
    let RemoveUpload { username, file, role } = command;
    let user = scope.state.user(username).filter(|user| role.is_none() || user.role == *role);
    let user = user.ok_or_else(|| Refusal::UserNotFound { username: username.clone() })?;
    let is_meant = |noted: &&NotedUpload| noted.file == *file && noted.username == *username;
    let kept_in = |account| Some((account, scope.state.resumable_uploads(account).find(is_meant)?.clone()));
    let kept = scope.state.accounts_of(user).find_map(kept_in);
    let (account, kept) = kept.ok_or_else(|| Refusal::NameNotFound { name: format!("upload {file} of {username}") })?;
    // A scan deletes the part, and cannot tell it from those of the saved cluster.
    scope.state.check_removals_allowed()?;
    edit(scope, account, |update| {
        if !update.state().is_at_rest(account, &kept) {
            return Err(AccountRefusal::UploadInUse);
        }
        update.uploads.noted.iter_mut().filter(|noted| **noted == kept).for_each(|noted| noted.drop_part(false));
        let NotedUpload { username, target, length, .. } = kept;
        update.events.push(EventKind::UploadRemoved { username, name: target.name, size: length });
        update.row.asked = true;
        update.mark("an administrator removed an interrupted upload");
        Ok(AccountOutput::Nothing)
    })?;
    Ok(CommandOutput::Revision(scope.index))
}
