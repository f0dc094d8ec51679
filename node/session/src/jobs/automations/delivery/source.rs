//! Finds the version of a file that a job is for, and removes it.

use flotilla_model::{
    FileVersion, Loss, Move, MoveStage, Outcome, Root, State, Username, WallTime, file_of, version_in,
};
use flotilla_vfs::{InodeName, VfsError, Writers};

use super::{Delivery, Stop, look_up};
use crate::events::file_trail::has_changed_since;
use crate::session::mount::{Change, Claim, Mount, claim_mark, side_path};
use crate::storages::breaks::is_older;
use crate::{FileError, FileKind, FileStat, VPath};

pub(super) struct Source {
    pub mount: Mount,
    pub path: VPath,
    pub version: FileVersion,
    /// The number in its side name, which only this job uses.
    mark: u64,
    /// The path at which a session keeps the version, if a client replaces it.
    kept_path: Option<VPath>,
    kept_inode: Option<InodeName>,
    /// Set if the version may have a new inode, because its home has moved or its storage was copied. Only a file
    /// from before this time can be its copy.
    copied_before: Option<WallTime>,
    /// Whether the file at the name has other bytes, although it may have the version's inode and size.
    is_changed: bool,
    /// Whether the version was kept for an upload that has not taken its name.
    pub has_unused_copy: bool,
}

/// The version at its name, under the side name where an earlier attempt has left it, or where it is kept.
pub(super) struct Found {
    pub at: VPath,
    /// The path for events and hooks. A kept version has its own, because a newer file has the name.
    pub name: VPath,
    pub file: FileStat,
}

fn gone() -> Stop {
    Stop::Final(Outcome::Gone, "the file was removed or renamed before its job".into())
}

/// Returns whether `flotilla move` has copied the user's files from one home to the other.
fn is_moved(state: &State, username: &Username, from: &Root, to: &Root) -> bool {
    let has_switched = |row: &Move| matches!(row.stage, MoveStage::Removing | MoveStage::Done);
    state.move_of(username).is_some_and(|row| row.from == *from && row.to == *to && has_switched(row))
}

impl Source {
    pub async fn of(job: &Delivery<'_>) -> Result<Source, Stop> {
        let (event, mut version) = job.event.job_file().zip(version_in(&job.event.details)).ok_or_else(gone)?;
        version.inode = job.done.rewritten_as.unwrap_or(version.inode);
        if let Some(file) = &job.file {
            version = file.version;
        }

        let (mount, path) = job.session.resolve_source(file_of(event)).await?;
        let arrived_in = event.locate(file_of(event)).0;
        // A job follows a move of the home, but its file is then no longer protected from a replacement.
        let is_elsewhere = mount.location() != arrived_in;
        let has_moved = is_elsewhere && is_moved(&job.run.state(), &event.username, arrived_in, mount.location());
        version.is_new &= !is_elsewhere;

        let mark = claim_mark(&job.run.id, job.event.number);
        let kept_path = job.file.as_ref().map(|file| side_path(&path, file.side_mark()));
        let kept_as = job.file.as_ref().and_then(|file| file.kept_as);
        let kept_inode = kept_as.map(|(inode, birth_ns)| InodeName { inode, birth_ns });
        let loss = job.file.as_ref().map_or(Loss::None, |file| file.loss);
        let is_changed = matches!(loss, Loss::Edit | Loss::Content);
        let has_unused_copy = kept_as.is_some() && loss == Loss::None;

        let mut source = Source {
            mount,
            path,
            version,
            mark,
            kept_path,
            kept_inode,
            copied_before: None,
            is_changed,
            has_unused_copy,
        };
        if !is_elsewhere || has_moved {
            source.allow_copy(job, has_moved, loss).await;
            return Ok(source);
        }

        // The new folder may have another file of this name and size, so only the inode counts there.
        match source.look().await {
            Err(Stop::Final(..)) => {
                Err(Stop::failed("the user's folder has changed without a move, and lacks the file"))
            }
            _ => Ok(source),
        }
    }

    /// Lets the name and the size stand for the inode, if the version may have been copied (protocol rule 8.13).
    async fn allow_copy(&mut self, job: &Delivery<'_>, has_moved: bool, loss: Loss) {
        let state = job.run.state();
        let last_copy = state.last_copy(&self.mount.location().storage);
        let copied_at = last_copy.filter(|last| job.event.number < last.next_event).map(|last| last.wall);
        let copied_before = if has_moved { Some(WallTime(i64::MAX.cast_unsigned())) } else { copied_at };

        // The first report of a storage has changed no inode, and `automation run` may have found the new one.
        if copied_before.is_none() || self.look().await.is_ok() {
            return;
        }

        let history = job.run.core.services.history();
        self.copied_before = copied_before;
        self.is_changed |= loss == Loss::Name || has_changed_since(&history, &state, job.event).await;
    }

    /// Returns whether an inode is the version's, or that of its kept copy.
    pub fn has_inode(&self, inode: InodeName) -> bool {
        let own = InodeName { inode: self.version.inode, birth_ns: self.version.birth_ns };
        inode == own || Some(inode) == self.kept_inode
    }

