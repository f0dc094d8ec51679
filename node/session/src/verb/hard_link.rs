//! Creates a hard link. It is charged like a copy until a scan, since the first name may be removed and credited
//! concurrently.

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::FileKind;

use super::mover::Mover;
use super::open_write::end_uncertain;
use crate::files::Failure;
use crate::path::VPath;
use crate::rights;
use crate::session::{Session, settle};

pub(super) async fn run(session: &Session, from: &[u8], to: &[u8]) -> Result<(), Failure> {
    let (from, to) = (VPath::parse(from)?, VPath::parse(to)?);
    let work = session.begin().await?;
    let needed = needed(session)?;
    session.authorize(&work, &from.parent(), &needed)?;
    let rights = session.authorize(&work, &to.parent(), &needed)?;
    let found =
        session.root.stat(from.as_bytes(), false, &rights.guard()).await.map_err(|error| session.failure(error))?;
    if found.kind != FileKind::File {
        return Err(Failure::Invalid("only a regular file can be linked".into()));
    }
    if to.is_root() || session.find_upload(&work, &to).await?.is_some() {
        return Err(Failure::Exists);
    }
    let change = session.begin_change(&work).await?;
    let charge = session.charge_now(&work, found.size, 1).await?;
    let (durability, guard) = (session.services.config.durability, Mover::guard(session, &change, &rights));
    if let Err(error) =
        session.root.writable(&change).hard_link(from.as_bytes(), to.as_bytes(), durability, &guard).await
    {
        end_uncertain(session, charge, &error)?;
        return Err(session.failure(error));
    }
    drop(guard);
    settle(Some(charge));
    change.account.mark();
    session.end_notes_at(&work, &to).await?;
    session.before_answer(&work).await?;
    session.tell_command(FileVerb::Hardlink, &from, Some(&to)).await
}

/// Returns the permissions that both folders must grant. Both names lead to one file, so these include each file
/// permission that the user has anywhere.
fn needed(session: &Session) -> Result<Vec<Permission>, Failure> {
    use Permission::*;
    let user = session.user()?;
    let is_held = |wanted: &Permission| user.permissions.values().flatten().any(|held| rights::covers(*held, *wanted));
    Ok([CreateSymlinks]
        .into_iter()
        .chain([Download, Overwrite, Chmod, Chown, Chtimes].into_iter().filter(is_held))
        .collect())
}
