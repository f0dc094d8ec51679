//! Handles RENAME, which fails if the target exists (SFTP draft-02, section 6.5).

use std::sync::Arc;

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::VfsError;

use super::move_objects::Move;
use super::mover::Mover;
use crate::files::Failure;
use crate::path::VPath;
use crate::rights::Rights;
use crate::session::{Session, Work};

pub(super) async fn run(session: &Session, from: &[u8], to: &[u8]) -> Result<(), Failure> {
    let (from, to) = (VPath::parse(from)?, VPath::parse(to)?);
    let work = session.begin().await?;
    if from.is_root() || to.is_root() {
        return Err(Failure::Denied);
    }
    while let Some(upload) = session.find_upload(&work, &from).await? {
        let rights = authorize_upload(session, &work, &from, &to)?;
        session.authorize_led_to(&work, &from.parent(), &[Permission::RenameFiles]).await?;
        let taken = session.find_upload(&work, &to).await?.is_some() || exists(session, &rights, &to).await?;
        if taken {
            return Err(Failure::Exists);
        }
        if upload.retarget(session, &rights, &to).await? {
            return Ok(());
        }
    }
    let rights = Rights::to_move(&work.guard, session.user()?, from.clone(), to.clone())?;
    if session.find_upload(&work, &to).await?.is_some() {
        return Err(Failure::Exists);
    }
    let change = session.begin_change(&work).await?;
    let root = session.root.writable(&change);
    let renamed = if let Some(objects) = root.objects() {
        Move { session, change: &change, objects, replaces: false }.run(&from, &to, &rights.guard()).await
    } else {
        let (durability, guard) = (session.services.config.durability, Mover::guard(session, &change, &rights));
        root.rename(from.as_bytes(), to.as_bytes(), durability, &guard).await.map_err(|error| session.failure(error))
    };
    if let Err(failure) = renamed {
        return Err(session.explain(&work, &from, failure).await);
    }
    session.end_notes_at(&work, &to).await?;
    session.before_answer(&work).await?;
    session.tell_command(FileVerb::Rename, &from, Some(&to)).await
}

async fn exists(session: &Session, rights: &Arc<Rights>, path: &VPath) -> Result<bool, Failure> {
    match session.root.stat(path.as_bytes(), false, &rights.guard()).await {
        Ok(_) => Ok(true),
        Err(VfsError::NotFound) => Ok(false),
        Err(error) => Err(session.failure(error)),
    }
}

/// Authorizes renaming the session's own upload. An upload is always a file, so both folders must grant `rename_files`.
pub(super) fn authorize_upload(
    session: &Session,
    work: &Work,
    from: &VPath,
    to: &VPath,
) -> Result<Arc<Rights>, Failure> {
    session.authorize(work, &from.parent(), &[Permission::RenameFiles])?;
    session.authorize(work, &to.parent(), &[Permission::RenameFiles])
}
