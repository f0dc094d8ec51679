//! Events and gaps as callers see them. REST and exports share their JSON form.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use flotilla_archive::text::EventText;
use flotilla_archive::{ChainedEvent, EventFilter, Gap, Numbers};
use flotilla_model::{FieldChange, State};
use schemars::JsonSchema;
use serde::{Serialize, Serializer};

use super::token::{ResumeToken, cluster_id};
use crate::human::change::ChangeView;
use crate::service::callers::identity::split_actor;

/// An event in the history.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Event")]
pub struct EventView {
    pub number: u64,
    pub log_index: u64,
    /// Milliseconds since 1970.
    pub timestamp: u64,
    pub kind: String,
    /// The admin, token or node that caused the event.
    pub actor: String,
    /// The address that the actor connected from.
    pub source: String,
    pub object_type: &'static str,
    pub object_name: String,
    pub changes: Vec<ChangeView>,
    pub details: BTreeMap<&'static str, String>,
    /// The hash of the history up to this event, in hexadecimal. For an admin with a role, its second half is zero.
    #[serde(serialize_with = "as_hex")]
    #[schemars(with = "String")]
    pub hash: [u8; 32],
    /// The token to resume after this event.
    pub resume_token: String,
    /// The bytes whose SHA-256 is `hash`, in base64. An admin with a role gets none.
    #[serde(serialize_with = "as_base64", skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "String")]
    pub proof: Vec<u8>,
}

impl EventView {
    /// Returns whether a client has logged in. Jobs open sessions too.
    pub fn is_login(&self) -> bool {
        let is_job = |name: &String| flotilla_model::StoredProtocol::parse(name).is_job();
        self.kind == "session_opened" && !self.details.get("protocol").is_some_and(is_job)
    }
}

/// A range of events that no reachable node has. They have expired, are lost, or are on a node that is away.
///
/// If `last` is below `first`, a restore or recovery has lost the events of these times, just before event `first`.
#[derive(Clone, Copy, PartialEq, Serialize, JsonSchema)]
pub struct MissingEvents {
    pub first: u64,
    pub last: u64,
    /// The time of the event before the range, or 0 if there is none.
    pub from_time: u64,
    /// The time of the event after the range.
    pub until_time: u64,
}

impl MissingEvents {
    pub(super) fn of(gaps: Vec<Gap>) -> Vec<MissingEvents> {
        let shown = |Gap { first, last, from_time, until_time }| MissingEvents { first, last, from_time, until_time };
        gaps.into_iter().map(shown).collect()
    }

    /// Returns the lost periods that a search of `numbers` has passed, if `rest` is left of them.
    pub(super) fn lost_periods(state: &State, filter: &EventFilter, numbers: &Numbers, rest: &Numbers) -> Vec<Self> {
        let mut periods = Gap::lost_periods(state, filter);
        periods.retain(|period| numbers.contains(&period.first) && !rest.contains(&period.first));
        MissingEvents::of(periods)
    }

    pub fn is_lost_period(&self) -> bool {
        self.last < self.first
    }
}

impl EventView {
    /// Returns an upper bound of the event's size in a gRPC message.
    pub(super) fn size(&self) -> usize {
        let texts = [&self.kind, &self.actor, &self.source, &self.object_name, &self.resume_token];
        let changes = self.changes.iter().flat_map(|change| [&change.field, &change.before, &change.after]);
        let texts = texts.into_iter().chain(changes).chain(self.details.values());
        self.proof.len() + texts.map(|text| text.len() + 32).sum::<usize>()
    }
}

/// Shows events to one reader.
#[derive(Default)]
pub(super) struct Viewer {
    cluster: String,
    changes_only: bool,
    has_role: bool,
    with_proof: bool,
}

impl Viewer {
    pub fn new(state: &State, filter: &EventFilter, with_proof: bool) -> Viewer {
        let (changes_only, has_role) = (filter.changes_only, !filter.role.is_empty());
        Viewer { cluster: cluster_id(state), changes_only, has_role, with_proof: with_proof && !has_role }
    }

    pub fn token(&self, number: u64, hash: [u8; 32]) -> ResumeToken {
        let hash = if self.has_role { masked(hash) } else { hash };
        ResumeToken { changes_only: self.changes_only, cluster: self.cluster.clone(), number, hash }
    }

    pub fn show(&self, event: &ChainedEvent) -> EventView {
        let (actor, source) = split_actor(&event.actor);
        let (token, text) = (self.token(event.number, event.hash), EventText::of(event));
        let change = |FieldChange { field, before, after }| ChangeView { field, before, after };
        EventView {
            number: event.number,
            log_index: event.index,
            timestamp: event.wall.0,
            kind: text.kind,
            actor: actor.to_owned(),
            source: source.to_owned(),
            object_type: text.object_type,
            object_name: text.object_name,
            changes: text.changes.into_iter().map(change).collect(),
            details: text.details.into_iter().collect(),
            hash: token.hash,
            resume_token: token.to_string(),
            proof: self.with_proof.then(|| event.proof()).flatten().unwrap_or_default(),
        }
    }
}

/// Hides half of a hash from an admin with a role. Whole hashes or proofs would let it test guesses about the events
/// between its own.
pub(super) fn masked(mut hash: [u8; 32]) -> [u8; 32] {
    hash[16..].fill(0);
    hash
}

fn as_hex<S: Serializer>(bytes: &[u8; 32], to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&hex::encode(bytes))
}

fn as_base64<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&BASE64_STANDARD.encode(bytes))
}
