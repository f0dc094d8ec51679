//! Finds the version of a file that a job is for, and removes it.

use flotilla_model::{FileVersion, Outcome, file_of, version_in};
use flotilla_vfs::{InodeName, VfsError};
use sha2::{Digest, Sha256};

use super::{Delivery, Stop, look_up};
use crate::session::mount::{Change, Claim, Mount, side_path};
use crate::{FileError, FileKind, FileStat, VPath};

pub(super) struct Source {
    pub mount: Mount,
    pub path: VPath,
    pub version: FileVersion,
    /// The number in its side name, which only this job uses.
    mark: u64,
}

/// The version at its name, or under the side name where an earlier attempt has left it.
pub(super) struct Found {
    pub at: VPath,
    pub file: FileStat,
}

fn gone() -> Stop {
    Stop::Final(Outcome::Gone, "the file was removed or renamed before its job".into())
}

impl Source {
    pub async fn of(job: &Delivery<'_>) -> Result<Source, Stop> {
        let (file, mut version) = job.event.file().zip(version_in(&job.event.details)).ok_or_else(gone)?;
        version.inode = job.done.rewritten_as.unwrap_or(version.inode);
        let (mount, path) = job.session.resolve_source(file_of(file)).await?;
        let digest = Sha256::digest(format!("{} {} {}", job.run.id.0, job.run.id.1, job.event.number));
        Ok(Source {
            mount,
            path,
            version,
            mark: u64::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes")),
        })
    }

    pub fn inode(&self) -> InodeName {
        InodeName { inode: self.version.inode, birth_ns: self.version.birth_ns }
    }

    pub async fn find(&self) -> Result<Found, Stop> {
        let found = self.look().await;
        if !matches!(found, Err(Stop::Final(..))) || self.mount.read_only || self.mount.root.has_objects() {
            return found;
        }

        // An earlier runner may have died in a rename. Its fence brings the file back (protocol rule 8.9).
        self.fence().await?;
        self.look().await
    }

    async fn fence(&self) -> Result<(), FileError> {
        let work = self.mount.begin().await?;
        let change = self.mount.begin_change(&work).await?;
        change.account.fence_now(&work.guard).await.map_err(|error| self.mount.failure(error))
    }

    async fn look(&self) -> Result<Found, Stop> {
        let named = look_up(&self.mount, &self.path).await?;
        let is_version =
            |file: &FileStat| (file.kind, file.inode, file.size) == (FileKind::File, self.inode(), self.version.size);
        if let Some(file) = named.clone().filter(is_version) {
            return Ok(Found { at: self.path.clone(), file });
        }
        let at = side_path(&self.path, self.mark);
        match look_up(&self.mount, &at).await? {
            Some(file) if is_version(&file) => Ok(Found { at, file }),
            Some(_) => Err(self.left_aside("the file has changed")),
            None if named.is_some() => {
                Err(Stop::Final(Outcome::Replaced, "the file was replaced or changed before its job".into()))
            }
            None => Err(gone()),
        }
    }

    fn left_aside(&self, why: &str) -> Stop {
        let name = self.mount.client_path(&side_path(&self.path, self.mark)).to_log_string();
        Stop::failed(format!("{why}, and stays under the name {name}"))
    }

    /// Takes the file away from its name, so that no newer upload is mistaken for it.
    pub async fn claim<'a>(&'a self, change: &'a Change<'a>, found: &'a Found) -> Result<Claim<'a>, FileError> {
        if found.at == self.path {
            Claim::take_marked(&self.mount, change, &self.path, &found.file, self.mark).await
        } else {
            Ok(Claim::resume(&self.mount, change, &self.path, &found.file, self.mark))
        }
    }

    /// Names the side name in a final failure, if the file could not get its own name back.
    pub async fn explain(&self, failure: FileError) -> Stop {
        match failure.into() {
            Stop::Final(_, why) if matches!(self.find().await, Ok(found) if found.at != self.path) => {
                self.left_aside(&why)
            }
            stop => stop,
        }
    }

    /// Fails on a store whose removal could take a newer upload.
    pub async fn check_removable(&self) -> Result<(), Stop> {
        let work = self.mount.begin().await?;
        let change = self.mount.begin_change(&work).await?;
        let Some(objects) = change.root().objects() else { return Ok(()) };
        if objects.removes_conditionally(&work.guard).await.map_err(|error| self.mount.failure(error))? {
            return Ok(());
        }
        Err(Stop::failed("the store has no conditional DELETE, so a move could remove a newer upload: use a copy"))
    }

    /// Removes the version, whose copy is stored, and returns its size. `None` means that it was gone already.
    pub async fn remove(&self, copied_mtime: (i64, u32)) -> Result<Option<u64>, Stop> {
        let found = match self.find().await {
            Err(Stop::Final(Outcome::Gone | Outcome::Replaced, _)) => return Ok(None),
            found => found?,
        };
        if found.file.mtime != copied_mtime {
            let why = "the file has changed since its copy";
            return Err(if found.at == self.path {
                Stop::Final(Outcome::Replaced, format!("{why}, and stays"))
            } else {
                self.left_aside(why)
            });
        }
        let removed = async {
            let work = self.mount.begin().await?;
            let change = self.mount.begin_change(&work).await?;
            let is_removed = self.claim(&change, &found).await?.remove().await?;
            self.mount.before_answer(&work).await?;
            // A store may have rewritten the file, and the next attempt finds out.
            if is_removed { Ok(Some(found.file.size)) } else { Err(FileError::from(VfsError::BeingWritten)) }
        };
        match removed.await {
            Ok(size) => Ok(size),
            Err(failure) => Err(self.explain(failure).await),
        }
    }
}
