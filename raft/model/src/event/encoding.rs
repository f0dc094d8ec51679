//! The two encodings of an event: the bytes that its hash covers, and its form in a snapshot.
//!
//! In both, an event without details has the same bytes as in versions that knew no details.

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest, Sha256};

use super::Event;
use crate::record::extensible::next;

/// The first value of a serialized event with details. Other events begin with their number, which is never 0.
const HAS_DETAILS: u64 = 0;
/// The number of values in a serialized event with details.
const MAX_VALUES: usize = 8;

impl Event {
    /// Computes this event's hash from its fields and the previous event's hash.
    pub fn chain(&self, previous: &[u8; 32]) -> [u8; 32] {
        Sha256::digest(self.hashed_bytes(previous)).into()
    }

    /// Returns the bytes whose SHA-256 is the event's hash: the previous hash, the fields, and the details if any.
    pub fn hashed_bytes(&self, previous: &[u8; 32]) -> Vec<u8> {
        let mut bytes = previous.to_vec();
        crate::codec::append(&mut bytes, &(self.number, self.index, self.wall, &self.actor, &self.fact));
        if !self.details.is_empty() {
            crate::codec::append(&mut bytes, &self.details);
        }
        bytes
    }

    /// Decodes [`Event::hashed_bytes`] into the previous hash and the event.
    pub fn from_hashed_bytes(bytes: &[u8]) -> Option<([u8; 32], Event)> {
        let (previous, fields) = bytes.split_first_chunk()?;
        let ((number, index, wall, actor, fact), rest) = postcard::take_from_bytes(fields).ok()?;
        let details = if rest.is_empty() { Vec::new() } else { postcard::from_bytes(rest).ok()? };
        Some((*previous, Event { number, index, wall, actor, fact, details, hash: Sha256::digest(bytes).into() }))
    }
}

impl Serialize for Event {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Event { number, index, wall, actor, fact, details, hash } = self;
        if details.is_empty() {
            (number, index, wall, actor, fact, hash).serialize(to)
        } else {
            (HAS_DETAILS, details, number, index, wall, actor, fact, hash).serialize(to)
        }
    }
}

impl<'de> Deserialize<'de> for Event {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_tuple(MAX_VALUES, EventVisitor)
    }
}

struct EventVisitor;

impl<'de> Visitor<'de> for EventVisitor {
    type Value = Event;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an event")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut values: A) -> Result<Event, A::Error> {
        let values = &mut values;
        let (details, number) = match next(values)? {
            HAS_DETAILS => (next(values)?, next(values)?),
            number => (Vec::new(), number),
        };
        let (index, wall, actor, fact) = (next(values)?, next(values)?, next(values)?, next(values)?);
        Ok(Event { number, index, wall, actor, fact, details, hash: next(values)? })
    }
}
