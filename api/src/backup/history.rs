//! The history in a backup: chunks of events, and their check against the saved state.
//!
//! A chunk holds whole events, oldest first. Each is `length (u32 LE), proof`, see [`ChainedEvent::proof`].

use anyhow::{Context, Result, ensure};
use flotilla_archive::{ChainedEvent, Numbers, Verifier};
use flotilla_model::State;

/// The maximum size of a chunk, unless it holds a single larger event.
const CHUNK_BYTES: usize = 1 << 20;

/// Encodes events as chunks.
pub(crate) fn encode(events: &[ChainedEvent]) -> Vec<Vec<u8>> {
    let mut chunks: Vec<Vec<u8>> = Vec::new();
    for proof in events.iter().filter_map(ChainedEvent::proof) {
        let record = [&(proof.len() as u32).to_le_bytes()[..], &proof].concat();
        match chunks.last_mut().filter(|chunk| chunk.len() + record.len() <= CHUNK_BYTES) {
            Some(chunk) => chunk.extend(record),
            None => chunks.push(record),
        }
    }
    chunks
}

/// Decodes the chunks of a history in order, and checks that their chain leads to the saved state's last event.
pub struct HistoryReader<'a> {
    state: &'a State,
    verifier: Verifier,
}

/// How much of the history a backup holds.
#[derive(Debug, PartialEq, Eq)]
pub struct Coverage {
    pub events: u64,
    /// The ranges that no reachable node had, from event 1 on.
    pub missing: Vec<Numbers>,
}

impl<'a> HistoryReader<'a> {
    pub fn new(state: &'a State) -> Self {
        HistoryReader { state, verifier: Verifier::default() }
    }

    /// Returns the events of the next chunk. They can be trusted only once [`HistoryReader::finish`] has succeeded.
    pub fn chunk(&mut self, mut chunk: &[u8]) -> Result<Vec<ChainedEvent>> {
        let mut events = Vec::new();
        while !chunk.is_empty() {
            let event = take_event(&mut chunk).context("damaged: an event cannot be read")?;
            let number = event.number;
            // The state's old administrative events also vouch for events before a gap.
            let fits = (1..=self.state.last_event_number()).contains(&number)
                && self.state.events_in(number..=number).all(|saved| saved.hash == event.hash);
            ensure!(fits, "damaged: event {number} does not belong to the saved state");
            self.verifier.add(&event).context("damaged")?;
            events.push(event);
        }
        Ok(events)
    }

    pub fn finish(self) -> Result<Coverage> {
        let runs = self.verifier.runs;
        let (found, last) = (runs.last().map_or(0, |run| run.last), self.state.last_event_number());
        ensure!(found == last, "damaged: the history ends at event {found}, and the saved state at event {last}");
        let starts = [1].into_iter().chain(runs.iter().map(|run| run.last + 1));
        let missing = starts.zip(&runs).map(|(start, run)| start..=run.first - 1).filter(|gap| !gap.is_empty());
        Ok(Coverage { events: runs.iter().map(|run| run.last - run.first + 1).sum(), missing: missing.collect() })
    }
}

fn take_event(chunk: &mut &[u8]) -> Option<ChainedEvent> {
    let length = u32::from_le_bytes(chunk.split_off(..4)?.try_into().ok()?);
    ChainedEvent::from_proof(chunk.split_off(..length as usize)?)
}
