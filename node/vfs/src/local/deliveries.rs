//! Holds finished copies in `.flotilla/<account>/deliveries/` until they get their names (protocol rule 23.14).
//!
//! No fence empties that folder, and no client reaches it. Scans count its files as stored.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use super::Shared;
use super::fence::each_name;
use super::internal_dir::{INTERNAL_DIR, enter, enter_or_make};
use super::open_root::root_at;
use super::owner::Ownership;
use super::place::unlink_if_present;
use super::rename::Rename;
use super::resolve::Access;
use super::root::OpenRoot;
use super::staged::StagedFile;
use super::system::{guarded, lease_only};
use crate::{Durability, GuardRef, HiddenCopy, IsNeededFn, Lookup, VfsError, VfsResult};

const DELIVERIES: &str = "deliveries";
const MAX_LISTED: usize = 1_000;

pub(super) fn folder(shared: &Shared, account: u64, guard: &GuardRef) -> VfsResult<Option<OwnedFd>> {
    let of_account = enter(shared.fs_kind, guard, shared.internal_dir(guard)?, &account.to_string())?;
    of_account.map_or(Ok(None), |of_account| enter(shared.fs_kind, guard, of_account, DELIVERIES))
}

pub(super) fn sweep(shared: &Shared, account: u64, is_needed: &IsNeededFn, guard: &GuardRef) -> VfsResult<()> {
    let Some(folder) = folder(shared, account, guard)? else { return Ok(()) };
    each_name(shared, &folder, guard, |name| match str::from_utf8(name) {
        Ok(copy) if !is_needed(copy) => unlink_if_present(guard, (&folder, name)),
        _ => Ok(()),
    })
}

impl OpenRoot {
    /// Opens the account's folder for deliveries as a root, and makes it if it is missing.
    pub(super) fn deliveries(&self, guard: &GuardRef) -> VfsResult<OpenRoot> {
        let fs_kind = self.shared.fs_kind;
        let internal_dir = self.shared.internal_dir(guard)?;
        let (of_account, _) = enter_or_make(fs_kind, guard, &internal_dir, &self.account.to_string())?;
        let (folder, is_new) = enter_or_make(fs_kind, guard, &of_account, DELIVERIES)?;

        if is_new {
            guarded(guard, || rustix::fs::fsync(&of_account))?;
            guarded(guard, || rustix::fs::fsync(&internal_dir))?;
        }

        let path = format!("{INTERNAL_DIR}/{}/{DELIVERIES}", self.account);
        root_at(&self.shared, &path, self.account, Ownership::default(), Arc::new(folder), guard)
    }

    pub(super) fn hidden_copy(&self, name: &[u8], guard: &GuardRef) -> VfsResult<HiddenCopy> {
        let deliveries = self.deliveries(guard)?;
        let found = Lookup::of(deliveries.stat(name, false, guard))?;
        Ok(HiddenCopy { folder: deliveries.identity.inode, file: found.stat })
    }

    pub(super) fn hidden_copies(&self, guard: &GuardRef) -> VfsResult<Vec<String>> {
        let mut names = Vec::new();
        let Some(folder) = folder(&self.shared, self.account, guard)? else { return Ok(names) };

        each_name(&self.shared, &folder, guard, |name| {
            if names.len() < MAX_LISTED {
                names.push(String::from_utf8_lossy(name).into_owned());
            }
            Ok(())
        })?;
        Ok(names)
    }

    pub(super) fn publish_hidden_copy(&self, name: &[u8], to: &[u8], epoch: u64, guard: &GuardRef) -> VfsResult<()> {
        let deliveries = self.deliveries(guard)?;
        let from = &deliveries.resolve(name, Access::Sync, &lease_only(guard))?;
        let to = &self.resolve(to, Access::Sync, guard)?;
        let source = from.stat(guard)?;

        Rename { source_root: &deliveries, from, source, target_root: self, to, epoch, guard }.to_free_name()?;
        self.sync_rename(from, to, Durability::Close, guard).map_err(VfsError::made)
    }
}

impl StagedFile {
    /// Leads the upload into the folder for deliveries. It keeps the group and the ACL of its first destination.
    pub(super) fn hide_as(&self, name: &[u8], guard: &GuardRef) -> VfsResult<()> {
        let _turn = self.lock_publish();
        let deliveries = Arc::new(self.root.deliveries(guard)?);
        self.set_target(deliveries.target(name, guard)?);
        Ok(())
    }
}
