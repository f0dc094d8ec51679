//! Requests usage scans, which find the changes that other programs made to the storage (protocol rule 7.4). Scans are
//! requested on demand, at a bounded rate, and on a schedule.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use flotilla_model::command::{AccountCommand, RecountCause};
use flotilla_model::{Account, AccountId, LogIndex, State};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};

use super::{Inner, Ledger};

/// How long a scan request is delayed while the account is in use. Only the scan of an idle account is exact.
const IDLE_WAIT: Duration = Duration::from_secs(15);
/// The minimum pause after a usage scan before this node requests another for the same account. The pause is normally
/// [`COOLDOWN_FACTOR`] times the scan's duration.
const MIN_COOLDOWN: Duration = Duration::from_secs(60);
const MAX_COOLDOWN: Duration = Duration::from_secs(6 * 3_600);
const COOLDOWN_FACTOR: u32 = 10;
/// The minimum pause after a usage scan before an automation's job may request another.
const MIN_JOB_COOLDOWN: Duration = Duration::from_secs(3);
/// The time that a request may wait for the nodes' next checks, before and after the scan itself. If it counted as work,
/// even the scan of an empty folder would give jobs a pause of half a minute.
const SCAN_LATENCY: Duration = Duration::from_secs(5);
/// The number of schedule checks per scan interval.
const SCHEDULE_STEPS: u32 = 100;

/// This node's scan requests, by account. An entry is removed when its cooldown ends.
#[derive(Default)]
pub(super) struct Recounts(Mutex<BTreeMap<AccountId, Recount>>);

#[derive(Default)]
struct Recount {
    wanted: Option<Request>,
    submitted_at: Option<Instant>,
    cooldown_until: Option<Instant>,
    job_cooldown_until: Option<Instant>,
}

struct Request {
    cause: RecountCause,
    since: Instant,
    /// The Raft log index of the account's latest scan when this request was last made. Only a newer scan satisfies the
    /// request.
    last_scan: LogIndex,
}

impl Request {
    fn follows_removal(&self) -> bool {
        self.cause == RecountCause::UncreditedRemoval
    }
}

impl Recount {
    fn is_cooling_down(&self) -> bool {
        self.submitted_at.is_some() || self.cooldown_until.is_some_and(|until| Instant::now() < until)
    }

    /// Begins the pauses if the requested scan has ended.
    fn note_end(&mut self, row: &Account) {
        let Some(asked_at) = self.submitted_at.take_if(|_| !row.asked) else { return };
        let until =
            |duration: Duration, least| Instant::now() + (duration * COOLDOWN_FACTOR).clamp(least, MAX_COOLDOWN);

        self.cooldown_until = Some(until(asked_at.elapsed(), MIN_COOLDOWN));
        self.job_cooldown_until = Some(until(asked_at.elapsed().saturating_sub(SCAN_LATENCY), MIN_JOB_COOLDOWN));
    }

    /// Returns whether a job may request a scan now. If so, the scan counts as requested.
    fn take_jobs_turn(&mut self) -> bool {
        let is_resting = self.job_cooldown_until.is_some_and(|until| Instant::now() < until);
        if is_resting || self.submitted_at.is_some() {
            return false;
        }

        self.submitted_at = Some(Instant::now());
        true
    }

    /// Takes the account's pending scan request if it should be submitted now, and returns the reason for that scan.
    fn poll(&mut self, row: &Account) -> Option<RecountCause> {
        self.note_end(row);

        // A count is also negative for a moment when a credit overtakes the settlement of its upload.
        self.wanted.take_if(|wanted| {
            (row.scan_committed > wanted.last_scan && !row.marked)
                || (wanted.cause == RecountCause::BelowZero && !row.used.is_negative())
        });
        let may_ask = !self.is_cooling_down() && !row.asked;
        let due =
            self.wanted.take_if(|wanted| may_ask && (row.holders.is_empty() || wanted.since.elapsed() >= IDLE_WAIT))?;
        self.submitted_at = Some(Instant::now());
        Some(due.cause)
    }
}

impl Recounts {
    fn all(&self) -> MutexGuard<'_, BTreeMap<AccountId, Recount>> {
        self.0.lock()
    }

    pub fn request(&self, row: &Account, cause: RecountCause) {
        let mut all = self.all();
        let wanted = &mut all.entry(row.id).or_default().wanted;
        let since = wanted.as_ref().map_or_else(Instant::now, |earlier| earlier.since);

        // Only this cause allows a scan at once.
        let cause =
            if wanted.as_ref().is_some_and(Request::follows_removal) { RecountCause::UncreditedRemoval } else { cause };
        *wanted = Some(Request { cause, since, last_scan: row.scan_committed });
    }

    fn due(&self, state: &State) -> Vec<(AccountId, RecountCause)> {
        let mut due = Vec::new();
        self.all().retain(|account, recount| {
            let Some(row) = state.account(*account) else { return false };
            due.extend(recount.poll(row).map(|cause| (*account, cause)));
            recount.wanted.is_some() || recount.is_cooling_down()
        });
        due
    }
}

