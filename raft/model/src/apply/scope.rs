//! The context for applying one entry: the mutable state, the entry's times, and the collected events and effects.

use std::sync::Arc;

use super::tenancy::Writer;
use crate::change::{self, FieldChange, Fields};
use crate::event::{Detail, EventKind};
use crate::level::FULL_HISTORY;
use crate::table::{self, Meter, Row};
use crate::{ApplyOutput, Effect, Entry, Event, LogIndex, LogTime, Name, Reply, Settings, State, WallTime};

/// Once a log entry has touched this many rows, its remaining commands save work by terminating all of a user's
/// sessions at once instead of one by one.
const HEAVY_ROWS: u64 = 12_000;

pub(super) struct Scope<'a> {
    pub state: &'a mut State,
    pub meter: Meter,
    pub index: LogIndex,
    pub time: LogTime,
    pub wall: WallTime,
    /// The actor of the current command.
    pub actor: String,
    pub writer: Writer,
    /// Whether new events are discarded. This is set during bulk changes that emit one summary event instead.
    is_quiet: bool,
    events: Vec<Arc<Event>>,
    effects: Vec<Effect>,
}

impl<'a> Scope<'a> {
    pub fn begin(state: &'a mut State, index: LogIndex, entry: &Entry) -> Self {
        let meter = Meter::new(&state.meta.hash, index);
        let time = state.meta.time.max(entry.time);
        state.meta.time = time;
        state.meta.applied_index = index;
        let (events, effects) = (Vec::new(), Vec::new());
        let (actor, writer) = (String::new(), Writer::Operator);
        Scope { state, meter, index, time, wall: entry.wall, actor, writer, is_quiet: false, events, effects }
    }

    pub fn finish(mut self, replies: Vec<Reply>, most_rows_by_a_command: u64) -> ApplyOutput {
        let rows_touched = self.meter.rows();
        self.meter.write(0, &(), Some(&self.time));
        self.state.meta.hash = self.meter.finish();
        let (events, effects) = (self.events, self.effects);
        ApplyOutput { index: self.index, replies, events, effects, rows_touched, most_rows_by_a_command }
    }

    pub fn get<R: Row>(&self, key: &R::Key) -> Option<Arc<R>> {
        R::table(self.state).get(key).cloned()
    }
    pub fn put<R: Row>(&mut self, row: R) {
        table::put(self.state, &mut self.meter, row);
    }
    pub fn remove<R: Row>(&mut self, key: &R::Key) -> Option<Arc<R>> {
        table::remove(self.state, &mut self.meter, key)
    }
    pub fn put_settings(&mut self, settings: Settings) {
        self.meter.write(11, &(), Some(&settings));
        self.state.settings = Some(Arc::new(settings));
    }
    /// Returns whether this log entry has touched fewer than [`HEAVY_ROWS`] rows so far, so that a command may still
    /// update many rows.
    pub fn heavy_allowed(&self) -> bool {
        self.meter.rows() < HEAVY_ROWS
    }

    /// Runs `act` without counting its rows. They still enter the state's hash.
    pub fn beside_budget<T>(&mut self, act: impl FnOnce(&mut Self) -> T) -> T {
        let rows = self.meter.rows();
        let done = act(self);
        self.meter.reset_rows(rows);
        done
    }

    pub fn without_events<T>(&mut self, act: impl FnOnce(&mut Self) -> T) -> T {
        let was_quiet = std::mem::replace(&mut self.is_quiet, true);
        let done = act(self);
        self.is_quiet = was_quiet;
        done
    }

    pub fn has_full_history(&self) -> bool {
        self.state.feature_level() >= FULL_HISTORY
    }

    /// Returns the fields of a record that differ, for an event.
    pub fn changes(&self, before: Option<&Fields>, after: Option<&Fields>) -> Vec<FieldChange> {
        change::changes(before, after, self.has_full_history() && self.state.history.takes_long_values())
    }

    /// Appends an event to the public history. An event about a user gets that user's current role.
    pub fn event(&mut self, fact: EventKind) {
        let role = fact.username().and_then(|username| self.state.users.get(username)?.role.clone());
        self.event_with(fact, role.as_ref(), Vec::new());
    }

    /// Appends an event about a session. It gets no role if the user's name now belongs to another user.
    pub fn session_event(&mut self, session: &crate::Session, fact: EventKind) {
        let user = self.state.users.get(&session.username).filter(|user| user.incarnation == session.incarnation);
        let role = user.and_then(|user| user.role.clone());
        self.event_with(fact, role.as_ref(), Vec::new());
    }

    /// Appends an event that the admins of `role` may see.
    pub fn event_with(&mut self, fact: EventKind, role: Option<&Name>, mut details: Vec<Detail>) {
        if self.is_quiet {
            return;
        }
        details.extend(role.cloned().map(Detail::Role));
        if !self.has_full_history() {
            details = Vec::new();
        }
        let window = self.state.settings.as_ref().map_or(1, |settings| settings.event_window);
        let (event, rows) = self.state.history.append(self.index, self.wall, &self.actor, fact, details, window);
        self.meter.write(12, &event.number, Some(&event.hash));
        self.meter.touch(rows - 1);
        self.events.push(event);
    }

    pub fn effect(&mut self, effect: Effect) {
        if self.effects.last() != Some(&effect) {
            self.effects.push(effect);
        }
    }
}
