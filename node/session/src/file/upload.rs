//! An upload: staged, charged by its largest size, published by its first CLOSE (`docs/protocol.md` 8.2, 8.3). Its handles share it.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use bytes::Bytes;
use flotilla_vfs::{FileStat, InodeName, SetStat, Staged, VfsError, VfsResult};
use tokio::sync::{Mutex as AsyncMutex, RwLock};

use super::in_place::{Growth, end_of, leave, resize};
use crate::files::Failure;
use crate::ledger::Charge;
use crate::open_inodes::{OpenHere, OpenInode};
use crate::path::VPath;
use crate::rights::Rights;
use crate::session::{Change, ReadOnly, Session, Work};

enum Phase {
    Staged,
    /// Goes on in place.
    Published(Arc<OpenInode>),
    /// Nothing was or will be stored.
    Failed(String),
}

pub(crate) struct Upload {
    staged: ReadOnly<dyn Staged>,
    charge: Charge,
    /// Writes share it; what changes the whole file, publishes or discards it has it alone.
    phase: RwLock<Phase>,
    /// The largest size while staged.
    size: AtomicU64,
    /// Room is held for what was announced at OPEN and is not written yet.
    is_ahead: AtomicBool,
    /// Appends come one after another, so that each finds the end that the last one made.
    appending: AsyncMutex<()>,
    /// Why something was not synced. The system tells that only once, and all handles share one descriptor.
    unsynced: OnceLock<String>,
    /// Open handles; it begins with one.
    handles: AtomicUsize,
    /// Whether it was written to after it was published.
    changed: AtomicBool,
    /// Known once its last handle is closed.
    removed: AtomicBool,
    /// Once it is published, until its last handle is closed.
    here: Mutex<Option<OpenHere>>,
}

impl Upload {
    /// `announced`: the size that is charged already.
    pub fn new(staged: Arc<dyn Staged>, charge: Charge, announced: u64) -> Arc<Self> {
        Arc::new(Upload {
            staged: ReadOnly::new(staged),
            charge,
            phase: RwLock::new(Phase::Staged),
            size: AtomicU64::new(0),
            is_ahead: AtomicBool::new(announced > 0),
            appending: AsyncMutex::new(()),
            unsynced: OnceLock::new(),
            handles: AtomicUsize::new(1),
            changed: AtomicBool::new(false),
            removed: AtomicBool::new(false),
            here: Mutex::default(),
        })
    }

    /// Parent inode, and path relative to the root.
    pub fn target(&self) -> (InodeName, Vec<u8>) {
        self.staged.target()
    }

    pub fn staged(&self) -> &ReadOnly<dyn Staged> {
        &self.staged
    }

    pub async fn write(&self, session: &Session, offset: u64, data: Bytes, append: bool) -> Result<(), Failure> {
        let work = session.begin().await?;
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("publish-at-first-write") && matches!(*self.phase.read().await, Phase::Staged) {
            let _ = self.close(session, &work).await;
        }
        let written = if append {
            self.append(session, &work, data).await
        } else {
            self.write_at(session, &work, offset, data).await
        };
        match written {
            Err(failure) if !matches!(failure, Failure::UploadFailed(_)) => {
                self.fail(session, &failure.to_string()).await;
                Err(failure)
            }
            other => other,
        }
    }

    async fn write_at(&self, session: &Session, work: &Work, offset: u64, data: Bytes) -> Result<(), Failure> {
        let end = end_of(offset, data.len() as u64)?;
        session.check_size(end)?;
        let change = session.begin_change(work).await?;
        let phase = loop {
            let phase = self.phase.read().await;
            if !self.holds_old_room(end) {
                break phase;
            }
            drop(phase);
            let _no_write_runs = self.phase.write().await;
            self.give_back_old_room();
        };
        match &*phase {
            Phase::Failed(text) => Err(Failure::UploadFailed(text.clone())),
            Phase::Staged => {
                self.charge_to(session, work, end).await?;
                self.staged
                    .writable(&change)
                    .write(offset, data, &work.guard)
                    .await
                    .map_err(|error| session.failure(error))?;
                self.size.fetch_max(end, Ordering::AcqRel);
                Ok(())
            }
            Phase::Published(inode) => {
                let _writing = change.account.writing_in_place();
                self.changed.store(true, Ordering::Release);
                let growth = Growth::of_write(session, work, self.staged.writable(&change), inode, end).await?;
                let written = self.staged.writable(&change).write(offset, data, &work.guard).await;
                if let Some(growth) = growth {
                    growth.stored();
                }
                if written.is_err() {
                    change.account.mark();
                }
                written.map_err(|error| session.failure(error))
            }
        }
    }

