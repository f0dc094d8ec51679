//! Keeps a node's archive in order: removes old events, checks the files, and fetches missing events from peers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::{Clock, Cluster, EventArchive, SystemClock};
use flotilla_model::NodeId;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use crate::error::{ArchiveError, Result, blocking};
use crate::request::{Answer, READ_TIMEOUT, RUNS_TIMEOUT, Request, ask_peer, peer_runs};
use crate::steady_clock::SteadyClock;
use crate::store::numbers_of;
use crate::{Archive, DAY_MS, Numbers, Run, Search, Store, run};

const ROUND_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a round that failed.
const FAILURE_PAUSE: Duration = Duration::from_secs(60);
/// After a start, each round checks one segment. Once all are done, each check is followed by a rest this many times
/// as long.
const CHECK_REST: u32 = 500;
const MAX_CHECK_REST: Duration = Duration::from_secs(600);
/// The least time between two removals of old events from inside a segment. Each rebuilds the segment.
/// A removal also waits until events have been expired for a day, so removal by age can lag by two days.
const TRIM_INTERVAL: Duration = Duration::from_secs(12 * 3_600);

/// How much history a node keeps. The events in the state's window are always kept.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    pub days: u32,
    pub bytes: u64,
}

pub struct Upkeep {
    archive: Arc<Archive>,
    cluster: Arc<dyn Cluster>,
    retention: Retention,
    /// The time of each segment's last check.
    checked: BTreeMap<u64, Instant>,
    next_check: Instant,
    next_trim: Instant,
    clock: SteadyClock,
}

impl Upkeep {
    pub fn new(archive: Arc<Archive>, cluster: Arc<dyn Cluster>, retention: Retention) -> Self {
        Upkeep {
            archive,
            cluster,
            retention,
            checked: BTreeMap::new(),
            next_check: Instant::now(),
            next_trim: Instant::now(),
            clock: SteadyClock::new(SystemClock.wall().0),
        }
    }

