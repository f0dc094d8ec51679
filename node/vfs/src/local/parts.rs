//! Retains interrupted uploads in `.flotilla/<account>/parts/`, so that clients can resume them (protocol section 11).

use std::os::fd::OwnedFd;
use std::sync::Arc;

use async_trait::async_trait;
use rustix::fs::{AtFlags, Mode, OFlags};

use super::Shared;
use super::capture::LocalCapture;
use super::fence::each_name;
use super::file::LocalFile;
use super::internal_dir::{enter, enter_or_make};
use super::place::unlink_if_present;
use super::root::OpenRoot;
use super::staged::StagedFile;
use super::system::{guarded, identity, inode_name, stat_of, vfs_error};
use crate::{CapturedFile, File, GuardRef, Parts, VfsError, VfsResult};

const PARTS: &str = "parts";

#[derive(Clone)]
pub(super) struct LocalParts {
    pub shared: Arc<Shared>,
    pub account: u64,
}

pub(super) fn folder(shared: &Shared, account: u64, guard: &GuardRef) -> VfsResult<Option<OwnedFd>> {
    let of_account = enter(shared.fs_kind, guard, shared.internal_dir(guard)?, &account.to_string())?;
    of_account.map_or(Ok(None), |of_account| enter(shared.fs_kind, guard, of_account, PARTS))
}

