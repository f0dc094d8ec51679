//! A model of one visit to a folder on an object store (protocol rules 17.4 and 17.5). The node enters, gets a grant,
//! publishes a draft, settles and leaves. The mount's removal, the session's close and the epoch's end may come at any
//! time. A node whose epoch has ended is only frozen, and may still publish. Another node fences and scans.
//!
//! Properties: nothing is stored uncounted, a scan stays exact, no ended session enters, and no visit is left behind.
//!
//! Real code under test: `State::apply`.
//!
//! Bounds: one upload, one scan, and one repetition of `Enter`.

mod step;

use flotilla_model::{Amount, invariant};
use stateright::{Model, Property};

use crate::explore::{has_actions, impl_transitions};
use crate::logs::LogCache;
use crate::quota::{ModelEntry, row};
use crate::world;

/// Selects the protocol to model-check: the real one, or a mutant with one broken rule that the search must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Product,
    /// Repeats `Enter` under a new number (protocol rule 2.4).
    RenumbersEnter,
    /// Sends no `Leave` once the session is closed (protocol rule 17.4).
    ReliesOnClose,
    /// Stores the draft under the mounted subpath, where no fence looks (protocol rule 17.5).
    DraftsUnderSubpath,
}

impl Variant {
    pub const BROKEN: [Variant; 3] = [Variant::RenumbersEnter, Variant::ReliesOnClose, Variant::DraftsUnderSubpath];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    Enter,
    /// Gets a grant, and stores the draft.
    Write,
    Publish,
    Settle,
    Leave,
    RepeatEnter,
    Unmount,
    Close,
    Expire,
    Fence,
    Scan,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelState {
    log: Vec<ModelEntry>,
    /// The steps taken so far. Each occurs once.
    taken: Vec<Step>,
    /// The visiting node's next step.
    next: Option<Step>,
    has_draft: bool,
    stored: i64,
    has_entered_late: bool,
}

pub struct VisitsModel {
    variant: Variant,
    logs: LogCache<ModelEntry>,
}

impl VisitsModel {
    pub fn new(variant: Variant) -> Self {
        VisitsModel { variant, logs: LogCache::after(world::with_folder(10, Amount::ZERO)) }
    }

    fn is_counted(&self, s: &ModelState) -> bool {
        let counted = row(&self.logs.at(&s.log).state).taken().bytes;
        if s.taken.contains(&Step::Scan) { s.stored == counted } else { s.stored <= counted }
    }

    fn leaves_nothing(&self, s: &ModelState) -> bool {
        let state = &self.logs.at(&s.log).state;
        (s.next.is_some() || state.visits().next().is_none()) && (has_actions(self, s) || row(state).holders.is_empty())
    }
}

impl Model for VisitsModel {
    impl_transitions!();

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("all is counted, and exactly so after a scan", Self::is_counted),
            Property::always("no visit is left behind", Self::leaves_nothing),
            Property::always("no ended session enters", |_, s: &ModelState| !s.has_entered_late),
            Property::always("the state's invariants", |model: &Self, s: &ModelState| {
                invariant::holders_count_sessions(&model.logs.at(&s.log).state).is_ok()
            }),
            Property::sometimes("a late publish fails", |_, s: &ModelState| {
                s.taken.contains(&Step::Publish) && s.stored == 0
            }),
            Property::sometimes("a scan finds the file", |_, s: &ModelState| {
                s.taken.contains(&Step::Scan) && s.stored > 0
            }),
        ]
    }
}
