//! Handles STAT and LSTAT. Both also see the session's unfinished uploads, and the user's interrupted uploads that can
//! be resumed.

use flotilla_drafts::Told;
use flotilla_model::Permission;
use flotilla_vfs::{FileKind, FileStat, VfsError};

use crate::files::path::VPath;
use crate::files::{FileError, ShownStat, StatView};
use crate::rules::patterns::NameAccess;
use crate::session::Session;
use crate::session::mount::{Mount, mount_point_stat};

pub(super) async fn run(session: &Session, path: &[u8], follow: bool, view: StatView) -> Result<ShownStat, FileError> {
    with_permission(session, path, follow, view, Permission::List).await
}

async fn with_permission(
    session: &Session,
    path: &[u8],
    follow: bool,
    view: StatView,
    needed: Permission,
) -> Result<ShownStat, FileError> {
    let sent = session.parse(path)?;
    if session.leads_to_mount(&sent) {
        let home = session.home();
        home.user()?.check_path(&sent, NameAccess::Look)?;
        return home.authorize(&home.begin().await?, &sent.parent(), &[needed]).map(|_| mount_point_stat(&sent).into());
    }
    let (mount, path) = session.resolve(path).await?;
    let shown = show(&mount, &path, follow, view, needed).await;

    if view == StatView::SftpStat {
        let told = match &shown {
            Ok(shown) if shown.size_withheld.is_none() => Told::Size(shown.stat.size),
            Err(FileError::NotFound) => Told::Missing,
            _ => Told::NoSize,
        };
        mount.note_stat(path, told);
    } else if view == StatView::Listing
        && let Ok(ShownStat { stat: FileStat { kind: FileKind::File, size, .. }, size_withheld: None }) = &shown
        && matches!(mount.last_stat(&path), Told::Size(_))
    {
        // An LSTAT alone announces no resume. But it renews an earlier size, which would else count as outdated.
        mount.note_stat(path, Told::Size(*size));
    }
    shown
}

async fn show(
    mount: &Mount,
    path: &VPath,
    follow: bool,
    view: StatView,
    needed: Permission,
) -> Result<ShownStat, FileError> {
    let work = mount.begin().await?;
    let rights = mount.authorize(&work, &path.parent(), &[needed])?;
    mount.user()?.check_path(path, NameAccess::Look)?;
    if let Some(upload) = mount.drafts_at(&work, path, follow).await?.first() {
        mount.authorize_own(&work, path, upload, &[needed]).await?;
        return upload.stat(mount, &work).await.map(ShownStat::from);
    }
    let found =
        async { mount.root.stat(path.as_bytes(), follow, &rights.guard()).await.map_err(|error| mount.failure(error)) };
    let shown = mount.resumes().show(&work, path, view, found).await;

    if shown.as_ref().is_ok_and(|shown| shown.stat.kind == FileKind::File) {
        mount.resumes().note_shown_size(view);
    }
    shown
}

impl Session {
    /// Returns the attributes of `path` to a user who may list or download it.
    pub async fn stat_for_download(&self, path: &[u8], view: StatView) -> Result<ShownStat, FileError> {
        match run(self, path, true, view).await {
            Err(FileError::NotAllowed(_)) => with_permission(self, path, true, view, Permission::Download).await,
            found => found,
        }
    }

    /// Returns whether `path` is a folder that the user may write to or list. Unlike a stat, it does not require
    /// `list`.
    pub async fn takes_files(&self, path: &[u8]) -> bool {
        self.is_folder(path).await.unwrap_or(false)
    }

    /// Returns whether `path` is a folder. Fails with `NotAllowed` unless the user may write to it or list it.
    pub async fn is_folder(&self, path: &[u8]) -> Result<bool, FileError> {
        Ok(self.find_folder(path, true).await?.is_none_or(|found| found.kind == FileKind::Directory))
    }

    /// Returns a text that differs for another folder of this name, as far as the storage can tell. It is empty for a
    /// folder that clients cannot remove.
    pub async fn folder_identity(&self, path: &[u8]) -> Result<String, FileError> {
        match self.find_folder(path, false).await? {
            Some(found) if found.kind != FileKind::Directory => Err(VfsError::NotDirectory.into()),
            Some(found) if !self.parse(path)?.is_root() => {
                Ok(format!("{} {}", found.inode.inode, found.inode.birth_ns))
            }
            _ => Ok(String::new()),
        }
    }

    /// Returns what is stored at the path of a folder, or `None` for a mount point or one of its parents.
    async fn find_folder(&self, path: &[u8], follow: bool) -> Result<Option<FileStat>, FileError> {
        use Permission::*;
        let (mount, path) = self.resolve(path).await?;
        let (work, user) = (mount.begin().await?, mount.user()?);
        if ![Upload, Overwrite, CreateDirs, List]
            .into_iter()
            .any(|right| crate::rules::rights::allows(&user, &path, right))
        {
            return Err(FileError::NotAllowed("list"));
        }
        user.check_path(&path, NameAccess::Look)?;
        if self.leads_to_mount(&mount.client_path(&path)) {
            return Ok(None);
        }
        mount.stored_at(&work, &path, follow).await?.ok_or(FileError::NotFound).map(Some)
    }

    /// Fails if the permissions or the patterns keep the user from using a name. It asks no storage.
    pub async fn check_use(&self, path: &[u8], needed: Permission) -> Result<(), FileError> {
        let (mount, path) = self.resolve_source(path).await?;
        crate::rules::rights::require(&mount.user()?, &path.parent(), &[needed])
    }
}