    async fn append(&self, session: &Session, work: &Work, data: Bytes) -> Result<(), Failure> {
        let _one_at_a_time = self.appending.lock().await;
        let end = self.staged.fstat(&work.guard).await.map_err(|error| session.failure(error))?.size;
        self.write_at(session, work, end, data).await
    }

    /// Whether growing to `end` would use room that was granted ahead under another limit (4.4).
    fn holds_old_room(&self, end: u64) -> bool {
        let grows_ahead = self.is_ahead.load(Ordering::Acquire) && end > self.size.load(Ordering::Acquire);
        grows_ahead && self.charge.is_outdated()
    }

    /// So that it is asked for anew. While no write runs.
    fn give_back_old_room(&self) {
        if self.is_ahead.swap(false, Ordering::AcqRel) {
            self.charge.lower_to(self.size.load(Ordering::Acquire), 1);
        }
    }

    async fn charge_to(&self, session: &Session, work: &Work, size: u64) -> Result<(), Failure> {
        session.raise_to(work, &self.charge, size, 1).await
    }

    /// Attributes; a new size of a staged file is charged or given back exactly, since nobody else sees the file.
    pub async fn set_stat(&self, session: &Session, work: &Work, wanted: SetStat) -> Result<(), Failure> {
        let done = self.change(session, work, wanted).await;
        if let Err(failure @ (Failure::QuotaExceeded(_) | Failure::Unavailable(_))) = &done {
            // Who asks for room and is refused gives back what it holds: others may wait for it.
            self.fail(session, &failure.to_string()).await;
        }
        done
    }

    async fn change(&self, session: &Session, work: &Work, wanted: SetStat) -> Result<(), Failure> {
        let change = session.begin_change(work).await?;
        let phase = self.phase.write().await;
        // In a call of its own: an error must not leave open whether the size was changed.
        if let Some(size) = wanted.size {
            session.check_size(size)?;
            match &*phase {
                Phase::Failed(text) => return Err(Failure::UploadFailed(text.clone())),
                Phase::Staged => self.resize_staged(session, &change, size).await?,
                Phase::Published(inode) => {
                    self.changed.store(true, Ordering::Release);
                    resize(session, &change, self.staged.writable(&change), inode, size).await?;
                }
            }
        }
        let others = SetStat { size: None, ..wanted };
        if others == SetStat::default() {
            return Ok(());
        }
        self.staged.writable(&change).set_stat(others, &work.guard).await.map_err(|error| session.failure(error))
    }

    async fn resize_staged(&self, session: &Session, change: &Change<'_>, size: u64) -> Result<(), Failure> {
        let largest = size.max(self.size.load(Ordering::Acquire));
        if self.holds_old_room(largest) {
            self.give_back_old_room();
        }
        self.charge_to(session, change, largest).await?;
        let wanted = SetStat { size: Some(size), ..SetStat::default() };
        let done = self.staged.writable(change).set_stat(wanted, &change.guard).await;
        let now = match &done {
            Ok(()) => size,
            Err(_) => self.staged.fstat(&change.guard).await.map_or(largest, |stat| stat.size),
        };
        self.size.store(now, Ordering::Release);
        self.charge.lower_to(now, 1);
        done.map_err(|error| session.failure(error))
    }

    pub async fn stat(&self, session: &Session, work: &Work) -> Result<FileStat, Failure> {
        self.staged.fstat(&work.guard).await.map_err(|error| session.failure(error))
    }

    /// The upload failed: the staged file goes at once and its room is given back, since others may wait for it. `false`: it was
    /// published or discarded before.
    pub async fn fail(&self, session: &Session, text: &str) -> bool {
        self.charge.fail();
        let mut phase = self.phase.write().await;
        let is_staged = matches!(*phase, Phase::Staged);
        if is_staged {
            *phase = Phase::Failed(text.to_owned());
            self.discard(session).await;
        }
        is_staged
    }

    /// The staged file is unlinked before its room is free.
    async fn discard(&self, session: &Session) {
        session.remove_upload(self);
        match self.staged.discard().await {
            Ok(()) => self.charge.give_back(),
            Err(error) => {
                // It stays charged, and the account wants a scan.
                tracing::error!(sender = "upload", %error, "staged file could not be removed");
                self.charge.publish();
                if let Ok(account) = session.account() {
                    account.mark();
                }
            }
        }
    }

    /// The session ended: what is not published is discarded.
    pub async fn abandon(&self, session: &Session) {
        self.fail(session, "the session ended before CLOSE").await;
    }

