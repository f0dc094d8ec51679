//! Handles OPENDIR. The `list` permission is checked on the folder itself.

use flotilla_model::Permission;

use crate::files::{FileError, OpenDir, StatView};
use crate::rules::patterns::NameAccess;
use crate::session::Session;
use crate::session::file::OpenDirectory;
use flotilla_vfs::VfsError;

impl Session {
    /// Opens a folder for a listing, whose sizes are those of `view`.
    pub async fn open_dir_as(&self, path: &[u8], view: StatView) -> Result<Box<dyn OpenDir>, FileError> {
        run(self, path, view).await
    }
}

async fn run(session: &Session, path: &[u8], view: StatView) -> Result<Box<dyn OpenDir>, FileError> {
    let (mount, path) = session.resolve(path).await?;
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path, &[Permission::List])?;
    let user = mount.user()?;
    user.check_name(&path, b"", NameAccess::Look)?;
    let handle = session.take_handle()?;
    let mounted = session.mount_entries(&mount.client_path(&path))?;
    mount.resumes().note_shown_size(view);
    let lists_drafts = matches!(view, StatView::PartsListing | StatView::ResumeListing);
    let (dir, mut kept) = match mount.root.open_dir(path.as_bytes(), &rights.guard()).await {
        Ok(dir) if lists_drafts => (Some(dir), mount.resumes().kept_in(&work, &path, view).await?),
        Ok(dir) => (Some(dir), Vec::new()),
        Err(VfsError::NotFound | VfsError::NotDirectory) if !mounted.is_empty() && !path.is_root() => {
            (None, Vec::new())
        }
        Err(error) => return Err(mount.failure(error)),
    };
    kept.retain(|upload| mounted.iter().all(|entry| entry.name != upload.name));
    kept.extend(mounted);
    kept.retain(|entry| user.check_name(&path, &entry.name, NameAccess::Look).is_ok());
    let hidden = kept.iter().map(|entry| entry.name.clone()).collect();
    mount.note_listing(&path);
    Ok(Box::new(OpenDirectory {
        mount: mount.clone(),
        path,
        resolved: rights.reached(),
        dir,
        kept,
        hidden,
        _handle: handle,
    }))
}
