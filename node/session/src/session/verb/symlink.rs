//! Handles SYMLINK. It needs `create_symlinks` in the folders of both the link and its target. A symlink counts as one
//! file in the quota.

use flotilla_model::{FileVerb, Permission};

use super::open_write::end_uncertain;
use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::patterns::NameAccess;
use crate::session::Session;
use crate::session::mount::{Mount, settle};

pub(super) async fn run(session: &Session, target: &[u8], link: &[u8]) -> Result<(), FileError> {
    let (mount, path) = session.resolve_target(link).await?;
    let leads_to = VPath::parse_from(&path.parent(), target)?;
    check_target(&mount, target, &leads_to)?;
    mount.user()?.check_path(&leads_to, NameAccess::Use)?;
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path.parent(), &[Permission::CreateSymlinks])?;
    mount.authorize_resolved(&work, &leads_to.parent(), &[Permission::CreateSymlinks]).await.or_else(|failure| {
        match failure {
            // A missing folder has no contents for the link to expose.
            FileError::NotFound => Ok(()),
            other => Err(other),
        }
    })?;
    if mount.find_upload(&work, &path).await?.is_some() {
        return Err(FileError::Exists);
    }
    let change = mount.begin_change(&work).await?;
    let charge = mount.charge_now(&work, 0, 1).await?;
    let durability = mount.config().durability;
    match change.root().symlink(path.as_bytes(), target, durability, &rights.guard()).await {
        Ok(()) => {
            settle(Some(charge));
            mount.resumes().end_notes_at(&work, &path).await?;
            mount.before_answer(&work).await?;
            mount.report_command(FileVerb::Symlink, &path, Some(&leads_to)).await
        }
        Err(error) => {
            end_uncertain(&mount, charge, &error)?;
            Err(mount.failure(error))
        }
    }
}

/// Refuses a link that would leave its mount.
///
/// In a virtual folder a link may only lead downwards. Other users may see the folder as part of a larger root, where
/// `/` and `..` would lead them to files that the link's maker cannot reach.
fn check_target(mount: &Mount, target: &[u8], leads_to: &VPath) -> Result<(), FileError> {
    let leaves = if mount.is_home() {
        mount.session.user_record()?.rules.mount_of(&leads_to.absolute()).is_some()
    } else {
        target.starts_with(b"/") || target.split(|byte| *byte == b'/').any(|name| name == b"..")
    };
    if leaves {
        Err(FileError::Unsupported("a link into a virtual folder, or one in it that starts at / or has .."))
    } else {
        Ok(())
    }
}
