//! Handles SYMLINK. The permission is needed in the folders of both the link and its target. A symlink counts as one
//! file.

use flotilla_model::{FileVerb, Permission};

use super::open_write::end_uncertain;
use crate::files::Failure;
use crate::path::VPath;
use crate::session::{Session, settle};

pub(super) async fn run(session: &Session, target: &[u8], link: &[u8]) -> Result<(), Failure> {
    let path = VPath::parse(link)?;
    let leads_to = VPath::parse_from(&path.parent(), target)?;
    let work = session.begin().await?;
    let rights = session.authorize(&work, &path.parent(), &[Permission::CreateSymlinks])?;
    session.authorize_led_to(&work, &leads_to.parent(), &[Permission::CreateSymlinks]).await.or_else(|failure| {
        match failure {
            // A missing folder has no contents for the link to expose.
            Failure::NotFound => Ok(()),
            other => Err(other),
        }
    })?;
    if session.find_upload(&work, &path).await?.is_some() {
        return Err(Failure::Exists);
    }
    let change = session.begin_change(&work).await?;
    let charge = session.charge_now(&work, 0, 1).await?;
    let durability = session.services.config.durability;
    match session.root.writable(&change).symlink(path.as_bytes(), target, durability, &rights.guard()).await {
        Ok(()) => {
            settle(Some(charge));
            session.end_notes_at(&work, &path).await?;
            session.before_answer(&work).await?;
            session.tell_command(FileVerb::Symlink, &path, Some(&leads_to)).await
        }
        Err(error) => {
            end_uncertain(session, charge, &error)?;
            Err(session.failure(error))
        }
    }
}
