//! An upload's room: free room, else that of the file which it replaces, else that of kept uploads (`docs/protocol.md` 10).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use flotilla_model::command::{LoanStep, UploadCommand};
use flotilla_model::reply::AccountDone;
use flotilla_model::{Amount, CreditedInode, Done, State};
use flotilla_vfs::{FileKind, FileStat, Staged};
use tokio::sync::Mutex;

use crate::files::Failure;
use crate::ledger::Charge;
use crate::path::VPath;
use crate::session::{ReadOnly, Session, Work, named};

/// A scan, or another upload to the name, may come between a claim and its loan.
const CLAIMS: usize = 3;

pub(crate) struct UploadRoom {
    pub charge: Charge,
    /// Of a resumed upload: the bytes that count as stored already, and its file with them.
    resumed: Option<AtomicU64>,
    /// The file whose room it has, and that file's size. Locked while room is sought.
    loan: Mutex<Option<(CreditedInode, u64)>>,
    has_borrowed: AtomicBool,
}

/// Where an upload will be published.
#[derive(Clone, Copy)]
pub(crate) enum Place<'a> {
    Path(&'a VPath),
    Staged(&'a ReadOnly<dyn Staged>),
}

impl Place<'_> {
    /// The file there and its size, if replacing it frees its room.
    async fn replaced(self, session: &Session, work: &Work) -> Option<(CreditedInode, u64)> {
        let found: FileStat = match self {
            Place::Path(path) => session.root.stat(path.as_bytes(), true, &work.guard).await.ok()?,
            Place::Staged(staged) => staged.in_the_way(&work.guard).await.ok()??,
        };
        (found.kind == FileKind::File && found.links == 1).then_some((named(found.inode), found.size))
    }
}

impl UploadRoom {
    pub fn new(charge: Charge, resumed: Option<u64>) -> Self {
        UploadRoom {
            charge,
            resumed: resumed.map(AtomicU64::new),
            loan: Mutex::default(),
            has_borrowed: AtomicBool::new(false),
        }
    }

    pub fn resumed(&self) -> Option<u64> {
        self.resumed.as_ref().map(|bytes| bytes.load(Ordering::Acquire))
    }

    /// A resumed upload becomes shorter than it was kept. That earns no credit, and growing again is charged.
    pub fn shrink_resumed(&self, size: u64) {
        self.resumed.iter().for_each(|bytes| _ = bytes.fetch_min(size, Ordering::AcqRel));
    }

    /// Bytes and files that an upload of this size is charged.
    fn cost(&self, size: u64) -> (u64, u64) {
        self.resumed().map_or((size, 1), |stored| (size.saturating_sub(stored), 0))
    }

    pub async fn raise_to(&self, session: &Session, work: &Work, size: u64, place: Place<'_>) -> Result<(), Failure> {
        let (bytes, files) = self.cost(size);
        if self.charge.try_raise_to(bytes, files) {
            return Ok(());
        }
        let _waits = session.waits_for_room();
        let mut loan = self.loan.lock().await;
        let is_free = async || {
            session.services.captures.measured(session.account_id()).await;
            self.charge.raise_if_free(bytes, files, &work.guard).await
        };
        let may_borrow = loan.is_none() && session.log_knows_uploads();
        if may_borrow && place.replaced(session, work).await.is_some() && !is_free().await {
            *loan = self.borrow(session, work, place).await?;
        }
        session.make_room(work, &self.charge, bytes, files).await
    }

    async fn borrow(
        &self,
        session: &Session,
        work: &Work,
        place: Place<'_>,
    ) -> Result<Option<(CreditedInode, u64)>, Failure> {
        for _ in 0..CLAIMS {
            let Some((file, _)) = place.replaced(session, work).await else { break };
            session.outwait_ghosts(|state| borrowers(state, session, file)).await;
            let tell = |step| session.submit_upload(UploadCommand::Loan { file, step });
            if tell(LoanStep::Claim).await?.reply.is_err() {
                break;
            }
            let is_heard = session.await_answers().await;
            if let Some((_, size)) = place.replaced(session, work).await.filter(|(now, _)| is_heard && *now == file) {
                let lent = tell(LoanStep::Borrow { size: Amount::of(size, 1), holds: self.charge.held() }).await;
                // Should the log have lent it, nothing that is held may go back.
                let lent = lent.inspect_err(|_| self.write_off(session))?;
                if let Ok(Done::Account(AccountDone::Granted { index, limits, amount })) = lent.reply {
                    self.has_borrowed.store(true, Ordering::Release);
                    self.charge.take_loan(limits, amount, index);
                    return Ok(Some((file, size)));
                }
            }
            tell(LoanStep::End).await?;
            if !is_heard {
                break;
            }
        }
        Ok(None)
    }

    /// Whether the upload has borrowed nothing, or replaces the very file that it has borrowed from.
    pub async fn fits(&self, session: &Session, work: &Work, place: Place<'_>) -> bool {
        let Some((file, size)) = *self.loan.lock().await else { return true };
        place.replaced(session, work).await.is_some_and(|now| now.0 == file && now.1 >= size)
    }

    /// Unlike `borrows`, this does not wait for a search for room.
    pub fn has_borrowed(&self) -> bool {
        self.has_borrowed.load(Ordering::Acquire)
    }

    pub async fn borrows(&self) -> bool {
        self.loan.lock().await.is_some()
    }

    /// Borrowed room stays: others must not get it while the old file stands.
    pub async fn lower_to(&self, size: u64) {
        let (bytes, files) = self.cost(size);
        let (bytes, files) = self.loan.lock().await.map_or((bytes, files), |(_, lent)| (bytes.max(lent), 1));
        self.charge.lower_to(bytes, files);
    }

    /// The upload has taken the old file's name. `end_loan` follows once that file is credited.
    pub fn publish(&self, size: u64) {
        let (bytes, files) = self.cost(size);
        self.charge.lower_to(bytes, files);
        self.charge.publish();
    }

    /// This much is stored, and replaces nothing.
    pub async fn store(&self, session: &Session, size: u64) {
        self.end_loan(session).await;
        self.publish(size);
    }

    /// Nothing is stored.
    pub async fn give_back(&self, session: &Session) {
        self.end_loan(session).await;
        self.charge.give_back();
    }

    pub async fn end_loan(&self, session: &Session) {
        let Some((file, _)) = self.loan.lock().await.take() else { return };
        session.services.captures.measured(session.account_id()).await;
        if session.submit_upload(UploadCommand::Loan { file, step: LoanStep::End }).await.is_err() {
            self.write_off(session);
        }
    }

    /// All that is held counts as stored until a scan.
    pub fn write_off(&self, session: &Session) {
        self.charge.publish();
        session.account().iter().for_each(|account| account.mark());
    }
}

fn borrowers(state: &State, session: &Session, file: CreditedInode) -> Vec<flotilla_model::SessionId> {
    let all = state.loans(session.account_id()).iter().filter(|loan| loan.file.may_be(file)).map(|loan| loan.borrower);
    all.filter(|borrower| state.epoch_alive(borrower.node, borrower.epoch)).collect()
}
