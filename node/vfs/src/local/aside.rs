//! Takes a file from its name to a private one, for a change that a share cannot make in one step (protocol rule 8.9).
//!
//! The file waits in `.flotilla/ACCOUNT/EPOCH.aside/`, beside a record of where it came from. That is not the staging
//! folder, because the fence of an older release would delete the file there.

mod record;
mod recover;
mod stranded;

use std::os::fd::OwnedFd;
use std::sync::Arc;

use crate::{GuardRef, VfsError, VfsResult, side_name, split_side_name};

use super::Shared;
use super::internal_dir::enter_or_make;
use super::place::{EntryRef, unlink_if_present};
use super::root::OpenRoot;
use super::system::{guarded, lease_only};
pub(super) use record::Goal;
use record::Record;
pub(super) use recover::recover_all;
pub(super) use stranded::Stranded;
use stranded::{Leftover, StrandedName};

/// What follows the epoch in the name of the folder.
pub(super) const SUFFIX: &str = ".aside";

/// A file under its private name. End it with [`Self::finish`] or [`Self::put_back`]. Both work after a cut.
#[must_use]
pub(super) struct Aside<'a> {
    shared: &'a Shared,
    origin: EntryRef<'a>,
    origin_path: Vec<u8>,
    /// The folder of the file and its record. Without room for a record, the file waits in its own folder.
    recorded_in: Option<Arc<OwnedFd>>,
    name: Vec<u8>,
    lease: GuardRef,
}

impl OpenRoot {
    /// Takes whichever file is at `origin`. Of several callers only one gets it, and the others get `NotFound`.
    pub(super) fn set_aside<'a>(
        &'a self,
        origin: EntryRef<'a>,
        goal: Goal,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Aside<'a>> {
        let aside = self.prepare_aside(origin, goal, epoch, guard)?;
        let taken = self.shared.fs_kind.rename_to_unused(guard, origin, aside.place());
        aside.unless_failed(taken)
    }

    /// Like [`Self::set_aside`], but the file also keeps its name.
    pub(super) fn link_aside<'a>(
        &'a self,
        origin: EntryRef<'a>,
        goal: Goal,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Aside<'a>> {
        let aside = self.prepare_aside(origin, goal, epoch, guard)?;
        let linked = self.shared.fs_kind.link_from_staging(guard, origin, aside.place());
        aside.unless_failed(linked)
    }

    fn prepare_aside<'a>(
        &'a self,
        origin: EntryRef<'a>,
        goal: Goal,
        epoch: u64,
        guard: &GuardRef,
    ) -> VfsResult<Aside<'a>> {
        let record = Record { origin: self.path_in_storage(origin, guard)?, goal };
        let (recorded_in, name) = match self.store_record(&record, epoch, guard) {
            Ok((folder, name)) => (Some(folder), name),
            // A back office must be able to take files from a full share. A crash then leaves a visible name.
            Err(VfsError::NoSpace) => (None, new_side_name(origin.1)),
            Err(error) => return Err(error),
        };

        Ok(Aside {
            shared: &self.shared,
            origin,
            origin_path: record.origin,
            recorded_in,
            name,
            lease: lease_only(guard),
        })
    }

    /// Stores a record durably. Returns its folder, and the private name for its file.
    fn store_record(&self, record: &Record, epoch: u64, guard: &GuardRef) -> VfsResult<(Arc<OwnedFd>, Vec<u8>)> {
        // Nothing is stored in the staging folder itself, so it need not exist any more.
        let staging = match self.known_staging(epoch)? {
            Some(known) => known,
            None => self.staging(epoch, guard)?,
        };
        let name = staging.fresh_name('a').into_bytes();

        let known = staging.aside_folder.lock().clone();
        if let Some(folder) = known {
            match record.store(&folder, &name, guard) {
                // A clean-up job has removed the empty folder.
                Err(VfsError::NotFound) => {}
                stored => return stored.map(|()| (folder, name)),
            }
        }

        let folder = Arc::new(self.make_aside_folder(epoch, guard)?);
        *staging.aside_folder.lock() = Some(Arc::clone(&folder));
        record.store(&folder, &name, guard)?;
        Ok((folder, name))
    }

    fn make_aside_folder(&self, epoch: u64, guard: &GuardRef) -> VfsResult<OwnedFd> {
        let fs_kind = self.shared.fs_kind;
        let internal_dir = self.shared.internal_dir(guard)?;
        let (of_account, _) = enter_or_make(fs_kind, guard, &internal_dir, &self.account.to_string())?;
        let (folder, _) = enter_or_make(fs_kind, guard, &of_account, &format!("{epoch}{SUFFIX}"))?;

        for above in [&of_account, &internal_dir] {
            guarded(guard, || rustix::fs::fsync(above))?;
        }
        Ok(folder)
    }
}

impl Aside<'_> {
    pub fn place(&self) -> EntryRef<'_> {
        (self.recorded_in.as_deref().unwrap_or(self.origin.0), &self.name)
    }

    /// Finishes if `outcome` is a success, and otherwise puts the file back.
    pub fn settle<T>(self, outcome: VfsResult<T>) -> VfsResult<T> {
        if outcome.is_ok() {
            self.finish();
        } else {
            self.put_back();
        }
        outcome
    }

    /// Removes the private name after the goal was reached, if the file still has that name.
    pub fn finish(self) {
        let mut removed = unlink_if_present(&self.lease, self.place());
        if let Some(folder) = &self.recorded_in {
            removed = removed.and_then(|()| Record::remove(folder, &self.name, &self.lease));
        }

        if let Err(error) = removed {
            self.leave(Leftover::SpareName, &error);
        }
    }

    /// Gives the file its name again.
    pub fn put_back(self) {
        let restored = match self.shared.fs_kind.lstat(&self.lease, self.place().0, &self.name) {
            Ok(Some(_)) => recover::restore(self.shared, self.place(), self.origin.0, &self.origin_path, &self.lease),
            other => other.map(drop),
        };

        match restored {
            Ok(()) => self.finish(),
            Err(error) => self.leave(Leftover::File, &error),
        }
    }

    /// Undoes a call that has reported a failure, because it may have had its effect anyway.
    fn unless_failed(self, call: VfsResult<()>) -> VfsResult<Self> {
        if let Err(error) = call {
            self.put_back();
            return Err(error);
        }
        Ok(self)
    }

    /// Leaves the private name and its record for a later recovery.
    fn leave(self, leftover: Leftover, error: &VfsError) {
        let file = String::from_utf8_lossy(&self.origin_path);
        tracing::warn!(storage = self.shared.name, %file, %error, "a rename is left unfinished");

        // After the end of the lease, the fence recovers the file.
        if let Some(folder) = self.recorded_in
            && !matches!(error, VfsError::Stopped(_))
        {
            self.shared.stranded.add(StrandedName { folder, name: self.name, origin: self.origin_path, leftover });
        }
    }
}

/// Returns a new visible side name. Side names are not nested, so that file patterns still see the former name.
fn new_side_name(name: &[u8]) -> Vec<u8> {
    let former = split_side_name(name).map_or(name, |(_, former)| former);
    side_name(former, rand::random())
}
