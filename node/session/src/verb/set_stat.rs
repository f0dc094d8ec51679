//! Handles SETSTAT by path. A size is changed through an open file, so that growth is charged like a write.

use flotilla_model::Permission;
use flotilla_vfs::{OpenHow, SetStat};

use super::{attributes, version};
use crate::file::{leave, resize};
use crate::files::Failure;
use crate::path::VPath;
use crate::session::{Session, Work};

pub(super) async fn run(session: &Session, path: &[u8], wanted: SetStat) -> Result<(), Failure> {
    let (path, wanted) = (VPath::parse(path)?, session.heeded(wanted));
    change(session, &path, wanted).await.inspect(|()| session.log_attributes(&path, wanted))
}

async fn change(session: &Session, path: &VPath, wanted: SetStat) -> Result<(), Failure> {
    let work = session.begin().await?;
    let rights = session.authorize(&work, &path.parent(), &attributes::needed(&wanted))?;
    if let Some(upload) = session.find_upload(&work, path).await? {
        session.authorize_led_to(&work, &path.parent(), &attributes::needed(&wanted)).await?;
        return upload.set_stat(session, &work, wanted).await;
    }
    if session.root.has_objects() {
        return version::set_stat(session, &work, &rights, path, wanted).await;
    }
    if let Some(size) = wanted.size {
        change_size(session, &work, path, size).await?;
    }
    let others = SetStat { size: None, ..wanted };
    if others == SetStat::default() {
        return Ok(());
    }
    let change = session.begin_change(&work).await?;
    let done = session.root.writable(&change).set_stat(path.as_bytes(), others, &rights.guard()).await;
    done.map_err(|error| session.failure(error))
}

pub(super) async fn of_link(session: &Session, path: &[u8], wanted: SetStat) -> Result<(), Failure> {
    let (path, wanted) = (VPath::parse(path)?, session.heeded(wanted));
    let work = session.begin().await?;
    let rights = session.authorize(&work, &path.parent(), &attributes::needed(&wanted))?;
    if wanted == SetStat::default() {
        return Ok(());
    }
    let change = session.begin_change(&work).await?;
    let done = session.root.writable(&change).set_link_stat(path.as_bytes(), wanted, &rights.guard()).await;
    done.map_err(|error| session.failure(error)).inspect(|()| session.log_attributes(&path, wanted))
}

async fn change_size(session: &Session, work: &Work, path: &VPath, size: u64) -> Result<(), Failure> {
    let rights = session.authorize(work, &path.parent(), &[Permission::Overwrite])?;
    session.check_size(size)?;
    if session.root.has_versions() {
        return version::set_stat(session, work, &rights, path, SetStat { size: Some(size), ..SetStat::default() })
            .await;
    }
    let change = session.begin_change(work).await?;
    let how = OpenHow { write: true, ..OpenHow::default() };
    let file = session
        .root
        .writable(&change)
        .open(path.as_bytes(), how, &rights.guard())
        .await
        .map_err(|error| session.failure(error))?;
    let (file, here) = session.note_inode(work, file).await?;
    let resized = resize(session, &change, file.writable(&change), here.inode(), size).await;
    leave(session, &file, here, true).await;
    resized
}
