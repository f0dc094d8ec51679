//! Records the notes of resumable uploads, and lets only one session resume each (protocol section 11).

use super::update::AccountUpdate;
use crate::command::NoteStep;
use crate::level::REPLACEMENTS;
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{LogTime, NotedUpload, Session, UploadTarget};

/// The maximum number of notes in one account, for running and interrupted uploads together.
const MAX_NOTED: usize = 64;
/// The same limit from feature level `REPLACEMENTS` on, where a replacement cannot begin without its note.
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
        (NoteStep::Begin(target), None) => begin(update, session, file, target, None)?,
        (NoteStep::Replace { target, keep_ms }, None) => begin(update, session, file, target, Some(*keep_ms))?,
        (&NoteStep::DropPart { has_failed }, _) => drop_part(update, session, file, has_failed)?,
        (&NoteStep::Synced { length, keep_ms, is_over }, Some(noted)) if noted.writer == Some(session.id) => {
            (noted.length, noted.modified) = (length, update.wall);
            noted.expires = LogTime(state.time().0.saturating_add(keep_ms));
            noted.writer = noted.writer.filter(|_| !is_over);
        }
        (&NoteStep::Resume { length }, Some(noted)) if noted.length == length && state.is_at_rest(account, noted) => {
            noted.writer = Some(session.id);
        }
        (NoteStep::Forget, _) => update.uploads.noted.retain(|noted| noted.file != file),
        _ => return Err(AccountRefusal::UploadTaken),
    }
    Ok(AccountOutput::Nothing)
}

/// Evicts a note's part. Any session of the account may do so, unless another session has resumed the upload.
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

/// Returns whether another note fits. At the limit, evicts the oldest note that has neither a writer nor a part.
fn evict_if_full(update: &mut AccountUpdate<'_>) -> bool {
    let (state, all) = (update.state(), &mut update.uploads.noted);
    if state.feature_level() < REPLACEMENTS {
        return all.len() < MAX_NOTED;
    }
    let is_idle = |noted: &NotedUpload| noted.length == 0 && state.living_writer(noted).is_none();
    all.len() < MAX_WITH_REPLACEMENTS || all.iter().position(is_idle).map(|at| all.remove(at)).is_some()
}

/// Adds a note. `keep_ms` is set for a replacement. Its note may coexist with earlier ones for the same name, so that
/// the name is never without a note.
fn begin(
    update: &mut AccountUpdate<'_>,
    session: &Session,
    file: &str,
    target: &UploadTarget,
    keep_ms: Option<u64>,
) -> Result<(), AccountRefusal> {
    if !evict_if_full(update) || file.len().max(target.name.len()) > keep_ms.map_or(MAX_NAME, |_| MAX_KEY) {
        return Err(AccountRefusal::TooLarge);
    }
    if keep_ms.is_none()
        && update.uploads.noted.iter().any(|noted| noted.target == *target && noted.username == session.username)
    {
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
