//! Reserves quota for an upload (protocol section 10).
//!
//! The upload takes free quota first. If that is not enough, it borrows the quota of the file that it will replace,
//! which is called a loan. As a last resort, it deletes interrupted uploads that were kept for resuming.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use flotilla_model::command::{LoanStep, UploadCommand};
use flotilla_model::reply::AccountOutput;
use flotilla_model::{Amount, CommandOutput, CreditedInode, State};
use flotilla_vfs::{FileKind, FileStat, StagedUpload};
use tokio::sync::Mutex;

use crate::files::FileError;
use crate::files::path::VPath;
use crate::ledger::Charge;
use crate::session::mount::{Mount, ReadOnly};
use crate::session::{Work, credited_inode};

/// The maximum number of attempts to borrow the quota of the file being replaced. A concurrent scan, or another upload
/// to the same name, can make an attempt fail.
const MAX_CLAIM_ATTEMPTS: usize = 3;

pub(crate) struct UploadQuota {
    pub charge: Charge,
    /// For a resumed upload, the bytes that already count as stored. The file is already in the file count too.
    resumed: Option<AtomicU64>,
    /// The stored file that this upload will replace and whose quota it has borrowed, with the file's size. Locked
    /// while quota is being acquired.
    loan: Mutex<Option<(CreditedInode, u64)>>,
    has_borrowed: AtomicBool,
    /// Whether the draft counts as a file. One that may only go into a stored file does not, until it gets a name.
    pub is_file: AtomicBool,
}

