//! Checks a sequence of events against their hash chain.

use flotilla_model::command::Note;
use flotilla_model::event::EventKind;

use crate::error::{ArchiveError, Result};
use crate::{ChainedEvent, Run};

/// Follows the hash chain through events in ascending order.
///
/// The last event's hash vouches for all events back to the nearest gap. The chain has no key, so this proves something
/// only if that hash is compared with a copy from elsewhere.
#[derive(Default)]
pub struct Verifier {
    /// The ranges of consecutive events seen so far.
    pub runs: Vec<Run>,
    /// The last event seen.
    pub head: Option<ChainedEvent>,
    /// The number and hash of an event that is known from elsewhere. It must match if it occurs.
    pub known: Option<(u64, [u8; 32])>,
    /// The number of the event that ends the last lost period. The chain has no gap there.
    pub after_loss: Option<u64>,
}

impl Verifier {
    /// Takes the next event, whose hash must have been computed from its bytes.
    pub fn add(&mut self, event: &ChainedEvent) -> Result<()> {
        match &self.head {
            Some(head) if event.number <= head.number => {
                return Err(ArchiveError::Damaged(format!(
                    "event {} stands after event {}",
                    event.number, head.number
                )));
            }
            Some(head) if event.number - 1 == head.number && !event.follows(head) => {
                return Err(ArchiveError::BrokenChain(head.number));
            }
            _ => {}
        }
        if self.known.is_some_and(|(number, hash)| number == event.number && hash != event.hash) {
            return Err(ArchiveError::BrokenChain(event.number));
        }
        if matches!(event.fact, EventKind::Noted(Note::Restored { .. } | Note::Recovered { .. })) {
            self.after_loss = Some(event.number);
        }
        Run::of(event).append_to(&mut self.runs);
        self.head = Some(event.clone());
        Ok(())
    }
}
