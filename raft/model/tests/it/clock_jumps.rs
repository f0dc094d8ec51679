//! Tests the rule for wall times: a jump ahead ages nothing yet, and a time from the future counts as misdated.

use flotilla_model::command::{Command, Renew};
use flotilla_model::event::EventKind;
use flotilla_model::*;

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

/// A state with a log time and a wall clock that the test moves.
struct Clocks {
    state: State,
    time: u64,
    wall: u64,
}

impl Clocks {
    fn new() -> Clocks {
        let state = crate::file_events::logged_in(level::CLOCK_JUMPS).0.state;
        let mut clocks = Clocks { time: state.time().0, wall: 1_000 * DAY, state };
        clocks.pass(0);
        clocks
    }

    fn pass(&mut self, ms: u64) {
        self.time += ms;
        self.wall += ms;

        let command = Command::Renew(Renew { term: 1, leader_clock_ms: self.time, renewals: Vec::new() });
        let commands = vec![Envelope { id: CommandId::Unnumbered, actor: "leader".into(), command }];
        let entry = Entry { time: LogTime(self.time), wall: WallTime(self.wall), commands };
        self.state.apply(self.state.applied_index() + 1, &entry);
    }

    fn steady_days(&self) -> u64 {
        self.state.steady_time(WallTime(self.wall), DAY).0 / DAY
    }
}

#[test]
fn a_jump_ahead_counts_only_after_it_has_stood_for_a_day() {
    let mut clocks = Clocks::new();

    clocks.wall += 15 * DAY;
    assert_eq!(clocks.steady_days(), 1_000);
    clocks.pass(HOUR);
    assert_eq!((clocks.steady_days(), clocks.state.clock_jump_ms(DAY)), (1_000, 15 * DAY));

    clocks.pass(DAY);
    assert_eq!((clocks.steady_days(), clocks.state.clock_jump_ms(DAY)), (1_016, 0));
}

#[test]
fn a_clock_that_is_set_right_leaves_no_jump_and_its_dates_are_misdated() {
    let mut clocks = Clocks::new();
    clocks.wall += 15 * DAY;
    clocks.pass(HOUR);
    let dated = clocks.wall;

    // A node whose own clock is behind must not doubt the leader's dates.
    assert!(!clocks.state.is_misdated(dated, WallTime(1_000 * DAY)));

    clocks.wall -= 15 * DAY;
    clocks.pass(HOUR);
    let last = clocks.state.events_in(0..=u64::MAX).next_back().unwrap();
    assert_eq!(last.fact, EventKind::ClockSetBack { by_ms: 15 * DAY });
    assert_eq!((clocks.steady_days(), clocks.state.clock_jump_ms(DAY)), (1_000, 0));
    assert!(clocks.state.is_misdated(dated, WallTime(clocks.wall)));
}

#[test]
fn only_a_jump_of_its_size_undoes_a_setback() {
    let mut clocks = Clocks::new();
    clocks.wall += 15 * DAY;
    clocks.pass(HOUR);

    clocks.wall -= 2 * DAY;
    clocks.pass(0);
    let set_to = WallTime(clocks.wall);
    assert_eq!(clocks.state.clock_was_behind_until(set_to, 2 * DAY), None);

    clocks.wall += HOUR;
    clocks.pass(HOUR);
    assert_eq!(clocks.state.clock_was_behind_until(set_to, 2 * DAY), None);

    let shown = WallTime(clocks.wall);
    clocks.wall += 2 * DAY;
    assert!(clocks.state.has_unrecorded_jump(WallTime(clocks.wall)));
    clocks.pass(0);
    assert!(!clocks.state.has_unrecorded_jump(WallTime(clocks.wall)));
    assert_eq!(clocks.state.clock_was_behind_until(set_to, 2 * DAY), Some(shown));
}
