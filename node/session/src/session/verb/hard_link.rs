//! Creates a hard link.
//!
//! The link counts towards the quota like a full copy until the next scan, because a concurrent removal of the original
//! name may free the file's quota.

use flotilla_model::{FileVerb, Permission};
use flotilla_vfs::FileKind;

use super::open_write::end_uncertain;
use crate::files::FileError;
use crate::rules::rights;
use crate::session::Session;
use crate::session::mount::{Mount, RenameGuard, settle};

pub(super) async fn run(session: &Session, from: &[u8], to: &[u8]) -> Result<(), FileError> {
    let ((mount, from), (target, to)) = (session.resolve_source(from).await?, session.resolve_target(to).await?);
    if mount.at != target.at {
        return Err(flotilla_vfs::VfsError::CrossDevice.into());
    }
    let work = mount.begin().await?;
    let needed = needed(&mount)?;
    mount.authorize(&work, &from.parent(), &needed)?;
    let rights = mount.authorize(&work, &to.parent(), &needed)?;
    if mount.find_upload_at(&work, &from).await?.is_some() {
        return Err(FileError::Unsupported("linking a file before its CLOSE"));
    }
    let found = mount.root.stat(from.as_bytes(), false, &rights.guard()).await.map_err(|error| mount.failure(error))?;
    if found.kind != FileKind::File {
        return Err(FileError::Invalid("only a regular file can be linked".into()));
    }
    if to.is_root() || mount.find_upload(&work, &to).await?.is_some() {
        return Err(FileError::Exists);
    }
    let change = mount.begin_change(&work).await?;
    let charge = mount.charge_now(&work, found.size, 1).await?;
    let (durability, guard) = (mount.config().durability, RenameGuard::guard(&mount, &change, rights.guard()));
    if let Err(error) = change.root().hard_link(from.as_bytes(), to.as_bytes(), durability, &guard).await {
        end_uncertain(&mount, charge, &error)?;
        return Err(mount.failure(error));
    }
    drop(guard);
    settle(Some(charge));
    change.account.mark();
    mount.resumes().end_notes_at(&work, &to).await?;
    mount.before_answer(&work).await?;
    mount.report_command(FileVerb::Hardlink, &from, Some(&to)).await
}

/// Returns the permissions needed in the folders of both the original and the new link. They include every file
/// permission that the user has in any folder, so that neither name gives more access to the file than the other.
fn needed(mount: &Mount) -> Result<Vec<Permission>, FileError> {
    use Permission::*;
    let user = mount.user()?;
    let is_held = |wanted: &Permission| user.permissions.values().flatten().any(|held| rights::covers(*held, *wanted));
    Ok([CreateSymlinks]
        .into_iter()
        .chain([Download, Overwrite, Chmod, Chown, Chtimes].into_iter().filter(is_held))
        .collect())
}
