//! Notes uploads that may be kept, and gives a kept one to one session (`docs/protocol.md` 11).

use super::sheet::Sheet;
use crate::command::NoteStep;
use crate::reply::{AccountDone, AccountRefusal};
use crate::{LogTime, NotedUpload, Session, UploadTarget};

/// Running and kept ones of one account.
const MAX_NOTED: usize = 64;
const MAX_NAME: usize = 255;

pub(super) fn apply(
    sheet: &mut Sheet<'_>,
    session: &Session,
    file: &str,
    step: &NoteStep,
) -> Result<AccountDone, AccountRefusal> {
    let (state, account) = (sheet.state(), sheet.row.id);
    let noted = sheet.uploads.noted.iter_mut().find(|noted| noted.file == file);
    let own = noted.filter(|noted| (&noted.username, noted.incarnation) == (&session.username, session.incarnation));
    match (step, own) {
        (NoteStep::Begin(target), None) => begin(sheet, session, file, target)?,
        (&NoteStep::Synced { length, keep_ms, is_over }, Some(noted)) if noted.writer == Some(session.id) => {
            (noted.length, noted.modified) = (length, sheet.wall);
            noted.expires = LogTime(state.time().0.saturating_add(keep_ms));
            noted.writer = noted.writer.filter(|_| !is_over);
        }
        (&NoteStep::Resume { length }, Some(noted)) if noted.length == length && state.is_at_rest(account, noted) => {
            noted.writer = Some(session.id);
        }
        (NoteStep::Forget, _) => sheet.uploads.noted.retain(|noted| noted.file != file),
        _ => return Err(AccountRefusal::UploadTaken),
    }
    Ok(AccountDone::Nothing)
}

fn begin(sheet: &mut Sheet<'_>, session: &Session, file: &str, target: &UploadTarget) -> Result<(), AccountRefusal> {
    if sheet.uploads.noted.len() >= MAX_NOTED || file.len().max(target.name.len()) > MAX_NAME {
        return Err(AccountRefusal::TooLarge);
    }
    if sheet.uploads.noted.iter().any(|noted| noted.target == *target && noted.username == session.username) {
        return Err(AccountRefusal::UploadTaken);
    }
    sheet.uploads.noted.push(NotedUpload {
        file: file.to_owned(),
        username: session.username.clone(),
        incarnation: session.incarnation,
        target: target.clone(),
        writer: Some(session.id),
        length: 0,
        modified: sheet.wall,
        expires: sheet.state().time(),
    });
    Ok(())
}

pub(super) fn expire(sheet: &mut Sheet<'_>) -> Result<AccountDone, AccountRefusal> {
    let (state, account) = (sheet.state(), sheet.row.id);
    let expired = sheet.uploads.noted.extract_if(.., |noted| state.is_expired(account, noted));
    if expired.filter(|noted| noted.length > 0).count() > 0 {
        sheet.row.asked = true;
        sheet.mark("an interrupted upload was not resumed in time");
    }
    Ok(AccountDone::Nothing)
}
