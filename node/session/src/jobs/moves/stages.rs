//! The stages of moving a home (protocol section 15).
//!
//! The node claims the new home, copies while the user is active, locks the user out, copies the last changes, and
//! switches the user to the new home.

use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_model::command::RunnerStep;
use flotilla_model::reply::AccountRefusal;
use flotilla_model::{Amount, State};
use flotilla_vfs::{Durability, FileKind};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::attempt::{MoveAttempt, MoveError};
use super::copy::Copier;
use super::home::{Home, MAX_FILES, TOO_MANY};
use super::journal::Journal;
use super::pass::Pass;
use crate::files::path::VPath;

/// The duration up to which a round of copying counts as short, so that few changes are left to copy while the user is
/// locked out.
const SHORT_PASS: Duration = Duration::from_secs(10);
/// The maximum wait for the user's forcibly disconnected sessions to end, or for their node's lease to expire.
const SESSION_END_TIMEOUT: Duration = Duration::from_secs(30);
/// The minimum pause between two saves of a move's record of copied files. The pause is also at least twenty times the
/// duration of a save.
const SAVE_EVERY: Duration = Duration::from_secs(2);

struct Homes {
    old: Home,
    new: Home,
    journal: Journal,
}

impl MoveAttempt {
    pub async fn work(&self) -> Result<(), MoveError> {
        if self.row.is_before_switch() { self.copy_and_switch().await } else { self.clear().await }
    }

    async fn copy_and_switch(&self) -> Result<(), MoveError> {
        let (old, new) = (Home::open(self, &self.row.from).await?, Home::open(self, &self.row.to).await?);
        if !self.row.owns_target {
            self.claim(&old, &new).await?;
        }
        let originals = Journal::new(Journal::originals_path(&self.row));
        if old.stat(&originals.path).await?.is_some() {
            old.remove_file(&originals.path).await?;
        }
        let homes = Homes { journal: Journal::load(Journal::path_of(&self.row), &new).await?, old, new };
        self.catch_up(&homes).await?;
        self.lock(&homes).await?;
        let found = self.pass(&homes, Some(&originals)).await?;
        if !self.row.options.keeps_files {
            // The old storage may be full. Without this list the removal compares each file with its copy.
            let _ = originals.save(&homes.old, &self.guard).await;
        }
        let switched = self.switch(&homes, found).await;
        if switched.is_err() {
            let _ = homes.journal.restore(&homes.new, &self.lease_guard()).await;
            let _ = homes.old.remove(&originals.path, &self.lease_guard()).await;
        }
        switched
    }

    async fn switch(&self, homes: &Homes, found: Amount) -> Result<(), MoveError> {
        homes.new.remove_file(&homes.journal.path).await?;
        homes.old.check_storage().and(homes.new.check_storage())?;
        homes.new.leave().await?;
        (self.progress().done, self.progress().total) = (found, found);
        self.report().await?;
        self.step(RunnerStep::Switch(found)).await
    }

    /// Claims the new home, after checking that it is empty and separate from the old one (protocol rule 15.1).
    ///
    /// Two storage names can lead to the same folder. To detect that, this creates the journal file in the new home,
    /// and searches for it in the old one.
    async fn claim(&self, old: &Home, new: &Home) -> Result<(), MoveError> {
        let journal = Journal::path_of(&self.row);
        let check_empty = async || match new.list(&VPath::root()).await?.keys().all(|name| name == journal.name()) {
            true => Ok(()),
            false => Err(MoveError::Permanent(format!("the new home {} is not empty", new.place))),
        };
        check_empty().await?;
        new.store(&journal, &new.guard, |_| async { Ok(()) }).await.map_err(|error| new.error_at(&journal, &error))?;
        check_empty().await?;
        let (mut folders, mut total, mut seen) = (vec![VPath::root()], Amount::ZERO, 0);
        while let Some(folder) = folders.pop() {
            let entries = old.list(&folder).await?;
            // Stat the name, since a listing may be stale.
            if old.stat(&folder.join(journal.name())).await?.is_some() {
                return Err(MoveError::Permanent(
                    "the new home is the old one under another name, or lies in it".into(),
                ));
            }
            seen = Some(seen + entries.len()).filter(|seen| *seen <= MAX_FILES).ok_or(TOO_MANY)?;
            for (name, stat) in entries {
                match stat.kind {
                    FileKind::Directory => folders.push(folder.join(&name)),
                    _ => total += Amount::of(stat.size, 1),
                }
            }
        }
        if seen == 0 {
            // An empty home in an object store has no key. Without a probe, a new home that contains it would look
            // empty.
            let probe = VPath::root().join(&[journal.name(), b"-probe"].concat());
            old.root.make_dir(probe.as_bytes(), 0o700, Durability::Close, &old.guard).await?;
            let is_apart = check_empty().await;
            old.root.remove_dir(probe.as_bytes(), Durability::Close, &old.guard).await?;
            is_apart?;
        }
        self.progress().total = total;
        self.step(RunnerStep::Claim).await
    }

