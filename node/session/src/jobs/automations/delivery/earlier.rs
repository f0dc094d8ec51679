//! Finds out what has become of the file of an earlier attempt (protocol rule 23.14).
//!
//! A consumer may have taken that file from the target, and another may have the same bytes. So the hidden name decides.
//! Only a cluster below level 15, whose log names no file, has to compare bytes.
//!
//! Below that level, a retry repeats a copy that the consumer has already taken. So can the retry of a job that was
//! interrupted across the upgrade.

use flotilla_archive::text;
use flotilla_model::{HiddenFile, Outcome, Publication};
use flotilla_vfs::InodeName;

use super::source::{Found, Source};
use super::target::{Target, open};
use super::{Delivery, Stop, logged, look_up};
use crate::{FileError, FileKind, FileStat, VPath};

const COMPARED_BYTES: usize = 1 << 20;

pub(super) enum Fate {
    /// It has never had its name.
    Waiting,
    Published,
}

impl Delivery<'_> {
    /// Fails with the outcome `unknown` if nothing proves either fate.
    pub(super) async fn fate_of(
        &self,
        publication: &Publication,
        source: &Source,
        target: &Target,
    ) -> Result<Fate, Stop> {
        if let Some(hidden) = &publication.hidden
            && let Some(fate) = self.fate_by_hidden_name(hidden, source, target).await?
        {
            return Ok(fate);
        }

        // Without a birth time, a later file may have got the same inode.
        let there = look_up(&target.mount, &VPath::from_storage(publication.path.clone())).await?;
        let is_unique = target.mount.root.has_objects() || publication.inode.1 != 0;
        if is_unique && there.is_some_and(|there| logged(there.inode) == publication.inode) {
            return Ok(Fate::Published);
        }

        let name = text::path(&publication.shown);
        let reason =
            format!("an interrupted attempt may have delivered the file as {name}: resend the job only if it has not");
        Err(Stop::Final(Outcome::Unknown, reason))
    }

    async fn fate_by_hidden_name(
        &self,
        hidden: &HiddenFile,
        source: &Source,
        target: &Target,
    ) -> Result<Option<Fate>, Stop> {
        let (mount, folder, file) = match &hidden.copy {
            Some(_) if target.mount.root.has_objects() => return Ok(None),
            Some(copy) => {
                let found = target.hidden_copy(copy).await?;
                (&target.mount, Some(found.folder), found.file)
            }
            None => {
                let file = match source.find().await {
                    Ok(found) => Some(found.file),
                    Err(Stop::Final(Outcome::Gone | Outcome::Replaced, _)) => None,
                    Err(stop) => return Err(stop),
                };
                let folder = match source.folder().await {
                    Err(FileError::NotFound) => None,
                    found => Some(found?),
                };
                (&source.mount, folder, file)
            }
        };

        // A share's fence puts back a file that was linked to its name, if a consumer has taken that name away.
        if let Some(file) = file {
            let is_untouched = !mount.renames_by_link() || file.ctime == hidden.ctime;
            return Ok(if is_untouched { Some(Fate::Waiting) } else { None });
        }

        // A copy of the storage, or its state at a backup, may never have had the file.
        let is_same_folder = folder.map(logged) == Some(hidden.folder);
        let is_proven = is_same_folder && !self.run.state().has_loss_after(self.event.number);
        Ok(if is_proven { Some(Fate::Published) } else { None })
    }

    /// Returns the name to which an earlier attempt below level 15 has renamed the source.
    pub(super) async fn unlogged_rename(
        &self,
        source: &Source,
        target: &Target,
        found: &Result<Found, Stop>,
    ) -> Result<Option<VPath>, FileError> {
        if !self.is_retry || !matches!(found, Err(Stop::Final(Outcome::Gone | Outcome::Replaced, _))) {
            return Ok(None);
        }

        for name in &target.names {
            if look_up(&target.mount, name).await?.is_some_and(|there| source.has_inode(there.inode)) {
                target.sync_name(name).await?;
                return Ok(Some(name.clone()));
            }
        }
        Ok(None)
    }

    /// Returns the file with the source's bytes that an earlier attempt below level 15 seems to have stored.
    pub(super) async fn unlogged_copy(
        &self,
        source: &Source,
        found: &Found,
        target: &Target,
    ) -> Result<Option<(VPath, InodeName)>, FileError> {
        if !self.is_retry {
            return Ok(None);
        }

        for name in &target.names {
            if let Some(there) = look_up(&target.mount, name).await?
                && is_copy(target, name, &there, source, found).await?
            {
                return Ok(Some((name.clone(), there.inode)));
            }
        }
        Ok(None)
    }
}

async fn is_copy(
    target: &Target,
    name: &VPath,
    there: &FileStat,
    source: &Source,
    found: &Found,
) -> Result<bool, FileError> {
    if (there.kind, there.size) != (FileKind::File, found.file.size) {
        return Ok(false);
    }

    let mount = &target.mount;
    let one = open(mount, name, there).await?;
    let other = open(&source.mount, &found.at, &found.file).await?;
    let work = mount.begin().await?;
    for offset in (0..there.size).step_by(COMPARED_BYTES) {
        let read = tokio::try_join!(
            one.read(offset, COMPARED_BYTES, &work.guard),
            other.read(offset, COMPARED_BYTES, &work.guard)
        );
        let (ours, theirs) = read.map_err(|error| mount.failure(error))?;
        if ours != theirs || (ours.len() as u64) < (there.size - offset).min(COMPARED_BYTES as u64) {
            return Ok(false);
        }
    }

    // The earlier attempt may have ended before its syncs.
    one.sync(&work.guard).await.map_err(|error| mount.failure(error))?;
    target.sync_name(name).await.map(|()| true)
}
