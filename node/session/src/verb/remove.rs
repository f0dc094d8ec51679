//! Handles REMOVE. The file is captured before it is credited (protocol rule 6.1). The reply does not wait for the
//! credit.

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::VfsError;

use crate::files::Failure;
use crate::path::VPath;
use crate::session::Session;

pub(super) async fn run(session: &Session, path: &[u8]) -> Result<(), Failure> {
    let path = VPath::parse(path)?;
    let hook_saw = session.ask_hook(FileVerb::Delete, &path, &[Permission::DeleteFiles], Default::default()).await?;
    let work = session.begin().await?;
    let rights = session.authorize(&work, &path.parent(), &[Permission::DeleteFiles])?;
    if path.is_root() {
        return Err(VfsError::IsDirectory.into());
    }
    while let Some(upload) = session.find_upload(&work, &path).await? {
        session.authorize_led_to(&work, &path.parent(), &[Permission::DeleteFiles]).await?;
        if upload.fail(session, "its own session removed it before CLOSE").await {
            return Ok(());
        }
    }
    let change = session.begin_change(&work).await?;
    let durability = session.services.config.durability;
    let is_hooked = session.services.config.actions.as_ref().is_some_and(|actions| actions.on.contains("delete"));
    let found = if is_hooked { session.root.stat(path.as_bytes(), false, &rights.guard()).await.ok() } else { None };
    let measuring = change.account.measuring();
    let removed =
        session.root.writable(&change).remove(path.as_bytes(), session.epoch(), durability, &rights.guard()).await;
    if matches!(removed, Err(VfsError::IsDirectory)) {
        // The folder may have been captured and put back, which disturbs a scan.
        drop(change.account.moving());
    }
    match session.credit_taken(change.account, measuring, removed.map(Some)).await {
        Ok(()) => _ = session.end_notes_at(&work, &path).await?,
        // The hook has moved the file, perhaps within the home. Only a scan can determine whether quota was freed.
        Err(Failure::NotFound) if hook_saw.is_some() => {
            session.end_notes_at(&work, &path).await?;
            session.note_uncredited();
        }
        Err(Failure::NotFound) if session.end_notes_at(&work, &path).await? => {}
        Err(failure) => return Err(failure),
    }
    session.before_answer(&work).await?;
    session.tell_removal(&path, found.map(|found| found.size).or(hook_saw).unwrap_or(0)).await
}
