//! Searches a model up to a bound and reports the result.

use std::fmt::{self, Debug};
use std::hash::Hash;
use std::time::{Duration, Instant};

use stateright::{Checker, Expectation, HasDiscoveries, Model};

/// Implements the common part of `Model`. The types `ModelState` and `Step` must be in scope, and so must a module
/// `step` with the initial state and the transitions.
macro_rules! impl_transitions {
    () => {
        type State = ModelState;
        type Action = Step;

        fn init_states(&self) -> Vec<ModelState> {
            vec![step::begin(self)]
        }

        fn actions(&self, s: &ModelState, steps: &mut Vec<Step>) {
            step::possible(self, s, steps);
        }

        fn next_state(&self, s: &ModelState, step: Step) -> Option<ModelState> {
            Some(step::take(self, s, step))
        }
    };
}
pub(crate) use impl_transitions;

/// Returns whether any action is enabled in `state`.
pub fn has_actions<M: Model>(model: &M, state: &M::State) -> bool {
    let mut steps = Vec::new();
    model.actions(state, &mut steps);
    !steps.is_empty()
}

/// The limits of a search. It stops at the first one that it reaches.
#[derive(Clone, Copy, Debug)]
pub struct Bound {
    pub depth: Option<usize>,
    /// The maximum number of states to generate, including duplicates.
    pub states: Option<usize>,
    pub time: Duration,
}

impl Default for Bound {
    fn default() -> Self {
        Bound { depth: None, states: None, time: Duration::from_secs(1_800) }
    }
}

impl Bound {
    /// Returns the bound for routine test runs, which stop after `states` states. `FLOTILLA_CHECK=deep` removes that
    /// limit.
    pub fn for_gate(states: usize) -> Self {
        let deep = std::env::var("FLOTILLA_CHECK").is_ok_and(|how| how == "deep");
        let time = Duration::from_secs(if deep { 3_600 } else { 1_800 });
        Bound { states: (!deep).then_some(states), time, ..Bound::default() }
    }
}

/// The result of a search.
#[derive(Debug)]
pub struct SearchReport {
    pub name: String,
    pub states: usize,
    pub unique: usize,
    pub depth: usize,
    pub took: Duration,
    /// The property that does not hold, with the steps that lead there.
    pub violation: Option<(&'static str, Vec<String>)>,
    /// The `sometimes` properties that were never reached. The search proves nothing about those situations.
    pub unseen: Vec<&'static str>,
    /// Whether every state within the model's own bounds was visited.
    pub complete: bool,
    /// Whether the search timed out before it reached a requested bound.
    pub timed_out: bool,
}

/// Searches breadth first, and stops at the first violation.
pub fn explore<M>(name: &str, model: M, bound: Bound) -> SearchReport
where
    M: Model + Send + Sync + 'static,
    M::State: Hash + Send + Sync + Clone + PartialEq + Debug + 'static,
    M::Action: Clone + PartialEq + Debug,
{
    let began = Instant::now();
    let properties: Vec<_> = model.properties().iter().map(|one| (one.name, one.expectation.clone())).collect();
    let mut builder = model.checker().threads(2).timeout(bound.time).finish_when(HasDiscoveries::AnyFailures);
    if let Some(depth) = bound.depth {
        builder = builder.target_max_depth(depth);
    }
    if let Some(states) = bound.states {
        builder = builder.target_state_count(states);
    }
    let checker = builder.spawn_bfs().join();
    let took = began.elapsed();
    let mut found = checker.discoveries();
    let mut violation = None;
    let mut unseen = Vec::new();
    for (name, expectation) in properties {
        match (expectation, found.remove(name)) {
            (Expectation::Sometimes, None) => unseen.push(name),
            (Expectation::Sometimes, Some(_)) | (_, None) => {}
            (_, Some(path)) => {
                let steps = path.into_actions().iter().map(|action| format!("{action:?}")).collect();
                violation.get_or_insert((name, steps));
            }
        }
    }
    let counted = bound.states.is_some_and(|states| checker.state_count() >= states);
    let deep = bound.depth.is_some_and(|depth| checker.max_depth() >= depth);
    SearchReport {
        name: name.to_owned(),
        states: checker.state_count(),
        unique: checker.unique_state_count(),
        depth: checker.max_depth(),
        took,
        complete: violation.is_none() && !counted && !deep && took < bound.time,
        timed_out: violation.is_none() && !counted && !deep && took >= bound.time,
        violation,
        unseen,
    }
}

impl fmt::Display for SearchReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = match (&self.violation, self.complete) {
            (Some((property, steps)), _) => format!("VIOLATION of \"{property}\" in {} steps", steps.len()),
            (None, true) => "ok, all within the bound".to_owned(),
            (None, false) => "ok as far as searched".to_owned(),
        };
        let seconds = self.took.as_secs_f64();
        write!(
            f,
            "{}: {end}; {} states, {} of them different, depth {}, {seconds:.1} s",
            self.name, self.states, self.unique, self.depth
        )
    }
}

impl SearchReport {
    /// Prints the result, with the steps of any counterexample.
    pub fn print(&self) {
        println!("{self}");
        for step in self.violation.iter().flat_map(|(_, steps)| steps) {
            println!("    {step}");
        }
        for name in &self.unseen {
            println!("    never: {name}");
        }
    }

    /// Asserts that the search reached its bound without a violation, and reached every `sometimes` property.
    pub fn assert_holds(&self) {
        self.print();
        assert!(!self.timed_out, "{}: the search timed out before it reached its bound", self.name);
        assert!(self.violation.is_none(), "{self}");
        assert!(self.unseen.is_empty(), "{}: never met: {:?}", self.name, self.unseen);
    }

    /// Like [`Self::assert_holds`], but allows unreached `sometimes` properties.
    pub fn assert_safe(&self) {
        println!("{self}");
        assert!(!self.timed_out && self.violation.is_none(), "{self}");
    }

    /// Asserts that the search found a violation, as it must for a broken variant.
    pub fn assert_caught(&self) {
        println!("{self}");
        assert!(self.violation.is_some(), "{}: not caught", self.name);
    }
}
