//! Finds the source of each part of a range: the state's window, this node's archive, or a peer's.

use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::EventArchive;
use flotilla_model::{Event, NodeId, State};

use super::{Gap, History};
use crate::request::{Answer, Found, READ_TIMEOUT, RUNS_TIMEOUT, Request, ask_peer, peer_runs};
use crate::run::overlap;
use crate::{ChainedEvent, Run, Search, Totals};

/// How long a search waits for queued events to reach this node's archive.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy)]
enum Source {
    Window,
    Archive,
    Peer(NodeId),
}

/// The sources that one request knows. Peers are asked only once a part is not found on this node.
pub(super) struct Sources<'a> {
    history: &'a History,
    state: &'a Arc<State>,
    /// The known runs, with the preferred sources first. A run that fails is removed.
    runs: Vec<(Source, Run)>,
    has_asked_peers: bool,
    pub missing: Vec<Gap>,
    /// Whether a source has failed to answer.
    pub has_failed: bool,
}

impl<'a> Sources<'a> {
    pub fn window_first(history: &'a History, state: &'a Arc<State>) -> Self {
        let (first, last) = (state.events_compacted_through() + 1, state.last_event_number());
        let window =
            state.events_in(first..=first).map(|event| Run { last, earliest: 0, latest: u64::MAX, ..Run::of(event) });
        let runs = window.map(|run| (Source::Window, run)).collect();
        let mut sources =
            Sources { history, state, runs, has_asked_peers: false, has_failed: false, missing: Vec::new() };
        sources.add_archive();
        sources
    }

    pub fn archive_first(history: &'a History, state: &'a Arc<State>) -> Self {
        let mut sources = Self::window_first(history, state);
        sources.runs.reverse();
        sources
    }

    /// Reads the next part of the search's range. Returns the number at which the part ends, and the answer for it. A
    /// part outside the search's times has no answer.
    pub async fn read_next(&mut self, search: &Search, request: fn(Search) -> Request) -> (u64, Option<Answer>) {
        let next = if search.newest_first { *search.numbers.end() } else { *search.numbers.start() };
        loop {
            let at = self.runs.iter().position(|(_, run)| run.numbers().contains(&next));
            let (source, run) =
                at.map_or_else(|| (None, self.gap_around(next)), |at| (Some(self.runs[at].0), self.runs[at].1));
            let numbers = overlap(&search.numbers, &run.numbers());
            let through = if search.newest_first { *numbers.start() } else { *numbers.end() };
            if !search.filter.overlaps(run.earliest, run.latest) {
                return (through, None);
            }
            let request = request(Search { numbers, ..search.clone() });
            let answer = match (source, &self.history.archive) {
                (Some(Source::Archive), Some(archive)) => archive.read(request).await,
                (Some(Source::Peer(node)), _) => {
                    ask_peer(&*self.history.cluster, node, &request, self.history.cap_timeout(READ_TIMEOUT)).await
                }
                (Some(_), _) => read_state(self.state, &request),
                (None, _) if self.has_asked_peers => {
                    self.add_missing(run, search);
                    return (through, read_state(self.state, &request));
                }
                (None, _) => None,
            };
            match at {
                _ if answer.is_some() => return (through, answer),
                Some(at) => {
                    self.runs.remove(at);
                    self.has_failed = true;
                }
                None => self.look_further().await,
            }
        }
    }

    fn add_archive(&mut self) {
        let runs = self.history.archive.iter().flat_map(|archive| archive.store.runs());
        self.runs.extend(runs.map(|run| (Source::Archive, run)));
    }

    /// Adds the runs of the peers, and the events that reached this node's archive late.
    async fn look_further(&mut self) {
        if let Some(archive) = &self.history.archive
            && archive.first_queued().is_some_and(|first| first <= self.state.events_compacted_through())
        {
            self.has_failed |=
                tokio::time::timeout(self.history.cap_timeout(QUEUE_TIMEOUT), archive.sync()).await != Ok(true);
        }
        let (offers, have_all_answered) =
            peer_runs(&*self.history.cluster, self.history.cap_timeout(RUNS_TIMEOUT)).await;
        self.has_failed |= !have_all_answered;
        self.runs.extend(offers.into_iter().map(|(node, run)| (Source::Peer(node), run)));
        self.add_archive();
        self.has_asked_peers = true;
    }

    /// Describes the gap that holds `number` as a run, with the times of the events on both sides.
    fn gap_around(&self, number: u64) -> Run {
        let runs = self.runs.iter().map(|(_, run)| run);
        let before = runs.clone().filter(|run| run.last < number).map(|run| (run.last + 1, run.last_time)).max();
        let after = runs.filter(|run| run.first > number).map(|run| (run.first - 1, run.first_time)).min();
        let ((first, first_time), (last, last_time)) =
            (before.unwrap_or((1, 0)), after.unwrap_or((u64::MAX, u64::MAX)));
        Run {
            first,
            last,
            first_time,
            last_time,
            earliest: first_time.min(last_time),
            latest: first_time.max(last_time),
        }
    }

    fn add_missing(&mut self, gap: Run, search: &Search) {
        // The state retains every administrative event after its last evicted one.
        let unknown_through =
            if search.filter.changes_only { self.state.changes_compacted_through() } else { u64::MAX };
        let (first, last) = (gap.first, gap.last.min(unknown_through));
        let after = self.state.events_in(last.saturating_add(1)..=u64::MAX).next().filter(|_| last < gap.last);
        let until_time = after.map_or(gap.latest, |event| event.wall.0);
        if !overlap(&(first..=last), &search.numbers).is_empty() && search.filter.overlaps(gap.earliest, until_time) {
            self.missing.push(Gap { first, last, from_time: gap.earliest, until_time });
        }
    }
}

/// Answers a request from the events in the replicated state.
fn read_state(state: &State, request: &Request) -> Option<Answer> {
    let (Request::Events(search) | Request::Totals(search)) = request else { return None };
    let mut events = state.events_in(search.numbers.clone()).filter(|event| search.filter.matches(event));
    if let Request::Totals(_) = request {
        let mut totals = Totals::default();
        events.for_each(|event| totals.count(event));
        return Some(Answer::Totals(totals));
    }
    let mut found = Found::default();
    let take = |event: &Arc<Event>| {
        found.add(ChainedEvent { previous: state.event_hash(event.number - 1), event: Arc::clone(event) }, search.limit)
    };
    let _ = if search.newest_first { events.rev().all(take) } else { events.all(take) };
    Some(Answer::Events(found.events))
}
