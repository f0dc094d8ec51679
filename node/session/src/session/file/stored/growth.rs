//! Charges the quota for the growth of a file that is written in place.
//!
//! Only bytes beyond the file's current size are charged, because another node may have extended the file and charged
//! for that. A writer stats the file, charges the excess, stats again if it had to wait for quota, and writes. Other
//! writers on this node cannot extend the file meanwhile, so stored bytes are always counted.
//!
//! Two nodes that stat at the same moment both charge for the same bytes. The account is then flagged for a scan, which
//! corrects its usage.

use flotilla_vfs::File;

use crate::files::FileError;
use crate::ledger::Charge;
use crate::ledger::open_inodes::{GrowthLock, OpenInode};
use crate::session::Work;
use crate::session::mount::{Mount, settle};

/// The quota reserved for extending a file in place, with the lock that makes this node's other extensions of the file
/// wait.
pub(super) struct Growth<'a> {
    growing: GrowthLock<'a>,
    charge: Option<Charge>,
    /// The size at which the file counts towards the quota once this growth is written.
    size: u64,
    is_shared: bool,
}

impl<'a> Growth<'a> {
    /// Reserves quota for a write that ends at offset `end`. Returns `None` if the file already counts towards the
    /// quota with at least that size.
    pub async fn of_write(
        mount: &Mount,
        work: &Work,
        file: &dyn File,
        inode: &'a OpenInode,
        end: u64,
    ) -> Result<Option<Self>, FileError> {
        if end <= inode.charged() && !inode.is_stale(mount.account()?.last_scan()) {
            return Ok(None);
        }
        Growth::up_to(mount, work, file, inode, end).await.map(Some)
    }

    /// Reserves the quota needed to extend the file to `size` bytes.
    ///
    /// The caller must first call `AccountHandle::begin_in_place_write`, and hold the returned guard until the file is
    /// extended.
    pub async fn up_to(
        mount: &Mount,
        work: &Work,
        file: &dyn File,
        inode: &'a OpenInode,
        size: u64,
    ) -> Result<Self, FileError> {
        let mut growth = Growth { growing: inode.lock().await, charge: None, size, is_shared: false };
        growth.refresh_size(mount, work, file).await?;
        let more = growth.missing();
        if more == 0 {
            return Ok(growth);
        }
        let account = mount.account()?;
        let charge = account.charge();
        if !charge.try_raise(more, 0) {
            growth.wait_for_room(mount, work, file, &charge).await?;
        }
        growth.charge = Some(charge);
        if growth.is_shared && !growth.growing.is_own() {
            account.mark();
        }
        Ok(growth)
    }

    /// Charges the quota for the full length of an append. Appended bytes always extend the file, so no other writer
    /// can have been charged for them.
    pub async fn of_append(
        mount: &Mount,
        work: &Work,
        file: &dyn File,
        inode: &'a OpenInode,
        len: u64,
    ) -> Result<Self, FileError> {
        let mut growth = Growth { growing: inode.lock().await, charge: None, size: 0, is_shared: false };
        growth.refresh_size(mount, work, file).await?;
        growth.size = growth.growing.charged().saturating_add(len);
        mount.check_size(growth.size)?;
        growth.charge = Some(mount.charge_now(work, len, 0).await?);
        Ok(growth)
    }

    fn missing(&self) -> u64 {
        self.size.saturating_sub(self.growing.charged())
    }

    /// Waits for the quota to extend the file. Then releases the quota for any bytes by which another node has extended
    /// it meanwhile.
    async fn wait_for_room(
        &mut self,
        mount: &Mount,
        work: &Work,
        file: &dyn File,
        charge: &Charge,
    ) -> Result<(), FileError> {
        let raised = mount.raise(work, charge, self.missing(), 0).await;
        let looked = match raised {
            Ok(()) => self.refresh_size(mount, work, file).await,
            Err(failure) => Err(failure),
        };
        match looked {
            Ok(()) => charge.lower_to(self.missing(), 0),
            Err(_) => charge.give_back(),
        }
        looked
    }

    /// Stats the file to update the size for which quota is already charged. Skips the stat if neither another node nor
    /// a usage scan can have changed that size.
    async fn refresh_size(&mut self, mount: &Mount, work: &Work, file: &dyn File) -> Result<(), FileError> {
        let account = mount.account()?;
        let (scan, alone_since) = (account.last_scan(), account.alone_since());
        self.is_shared |= alone_since.is_none();
        let is_stale = self.growing.is_stale(scan);
        if !self.growing.may_be_longer(alone_since) && !is_stale {
            return Ok(());
        }
        let stat = file.stat(&work.guard).await.map_err(|error| mount.failure(error))?;
        self.growing.record_stat(alone_since);
        if is_stale {
            self.growing.reset_after_scan(stat.size, scan);
        } else if self.growing.observe_stat(&stat) {
            account.mark();
        }
        Ok(())
    }

    /// Returns whether the file may be longer than `self.size`, so that resizing would shrink it. Also returns `true`
    /// if another node may just have extended the file.
    pub fn may_shrink(&self) -> bool {
        self.size < self.growing.charged() || (self.is_shared && !self.growing.is_own())
    }

    /// Counts the growth as stored. Call it after a failed write too, which may have stored some bytes.
    pub fn commit(self) {
        self.growing.set(self.size);
        settle(self.charge);
    }
}