    /// Repeatedly copies changes to the new home while the user is active. Returns when few changes are left, and the
    /// user has logged out or the grace period is over.
    async fn catch_up(&self, homes: &Homes) -> Result<(), MoveError> {
        let (mut began, mut before) = (Instant::now(), Duration::MAX);
        self.pass(homes, None).await?;
        while began.elapsed() > SHORT_PASS && began.elapsed() < before / 2 {
            (before, began) = (began.elapsed(), Instant::now());
            self.pass(homes, None).await?;
        }
        self.await_late(&homes.new).await?;
        let cut_at = Instant::now() + Duration::from_secs(self.row.options.grace_seconds.into());
        let is_away = |state: &State| state.slots_in_use(&self.row.username) == 0;
        loop {
            self.wait_for("the user's sessions to end", cut_at, is_away).await?;
            self.pass(homes, None).await?;
            if is_away(&self.services.cluster.state()) || Instant::now() >= cut_at {
                return Ok(());
            }
        }
    }

    /// Locks the user out, and waits until nothing can change the old home (protocol rule 15.4).
    async fn lock(&self, homes: &Homes) -> Result<(), MoveError> {
        let obstacle = |state: &State| state.scan_obstacle(state.account_by_root(&self.row.from)?, false);
        let check = || match obstacle(&self.services.cluster.state()) {
            Some(AccountRefusal::MayStillWrite { node, .. }) => Err(MoveError::Transient(format!(
                "node {node} has stopped while it used the old home: start it again, or remove it"
            ))),
            _ => Ok(()),
        };
        check()?;
        self.step(RunnerStep::Lock).await?;
        let is_free = |state: &State| obstacle(state) != Some(AccountRefusal::InUse);
        if !self.wait_for("the cut sessions to end", Instant::now() + SESSION_END_TIMEOUT, is_free).await? {
            return Err(MoveError::Transient("the user's cut sessions do not end".into()));
        }
        check()?;
        self.services.ledger.fence_ended(&self.row.from, &self.guard).await?;
        self.await_late(&homes.old).await
    }

    pub async fn await_late(&self, home: &Home) -> Result<(), MoveError> {
        let deadline = Instant::now() + home.storage.max_lag();
        self.wait_for("late requests and listings of the store", deadline, |_| false).await.map(drop)
    }

    /// Runs one round of copying, and saves the record of copied files even if the round is stopped. The final round is
    /// not throttled, since the user is locked out meanwhile.
    async fn pass(
        &self,
        Homes { old, new, journal }: &Homes,
        originals: Option<&Journal>,
    ) -> Result<Amount, MoveError> {
        let copier = Copier::new(self, old, new, if originals.is_some() { 0 } else { self.row.options.bandwidth });
        let (over, lease) = (CancellationToken::new(), &self.lease_guard());
        let before = self.progress().done.files;
        let walk = async {
            let _at_its_end = over.clone().drop_guard();
            Pass::new(copier, journal, originals).run().await
        };
        let save = async {
            let mut pause = SAVE_EVERY;
            while over.run_until_cancelled(sleep(pause)).await.is_some() {
                let began = Instant::now();
                // A failed save only costs the next runner time. The final save reports the error.
                let _ = journal.save(new, lease).await;
                pause = SAVE_EVERY.max(began.elapsed() * 20);
            }
            journal.save(new, lease).await
        };
        let (found, saved) = tokio::join!(walk, save);
        self.has_advanced.fetch_or(self.progress().done.files > before, Ordering::AcqRel);
        let found = found?;
        saved.map(|()| found).map_err(|error| new.error_at(&journal.path, &error))
    }
}