impl LocalParts {
    async fn run<T: Send + 'static>(
        &self,
        file: &str,
        guard: &GuardRef,
        work: impl FnOnce(&Self, &str, &GuardRef) -> VfsResult<T> + Send + 'static,
    ) -> VfsResult<T> {
        let (parts, file, guard) = (self.clone(), validate_name(file)?.to_owned(), guard.clone());
        self.shared.io.run_blocking(move || work(&parts, &file, &guard)).await
    }

    fn folder(&self, guard: &GuardRef) -> VfsResult<OwnedFd> {
        folder(&self.shared, self.account, guard)?.ok_or(VfsError::NotFound)
    }

    fn move_durably(&self, file: &str, from: &OwnedFd, to: &OwnedFd, guard: &GuardRef) -> VfsResult<()> {
        let (fs_kind, name) = (self.shared.fs_kind, file.as_bytes());
        fs_kind.lstat(guard, from, name)?.ok_or(VfsError::NotFound)?;
        fs_kind.rename(guard, (from, name), (to, name), || rustix::fs::renameat(from, file, to, file))?;
        [to, from].into_iter().try_for_each(|folder| guarded(guard, || rustix::fs::fsync(folder)))
    }

    fn set_aside_now(&self, file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<()> {
        let (fs_kind, internal_dir) = (self.shared.fs_kind, self.shared.internal_dir(guard)?);
        let of_account = enter(fs_kind, guard, &internal_dir, &self.account.to_string())?.ok_or(VfsError::NotFound)?;
        let staging = enter(fs_kind, guard, &of_account, &epoch.to_string())?.ok_or(VfsError::NotFound)?;
        let (parts, is_new) = enter_or_make(fs_kind, guard, &of_account, PARTS)?;
        if is_new {
            [&of_account, &internal_dir]
                .into_iter()
                .try_for_each(|folder| guarded(guard, || rustix::fs::fsync(folder)))?;
        }
        self.move_durably(file, &staging, &parts, guard)
    }

    fn remove_now(&self, file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<Box<dyn CapturedFile>> {
        let parts = self.folder(guard)?;

        match self.capture(file, &parts, epoch, guard) {
            Ok(captured) => Ok(Box::new(captured)),
            Err(VfsError::NoSpace) => Ok(Box::new(self.shared.unlink_uncaptured((&parts, file.as_bytes()), guard)?)),
            Err(error) => Err(error),
        }
    }

    fn capture(&self, file: &str, parts: &OwnedFd, epoch: u64, guard: &GuardRef) -> VfsResult<LocalCapture> {
        let staging = self.shared.staging(self.account, epoch, guard)?;
        self.move_durably(file, parts, &staging.folder, guard)?;
        Ok(LocalCapture::new(staging, Some(file.to_owned()), Vec::new()))
    }

    /// Fetches a part that a failing storage has kept its node from moving out of staging (protocol rule 11.3).
    fn fetch_from_staging(&self, file: &str, guard: &GuardRef) -> VfsResult<()> {
        let internal_dir = self.shared.internal_dir(guard)?;
        let of_account = enter(self.shared.fs_kind, guard, &internal_dir, &self.account.to_string())?;

        each_name(&self.shared, &of_account.ok_or(VfsError::NotFound)?, guard, |name| {
            let Ok(epoch) = String::from_utf8_lossy(name).parse() else { return Ok(()) };
            match self.set_aside_now(file, epoch, guard) {
                Err(VfsError::NotFound) => Ok(()),
                moved => moved,
            }
        })
    }

    /// Opens an interrupted upload for reading and writing. If the client set permission bits that forbid this, relaxes
    /// them for the open.
    fn open_now(&self, file: &str, guard: &GuardRef) -> VfsResult<OwnedFd> {
        let (fs_kind, parts) = (self.shared.fs_kind, self.folder(guard)?);
        let found = fs_kind.lstat(guard, &parts, file.as_bytes())?.ok_or(VfsError::NotFound)?;
        let mode = Mode::from_raw_mode(found.stx_mode.into());
        let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let open = || fs_kind.open(guard, &parts, file.as_bytes(), flags, Mode::empty())?.map_err(vfs_error);
        if mode.contains(Mode::RUSR | Mode::WUSR) {
            return open();
        }
        guarded(guard, || rustix::fs::chmodat(&parts, file, Mode::RUSR | Mode::WUSR, AtFlags::empty()))?;
        let opened = open()?;
        guarded(guard, || rustix::fs::fchmod(&opened, mode)).map(|()| opened)
    }
}

/// Checks that a name from the Raft log is a plain file name.
fn validate_name(file: &str) -> VfsResult<&str> {
    if file.contains(['/', '.']) { Err(VfsError::Invalid("not the name of a staged file")) } else { Ok(file) }
}

#[async_trait]
impl Parts for LocalParts {
    async fn set_aside(&self, file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<()> {
        self.run(file, guard, move |parts, file, guard| parts.set_aside_now(file, epoch, guard)).await
    }

    async fn open(&self, file: &str, guard: &GuardRef) -> VfsResult<Arc<dyn File>> {
        let open = |parts: &Self, file: &str, guard: &GuardRef| {
            let file = parts.open_now(file, guard)?;
            let inode = inode_name(&stat_of(guard, &file)?);
            Ok(LocalFile::new(parts.shared.clone(), file, inode, None))
        };
        Ok(Arc::new(self.run(file, guard, open).await?))
    }

    async fn remove(&self, file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<Box<dyn CapturedFile>> {
        self.run(file, guard, move |parts, file, guard| parts.remove_now(file, epoch, guard)).await
    }

    async fn unlink_staged(&self, file: &str, epoch: u64, guard: &GuardRef) -> VfsResult<()> {
        let unlink = move |parts: &Self, file: &str, guard: &GuardRef| {
            let staging = parts.shared.staging(parts.account, epoch, guard)?;
            unlink_if_present(guard, (&staging.folder, file.as_bytes()))
        };
        self.run(file, guard, unlink).await
    }

    async fn list(&self, guard: &GuardRef) -> VfsResult<Vec<String>> {
        let list = |parts: &Self, _: &str, guard: &GuardRef| {
            let mut files = Vec::new();
            let Some(folder) = folder(&parts.shared, parts.account, guard)? else { return Ok(files) };
            each_name(&parts.shared, &folder, guard, |name| {
                files.extend(str::from_utf8(name).ok().and_then(|name| validate_name(name).ok()).map(str::to_owned));
                Ok(())
            })?;
            Ok(files)
        };
        self.run("", guard, list).await
    }

    async fn unlink(&self, file: &str, guard: &GuardRef) -> VfsResult<()> {
        let unlink = |parts: &Self, file: &str, guard: &GuardRef| {
            let folder = parts.folder(guard)?;
            guarded(guard, || rustix::fs::unlinkat(&folder, file, AtFlags::empty()))
        };
        match self.run(file, guard, unlink).await {
            Err(VfsError::NotFound) => Ok(()),
            done => done,
        }
    }
}

impl OpenRoot {
    pub(super) fn resume(
        self: &Arc<Self>,
        path: &[u8],
        name: &str,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Arc<StagedFile>> {
        self.shared.probed_features()?;
        let (target, staging) = (self.target(path, guard)?, self.staging(epoch, guard)?);
        let parts = LocalParts { shared: self.shared.clone(), account: self.account };
        let file = match parts.open_now(validate_name(name)?, guard) {
            Err(VfsError::NotFound) => {
                parts.fetch_from_staging(name, guard)?;
                parts.open_now(name, guard)?
            }
            opened => opened?,
        };
        let own = identity(&stat_of(guard, &file)?);
        parts.move_durably(name, &parts.folder(guard)?, &staging.folder, guard)?;
        let staged = Arc::new(StagedFile::new(self.clone(), staging.clone(), name.to_owned(), own, file, target));
        staging.add(name, &staged);
        Ok(staged)
    }
}
