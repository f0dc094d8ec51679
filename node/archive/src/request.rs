//! The requests that an archive answers, for its own node and for peers.

use std::ops::RangeInclusive;
use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_model::{NodeId, codec};
use futures::future::join_all;
use serde::{Deserialize, Serialize};

use crate::{ChainedEvent, EventFilter, LinkSelection, NewerConditions, Run, Totals};

/// The estimated size at which a page of events ends early.
const MAX_PAGE_BYTES: usize = 2 << 20;
pub(crate) const RUNS_TIMEOUT: Duration = Duration::from_secs(1);
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(4);

/// A range of event numbers.
pub type Numbers = RangeInclusive<u64>;

/// A request for one page of events.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Search {
    pub filter: EventFilter,
    pub numbers: Numbers,
    pub newest_first: bool,
    pub limit: usize,
}

impl Search {
    /// Selects all events in a range, oldest first.
    pub fn of(numbers: Numbers) -> Self {
        Search { filter: EventFilter::default(), numbers, newest_first: false, limit: usize::MAX }
    }

    /// Returns the part of the range that comes after `number` in the search's order.
    pub(crate) fn beyond(&self, number: u64) -> Numbers {
        if self.newest_first { *self.numbers.start()..=number - 1 } else { number + 1..=*self.numbers.end() }
    }
}

/// The events that a search has found so far.
#[derive(Default)]
pub(crate) struct Found {
    pub events: Vec<ChainedEvent>,
    bytes: usize,
}

impl Found {
    /// Adds an event, and returns whether the page has room for another.
    pub fn add(&mut self, event: ChainedEvent, limit: usize) -> bool {
        self.bytes += event.weight();
        self.events.push(event);
        self.events.len() < limit && self.bytes < MAX_PAGE_BYTES
    }
}

/// A request to an archive. A range must lie within one of its runs.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Request {
    Runs,
    Events(Search),
    Totals(Search),
    /// A search with conditions that its filter does not encode.
    NewerEvents(Search, NewerConditions),
    LinkEvents(Search, NewerConditions, LinkSelection),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Answer {
    Runs(Vec<Run>),
    Events(Vec<ChainedEvent>),
    Totals(Totals),
}

/// Sends a request to a peer's archive. Returns `None` if the peer cannot answer it.
pub(crate) async fn ask_peer(
    cluster: &dyn Cluster,
    node: NodeId,
    request: &Request,
    timeout: Duration,
) -> Option<Answer> {
    let encoded = match request {
        Request::Events(search) if !search.filter.newer.links.is_empty() => {
            let newer = &search.filter.newer;
            codec::encode(&Request::LinkEvents(search.clone(), newer.clone(), newer.links.clone()))
        }
        Request::Events(search) if search.filter.newer != NewerConditions::default() => {
            codec::encode(&Request::NewerEvents(search.clone(), search.filter.newer.clone()))
        }
        _ => codec::encode(request),
    };
    codec::decode(&cluster.ask_archive(node, encoded, timeout).await?).ok()?
}

/// Returns the runs of the live peers that have an archive, and whether all of them answered.
pub(crate) async fn peer_runs(cluster: &dyn Cluster, timeout: Duration) -> (Vec<(NodeId, Run)>, bool) {
    let state = cluster.state();
    let asked = state.nodes().filter(|node| node.alive && node.id != cluster.node()).map(|node| node.id);
    let asked = Vec::from_iter(asked).into_iter().map(|node| async move {
        match ask_peer(cluster, node, &Request::Runs, timeout).await {
            Some(Answer::Runs(runs)) => Some(Vec::from_iter(runs.into_iter().map(|run| (node, run)))),
            _ => None,
        }
    });
    let answers = join_all(asked).await;
    (answers.iter().flatten().flatten().copied().collect(), answers.iter().all(Option::is_some))
}