/// The location at which an upload will be published.
#[derive(Clone, Copy)]
pub(crate) enum PublishTarget<'a> {
    Path(&'a VPath),
    Staged(&'a ReadOnly<dyn StagedUpload>),
    /// The upload is the copy with which a store renames the file at this path.
    Source(&'a VPath),
    /// The upload replaces no file.
    Nothing,
}

impl PublishTarget<'_> {
    /// Returns the inode and size of the file that the upload would replace. Returns `None` unless that is a regular
    /// file with one link that no job needs, because replacing anything else frees no quota.
    async fn replaced(self, mount: &Mount, work: &Work) -> Option<(CreditedInode, u64)> {
        let found: FileStat = match self {
            PublishTarget::Path(path) | PublishTarget::Source(path) => {
                mount.root.stat(path.as_bytes(), true, &work.guard).await.ok()?
            }
            PublishTarget::Staged(staged) => staged.in_the_way(&work.guard).await.ok()??,
            PublishTarget::Nothing => return None,
        };

        let is_needed = match self {
            PublishTarget::Path(path) => mount.must_keep(path, &found),
            PublishTarget::Staged(staged) => mount.must_keep(&VPath::from_storage(staged.target().1), &found),
            PublishTarget::Source(_) | PublishTarget::Nothing => false,
        };
        (found.kind == FileKind::File && found.links == 1 && !is_needed)
            .then_some((credited_inode(found.inode), found.size))
    }
}

impl UploadQuota {
    pub fn new(charge: Charge, resumed: Option<u64>) -> Self {
        UploadQuota {
            charge,
            resumed: resumed.map(AtomicU64::new),
            loan: Mutex::default(),
            has_borrowed: AtomicBool::new(false),
            is_file: AtomicBool::new(true),
        }
    }

    pub fn resumed(&self) -> Option<u64> {
        self.resumed.as_ref().map(|bytes| bytes.load(Ordering::Acquire))
    }

    /// Records that a resumed upload was truncated to `size`. This frees no quota, and growth beyond `size` is charged
    /// again.
    pub fn shrink_resumed(&self, size: u64) {
        self.resumed.iter().for_each(|bytes| _ = bytes.fetch_min(size, Ordering::AcqRel));
    }

    /// Returns the bytes and files to charge for an upload of this size.
    fn cost(&self, size: u64) -> (u64, u64) {
        let files = self.is_file.load(Ordering::Acquire).into();
        self.resumed().map_or((size, files), |stored| (size.saturating_sub(stored), 0))
    }

    pub async fn raise_to(
        &self,
        mount: &Mount,
        work: &Work,
        size: u64,
        place: PublishTarget<'_>,
    ) -> Result<(), FileError> {
        let (bytes, files) = self.cost(size);
        if self.charge.try_raise_to(bytes, files) {
            return Ok(());
        }
        let _waits = mount.waits_for_room();
        let mut loan = self.loan.lock().await;
        let is_free = async || {
            mount.session.services.captures.wait_until_measured(mount.account_id).await;
            self.charge.raise_if_free(bytes, files, &work.guard).await
        };
        // Room that other nodes have reserved does not count as free here, so a user below its quota may borrow too.
        if loan.is_none() && place.replaced(mount, work).await.is_some() && !is_free().await {
            *loan = self.borrow(mount, work, place).await?;
        }
        mount.make_room(work, &self.charge, bytes, files).await
    }

    async fn borrow(
        &self,
        mount: &Mount,
        work: &Work,
        place: PublishTarget<'_>,
    ) -> Result<Option<(CreditedInode, u64)>, FileError> {
        for _ in 0..MAX_CLAIM_ATTEMPTS {
            let Some((file, _)) = place.replaced(mount, work).await else { break };
            mount.session.await_dead_sessions(|state| borrowers(state, mount, file)).await;
            let submit = |step| mount.submit_upload(UploadCommand::Loan { file, step });
            if submit(LoanStep::Claim).await?.reply.is_err() {
                break;
            }
            let all_answered = mount.await_answers().await;
            if let Some((_, size)) = place.replaced(mount, work).await.filter(|(now, _)| all_answered && *now == file) {
                let lent = submit(LoanStep::Borrow { size: Amount::of(size, 1), holds: self.charge.held() }).await;
                // After an error the loan may still have been applied, so none of the held quota may be released.
                let lent = lent.inspect_err(|_| self.write_off(mount))?;
                if let Ok(CommandOutput::Account(AccountOutput::Granted { index, limits, amount })) = lent.reply {
                    self.has_borrowed.store(true, Ordering::Release);
                    self.charge.take_loan(limits, amount, index);
                    return Ok(Some((file, size)));
                }
            }
            submit(LoanStep::End).await?;
            if !all_answered {
                break;
            }
        }
        Ok(None)
    }

    /// Returns whether the file whose quota the upload borrowed is still at `place` and has not shrunk. Returns `true`
    /// if nothing is borrowed.
    pub async fn fits(&self, mount: &Mount, work: &Work, place: PublishTarget<'_>) -> bool {
        let Some((file, size)) = *self.loan.lock().await else { return true };
        place.replaced(mount, work).await.is_some_and(|now| now.0 == file && now.1 >= size)
    }

    /// Returns whether the upload ever borrowed the quota of the file that it replaces. Unlike [`Self::borrows`], it
    /// does not wait for a pending quota request.
    pub fn has_borrowed(&self) -> bool {
        self.has_borrowed.load(Ordering::Acquire)
    }

    pub async fn borrows(&self) -> bool {
        self.loan.lock().await.is_some()
    }

    /// Lowers the reserved quota to `size`, but keeps all quota borrowed from the file being replaced. Other uploads
    /// must not get that quota while the old file exists.
    pub async fn lower_to(&self, size: u64) {
        let (bytes, files) = self.cost(size);
        let (bytes, files) = self.loan.lock().await.map_or((bytes, files), |(_, lent)| (bytes.max(lent), 1));
        self.charge.lower_to(bytes, files);
    }

    /// Turns the reservation into stored usage for a file of `size` bytes. Call [`Self::end_loan`] once the quota of
    /// the replaced file is freed.
    pub fn publish(&self, size: u64) {
        let (bytes, files) = self.cost(size);
        self.charge.lower_to(bytes, files);
        self.charge.publish();
    }

    /// Counts `size` bytes as stored, for an upload that ends without replacing a file. First gives back any quota
    /// borrowed from an old file.
    pub async fn store(&self, mount: &Mount, size: u64) {
        self.end_loan(mount).await;
        self.publish(size);
    }

    /// Releases all quota that is still reserved, including any borrowed from the file being replaced.
    pub async fn give_back(&self, mount: &Mount) {
        self.end_loan(mount).await;
        self.charge.give_back();
    }

    pub async fn end_loan(&self, mount: &Mount) {
        let Some((file, _)) = self.loan.lock().await.take() else { return };
        mount.session.services.captures.wait_until_measured(mount.account_id).await;
        if mount.submit_upload(UploadCommand::Loan { file, step: LoanStep::End }).await.is_err() {
            self.write_off(mount);
        }
    }

    /// Counts all reserved quota as used, and flags the account for a scan that corrects its usage.
    pub fn write_off(&self, mount: &Mount) {
        self.charge.publish();
        mount.account().iter().for_each(|account| account.mark());
    }
}

fn borrowers(state: &State, mount: &Mount, file: CreditedInode) -> Vec<flotilla_model::SessionId> {
    let all = state.loans(mount.account_id).iter().filter(|loan| loan.file.may_be(file)).map(|loan| loan.borrower);
    all.filter(|borrower| state.epoch_alive(borrower.node, borrower.epoch)).collect()
}