    /// A CLOSE: the first one publishes. OK means stored (P5).
    pub async fn close(&self, session: &Session, work: &Work) -> Result<(), Failure> {
        let change = session.begin_change(work).await?;
        let mut phase = self.phase.write().await;
        if let Some(text) = self.unsynced.get() {
            return Err(Failure::UploadFailed(text.clone()));
        }
        match &*phase {
            Phase::Failed(text) => return Err(Failure::UploadFailed(text.clone())),
            Phase::Published(_) => return self.sync_published(session, work).await,
            Phase::Staged => {}
        }
        // What was announced at OPEN and not written is not stored.
        self.charge.lower_to(self.size.load(Ordering::Acquire), 1);
        // Before anybody can find and remove it.
        let here = session.services.open_inodes.enter(session.account_id(), session.epoch(), self.staged.inode());
        // A file that came to the name since OPEN is replaced only by who may overwrite.
        let guard = Rights::new(&work.guard, session.user()?, &[]).guard();
        let measuring = change.account.measuring();
        match self.staged.writable(&change).publish(session.services.config.durability, &guard).await {
            Ok(caught) => {
                *phase = self.published(session, here);
                drop(phase);
                if let Some(caught) = caught {
                    session.credit(change.account, measuring, caught).await;
                }
                session.before_answer(work).await
            }
            Err(error) if self.staged.is_published() => {
                change.account.mark();
                *phase = self.published(session, here);
                let (caught, error) = match error {
                    VfsError::Taken { caught, after } => (Some(caught), *after),
                    error => (None, error),
                };
                let _ = self.unsynced.set(error.to_string());
                drop(phase);
                if let Some(caught) = caught {
                    session.credit(change.account, measuring, caught).await;
                }
                Err(session.failure(error))
            }
            Err(error) => {
                if matches!(error, VfsError::IsDirectory) {
                    // A folder may have been caught and put back.
                    drop(change.account.moving());
                }
                let failure = session.failure(error);
                *phase = Phase::Failed(failure.to_string());
                self.discard(session).await;
                Err(failure)
            }
        }
    }

    fn published(&self, session: &Session, here: OpenHere) -> Phase {
        self.charge.publish();
        session.remove_upload(self);
        let inode = Arc::clone(here.inode());
        inode.found(self.size.load(Ordering::Acquire));
        inode.made_here();
        *self.here.lock().unwrap_or_else(PoisonError::into_inner) = Some(here);
        Phase::Published(inode)
    }

    async fn sync_published(&self, session: &Session, work: &Work) -> Result<(), Failure> {
        self.note_lost(session, self.staged.flush(session.services.config.durability, &work.guard).await)?;
        session.before_answer(work).await
    }

    /// The storage tells only once of what it lost.
    fn note_lost(&self, session: &Session, synced: VfsResult<()>) -> Result<(), Failure> {
        if let Err(error) = &synced {
            let _ = self.unsynced.set(error.to_string());
        }
        synced.map_err(|error| session.failure(error))
    }

    /// As a client asks for it. What it finds lost no CLOSE may answer with OK: none is under way meanwhile.
    pub async fn sync(&self, session: &Session, work: &Work) -> Result<(), Failure> {
        let _phase = self.phase.read().await;
        self.note_lost(session, self.staged.sync(&work.guard).await)
    }

    /// A further handle, for who found it by its path; `anew`: what was written is gone. `false`: it was published or discarded
    /// meanwhile, so that the path leads to another file.
    pub async fn join(&self, session: &Session, anew: Option<&Change<'_>>) -> Result<bool, Failure> {
        let phase = self.phase.write().await;
        if !matches!(*phase, Phase::Staged) {
            return Ok(false);
        }
        if let Some(change) = anew {
            self.resize_staged(session, change, 0).await?;
        }
        self.handles.fetch_add(1, Ordering::AcqRel);
        Ok(true)
    }

    /// A handle has gone; with the last one the charge ends. All that it held was published or given back.
    pub async fn remove_handle(&self, session: &Session) {
        if self.handles.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.charge.publish();
            self.charge.give_back();
            let here = self.here.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some(here) = here {
                let removed = leave(session, &self.staged, here, self.changed.load(Ordering::Acquire)).await;
                self.removed.store(removed, Ordering::Release);
            }
        }
    }

    /// Whether the published file was removed before its last handle was closed.
    pub fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    /// Renames the unpublished upload. `false`: it was published or discarded meanwhile.
    pub async fn retarget(&self, session: &Session, rights: &Arc<Rights>, to: &VPath) -> Result<bool, Failure> {
        let phase = self.phase.write().await;
        if !matches!(*phase, Phase::Staged) {
            return Ok(false);
        }
        let renamed = self.staged.retarget(to.as_bytes(), &rights.guard()).await;
        renamed.map(|()| true).map_err(|error| session.failure(error))
    }
}