impl Ledger {
    pub(crate) fn request_recount(&self, account: AccountId, cause: RecountCause) {
        self.inner.cluster.state().account(account).inspect(|row| self.inner.recounts.request(row, cause));
    }

    /// Returns whether this node has removed a file whose quota only a scan can free.
    pub(crate) fn has_uncredited_removal(&self, account: AccountId) -> bool {
        let all = self.inner.recounts.all();
        all.get(&account).and_then(|recount| recount.wanted.as_ref()).is_some_and(Request::follows_removal)
    }

    /// Requests a usage scan at once if a file was probably removed without its quota being freed. Returns whether a
    /// scan was requested.
    ///
    /// Each such removal through this node allows one scan. If another node has flagged the account, at most one scan
    /// per cooldown period is requested.
    pub(crate) async fn recount_now(&self, account: AccountId) -> bool {
        let is_marked = self.inner.cluster.state().account(account).is_some_and(|row| row.marked);
        let is_due = {
            let mut all = self.inner.recounts.all();
            let recount = all.entry(account).or_default();
            let removal = recount.wanted.take_if(|wanted| wanted.follows_removal());
            (removal.is_some() || (is_marked && !recount.is_cooling_down()))
                .then(|| recount.submitted_at = Some(Instant::now()))
                .is_some()
        };
        is_due && self.inner.submit_recount(account, RecountCause::UncreditedRemoval).await
    }

    /// Requests a usage scan at once for an automation's job that lacks room, unless one has just run. Returns whether a
    /// scan is now under way.
    pub(crate) async fn recount_for_job(&self, account: AccountId) -> bool {
        if self.inner.cluster.state().account(account).is_some_and(|row| row.asked) {
            return true;
        }

        let is_due = self.inner.recounts.all().entry(account).or_default().take_jobs_turn();
        is_due && self.inner.submit_recount(account, RecountCause::Refusal).await
    }
}

impl Inner {
    async fn submit_recount(&self, account: AccountId, cause: RecountCause) -> bool {
        self.config.scans && self.submit_unnumbered(AccountCommand::Recount { account, cause }).await.is_some()
    }
}

/// Submits due scan requests until the ledger stops.
pub(super) async fn run(inner: Arc<Inner>) {
    while inner.stop.run_until_cancelled(sleep(inner.config.scan_every)).await.is_some() {
        for (account, cause) in inner.recounts.due(&inner.cluster.state()) {
            inner.submit_recount(account, cause).await;
        }
    }
}

/// Requests scheduled scans until the ledger stops. Only the live node with the lowest id does so.
///
/// Each account has a fixed wall-clock offset in the interval, so the scans are spread out and a restart does not delay
/// them.
pub(super) async fn run_schedule(inner: Arc<Inner>) {
    let (interval, now) = (inner.config.scan_interval, || UNIX_EPOCH.elapsed().unwrap_or_default().as_millis());
    let mut checked = now();
    while !interval.is_zero() && inner.stop.run_until_cancelled(sleep(interval / SCHEDULE_STEPS)).await.is_some() {
        let (state, from) = (inner.cluster.state(), std::mem::replace(&mut checked, now()));
        if state.nodes().find(|node| node.alive).is_none_or(|first| first.id != inner.cluster.node()) {
            continue;
        }
        for row in state.accounts() {
            let round =
                |time: u128| (time + u128::from(row.id.0.wrapping_mul(0x9e37_79b9_7f4a_7c15))) / interval.as_millis();
            let is_meant = inner.config.scans_all || (row.is_limited() && row.activity > row.scan_committed);
            if is_meant && !row.asked && round(checked) > round(from) && inner.storage_of(row).await.is_ok() {
                inner.submit_recount(row.id, RecountCause::Schedule).await;
            }
            tokio::task::consume_budget().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_model::{Root, StorageName};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_refusal_each_second_starts_one_scan_a_minute() {
        let row = Account::new(AccountId(1), Root::new(StorageName::parse("files").unwrap(), "a").unwrap(), 1);
        let (recounts, mut asked) = (Recounts::default(), Vec::new());
        for second in 0..150 {
            recounts.request(&row, RecountCause::Refusal);
            asked.extend(recounts.all().get_mut(&row.id).unwrap().poll(&row).map(|_| second));
            sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(asked, [0, 61, 122]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_gets_its_next_scan_soon_after_a_short_one_and_late_after_a_long_one() {
        let row = Account::new(AccountId(1), Root::new(StorageName::parse("files").unwrap(), "a").unwrap(), 1);

        for (scan_seconds, rest_seconds) in [(2, 3), (25, 200)] {
            let mut recount = Recount::default();
            assert!(recount.take_jobs_turn());
            sleep(Duration::from_secs(scan_seconds)).await;
            assert!(!recount.take_jobs_turn());

            recount.poll(&row);
            sleep(Duration::from_secs(rest_seconds - 1)).await;
            assert!(!recount.take_jobs_turn());
            sleep(Duration::from_secs(1)).await;
            assert!(recount.take_jobs_turn());
        }
    }
}