    fn is_version(&self, file: &FileStat) -> bool {
        let is_same_file = self.has_inode(file.inode) || self.copied_before.is_some_and(|time| is_older(file, time));
        is_same_file && file.kind == FileKind::File && file.size == self.version.size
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
        if let Some(file) = named.clone().filter(|file| self.is_version(file) && !self.is_changed) {
            return Ok(Found { at: self.path.clone(), name: self.path.clone(), file });
        }

        let at = side_path(&self.path, self.mark);
        match look_up(&self.mount, &at).await? {
            Some(file) if self.is_version(&file) => return Ok(Found { at, name: self.path.clone(), file }),
            Some(_) => return Err(self.left_aside("the file has changed")),
            None => {}
        }

        let is_withdrawn = self.has_unused_copy && named.is_none();
        if !is_withdrawn
            && let Some(at) = &self.kept_path
            && let Some(file) = look_up(&self.mount, at).await?.filter(|file| self.is_version(file))
        {
            return Ok(Found { at: at.clone(), name: at.clone(), file });
        }

        let Some(named) = named else { return Err(gone()) };
        if self.has_inode(named.inode) && self.has_writer().await? {
            return Err(FileError::from(VfsError::BeingWritten).into());
        }
        Err(Stop::Final(Outcome::Replaced, "the file was replaced or changed before its job".into()))
    }

    async fn has_writer(&self) -> Result<bool, FileError> {
        let work = self.mount.begin().await?;
        let found = self.mount.root.has_writer(self.path.as_bytes(), Writers::All, &work.guard).await;
        found.map_err(|error| self.mount.failure(error))
    }

    /// Removes what is kept of the version, after its last job.
    pub async fn remove_kept(&self) -> Result<(), FileError> {
        let Some(at) = &self.kept_path else { return Ok(()) };
        if look_up(&self.mount, at).await?.is_none() {
            return Ok(());
        }

        let work = self.mount.begin().await?;
        self.mount.remove_kept(&self.mount.begin_change(&work).await?, at).await
    }

    fn left_aside(&self, why: &str) -> Stop {
        let name = self.mount.client_path(&side_path(&self.path, self.mark)).to_log_string();
        Stop::failed(format!("{why}, and stays under the name {name}"))
    }

    /// Takes the file away from its name, so that no newer upload is mistaken for it.
    pub async fn claim<'a>(&'a self, change: &'a Change<'a>, found: &'a Found) -> Result<Claim<'a>, FileError> {
        if found.at == self.path {
            Claim::take_marked(&self.mount, change, &self.path, &found.file, self.mark).await
        } else if found.at == found.name {
            Ok(Claim::in_place(&self.mount, change, &found.at, &found.file))
        } else {
            Ok(Claim::resume(&self.mount, change, &self.path, &found.file, self.mark))
        }
    }

    /// Takes the file to its side name, and leaves it there.
    pub async fn set_aside(&self, found: &Found) -> Result<Found, Stop> {
        let taken = async {
            let work = self.mount.begin().await?;
            let change = self.mount.begin_change(&work).await?;
            Ok::<_, FileError>(self.claim(&change, found).await?.path)
        };
        let at = match taken.await {
            Ok(at) => at,
            Err(failure) => return Err(self.explain(failure).await),
        };

        let file = look_up(&self.mount, &at).await?.ok_or(FileError::NotFound)?;
        Ok(Found { at, name: found.name.clone(), file })
    }

    /// Gives a file that was set aside its name again, if that is still free.
    pub async fn put_back(&self, found: &Found) {
        if found.at != found.name
            && let Ok(work) = self.mount.begin().await
            && let Ok(change) = self.mount.begin_change(&work).await
        {
            Claim::resume(&self.mount, &change, &self.path, &found.file, self.mark).put_back().await;
        }
    }

    /// Returns the inode of the file's folder.
    pub async fn folder(&self) -> Result<InodeName, FileError> {
        let work = self.mount.begin().await?;
        let found = self.mount.root.folder_name(self.path.parent().as_bytes(), &work.guard).await;
        found.map_err(|error| self.mount.failure(error))
    }

    /// Names the side name in a final failure, if the file could not get its own name back.
    pub async fn explain(&self, failure: FileError) -> Stop {
        match failure.into() {
            Stop::Final(_, why) if matches!(self.find().await, Ok(found) if found.at != found.name) => {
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

    /// Removes the version, whose copy is stored, and returns it. `None` means that it was gone already.
    pub async fn remove(&self, copied_mtime: (i64, u32)) -> Result<Option<Found>, Stop> {
        let found = match self.find().await {
            Err(Stop::Final(Outcome::Gone | Outcome::Replaced, _)) => return Ok(None),
            found => found?,
        };
        if found.file.mtime != copied_mtime {
            let why = "the file has changed since its copy";
            return Err(if found.at == found.name {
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
            if is_removed { Ok(()) } else { Err(FileError::from(VfsError::BeingWritten)) }
        };
        match removed.await {
            Ok(()) => Ok(Some(found)),
            Err(failure) => Err(self.explain(failure).await),
        }
    }
}