    /// The future is boxed, so that it is compiled here and not in the program's crate.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(self.run_rounds())
    }

    async fn run_rounds(mut self) {
        loop {
            if let Err(error) = self.round().await {
                tracing::warn!(sender = "history", %error, "the archive's upkeep failed");
                sleep(FAILURE_PAUSE).await;
            }
            sleep(ROUND_INTERVAL).await;
        }
    }

    /// Does all work that is due. A failure of one step does not hold up the others.
    pub async fn round(&mut self) -> Result<()> {
        let (checked, expired) = (self.check().await, self.expire().await);
        self.report().await?;
        checked.and(expired).and(self.heal().await)
    }

    async fn check(&mut self) -> Result<()> {
        let sizes = self.sizes().await?;
        self.checked.retain(|segment, _| sizes.contains_key(segment));
        let stalest = sizes.into_keys().rev().min_by_key(|segment| self.checked.get(segment));
        let mut due = self.archive.store.suspects();
        due.extend(stalest.filter(|segment| !self.checked.contains_key(segment) || self.next_check <= Instant::now()));
        let mut outcome = Ok(());
        for segment in due.into_iter().rev() {
            let began = Instant::now();
            outcome = outcome.and(self.check_segment(segment).await);
            self.checked.insert(segment, began);
            self.next_check = began + MAX_CHECK_REST.min(began.elapsed() * CHECK_REST);
        }
        outcome
    }

    /// Checks a segment against a hash from the replicated state, or else from the next segment once that is checked.
    ///
    /// Until the check reaches a segment, a damaged index can hide an event from searches, and a total can be wrong.
    async fn check_segment(&self, segment: u64) -> Result<()> {
        let (state, runs) = (self.cluster.state(), self.archive.store.runs());
        let last = runs.iter().map(|run| run.last).rfind(|last| numbers_of(segment).contains(last)).unwrap_or(segment);
        let last = last.min(state.last_event_number());
        let (in_state, trusts_next) = (state.event_hash(last), self.checked.contains_key(&(last + 1)));
        self.on_disk(move |store| {
            let hash = in_state.or_else(|| store.vouched_hash(last).filter(|_| trusts_next));
            store.check(segment, hash.map(|hash| (last, hash)))
        })
        .await
    }

    /// Removes the oldest segments while they are too old or the archive is too large.
    async fn expire(&mut self) -> Result<()> {
        let own_time = flotilla_model::WallTime(self.clock.confirmed(SystemClock.wall().0));
        let now = self.cluster.state().steady_time(own_time, crate::DAY_MS).0;
        let (sizes, cutoff) = (self.sizes().await?, self.cutoff(now));
        let (mut bytes, evicted) = (sizes.values().sum::<u64>(), self.cluster.state().events_compacted_through());
        let runs = self.archive.store.runs();
        for (segment, size) in sizes {
            let last = *numbers_of(segment).end();
            // A segment without readable events is as old as the next event after it.
            let Some(next) = runs.iter().find(|run| run.first >= segment) else { break };
            let latest = runs.iter().rfind(|run| numbers_of(segment).contains(&run.last)).map(|run| run.last_time);
            let is_old = latest.unwrap_or(0).max(next.first_time) < cutoff;
            if last <= evicted && (is_old || bytes > self.retention.bytes) {
                self.on_disk(move |store| store.remove(segment)).await?;
                let limit = if is_old { "age" } else { "size" };
                tracing::info!(sender = "history", through = last, limit, "old events are removed from the archive");
                bytes -= size;
                continue;
            }
            let is_due = self.next_trim <= Instant::now() && next.first_time < cutoff.saturating_sub(DAY_MS);
            if is_due && next.first <= evicted.min(last) {
                self.next_trim = Instant::now() + TRIM_INTERVAL;
                self.on_disk(move |store| {
                    store.trim(segment, |event| event.wall.0 >= cutoff || event.number > evicted)
                })
                .await?;
            }
            break;
        }
        Ok(())
    }

    /// Returns the time before which events have expired. Both `now` and the leader's clock must say so.
    fn cutoff(&self, now: u64) -> u64 {
        let logged = self.cluster.state().events_in(0..=u64::MAX).next_back().map_or(0, |event| event.wall.0);
        now.min(logged).saturating_sub(u64::from(self.retention.days) * DAY_MS)
    }

    /// Returns the ranges that are neither stored nor queued.
    fn gaps(&self) -> Vec<Numbers> {
        let last = self.cluster.state().last_event_number();
        let last = self.archive.first_queued().map_or(last, |queued| last.min(queued - 1));
        run::gaps(&self.archive.store.runs(), last)
    }

    /// Fills the gaps, newest first, so that the event after a gap vouches for the fetched ones.
    async fn heal(&self) -> Result<()> {
        let (gaps, state) = (self.gaps(), self.cluster.state());
        let Some(newest) = gaps.last().filter(|_| self.archive.problem().is_none()) else { return Ok(()) };
        if *newest.end() > state.events_compacted_through() {
            self.archive.append_window(&state);
        }
        drop(state);
        self.archive.sync().await;
        let (mut offers, _) = peer_runs(&*self.cluster, RUNS_TIMEOUT).await;
        offers.sort_by_key(|(_, run)| run.last);
        let (mut outcome, mut gaps) = (Ok(()), self.gaps());
        while let Some((node, offer)) = offers.pop() {
            while let Some(gap) = gaps.iter().rfind(|gap| !run::overlap(gap, &offer.numbers()).is_empty()) {
                let began = Instant::now();
                let fetched = self.fetch(node, offer, gap).await;
                if !matches!(fetched, Ok(true)) {
                    // After an error, nothing vouches for this peer's older events.
                    offers.retain(|(other, _)| fetched.is_ok() || *other != node);
                    outcome = outcome.and(fetched.map(drop));
                    break;
                }
                // Resting as long as the work took leaves half of the disk's time to transfers.
                sleep(began.elapsed()).await;
                gaps = self.gaps();
            }
        }
        outcome
    }

    /// Fetches the newest page of `gap` that a peer offers, and returns whether any event was stored.
    async fn fetch(&self, node: NodeId, offer: Run, gap: &Numbers) -> Result<bool> {
        // Before the archive's first event, fetch only as much as `expire` would leave.
        let (is_oldest, sizes) = (*gap.start() == 1, self.sizes().await?);
        let cutoff = if is_oldest { self.cutoff(SystemClock.wall().0) } else { 0 };
        let is_full = sizes.values().chain(sizes.values().max()).sum::<u64>() >= self.retention.bytes;
        if is_oldest && is_full || offer.latest < cutoff {
            return Ok(false);
        }
        let search = Search { newest_first: true, ..Search::of(run::overlap(gap, &offer.numbers())) };
        let ask = |search: Search| async move {
            match ask_peer(&*self.cluster, node, &Request::Events(search), READ_TIMEOUT).await {
                Some(Answer::Events(events)) => events,
                _ => Vec::new(),
            }
        };
        // A peer that keeps more history makes this offer in every round, so look at one event first.
        if offer.earliest < cutoff
            && ask(Search { limit: 1, ..search.clone() }).await.iter().all(|event| event.wall.0 < cutoff)
        {
            return Ok(false);
        }

        let mut events = Vec::from_iter(
            ask(search).await.into_iter().take_while(|event| gap.contains(&event.number) && event.wall.0 >= cutoff),
        );
        events.reverse();
        if events.is_empty() {
            return Ok(false);
        }
        let filled = self.on_disk(move |store| store.fill(&events)).await;
        filled.map(|()| true).map_err(|error| ArchiveError::Unavailable(format!("events from node {node}: {error}")))
    }

    async fn report(&self) -> Result<()> {
        let inner_gaps = self.gaps().into_iter().filter(|gap| *gap.start() > 1);
        let missing: u64 = inner_gaps.map(|gap| gap.end() - gap.start() + 1).sum();
        metrics::gauge!("flotilla_history_missing_events").set(missing as f64);
        let oldest = self.archive.store.runs().first().map_or(0, |run| run.first_time);
        metrics::gauge!("flotilla_history_oldest_event_seconds").set((oldest / 1_000) as f64);
        let bytes: u64 = self.sizes().await?.values().sum();
        metrics::gauge!("flotilla_history_bytes").set(bytes as f64);
        metrics::gauge!("flotilla_history_max_bytes").set(self.retention.bytes as f64);
        Ok(())
    }

    async fn sizes(&self) -> Result<BTreeMap<u64, u64>> {
        self.on_disk(|store| Ok(store.sizes())).await
    }

    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce(&Store) -> Result<T> + Send + 'static) -> Result<T> {
        let store = Arc::clone(&self.archive.store);
        blocking(move || work(&store)).await
    }
}
