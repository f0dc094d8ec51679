//! Random simulations ("games") of quota accounting, in which nodes write, fail, crash, pause, resume and scan.
//!
//! The simulation tracks the real file sizes and unfinished uploads independently of the account. After every log
//! entry, the real usage of a limited account must exceed neither its limit nor its recorded count. Once all activity
//! has ended, usage and count must be equal.

mod game;
mod process;

use std::panic::{AssertUnwindSafe, catch_unwind};

use game::{BROKEN, Game, Rules, Seen};

fn play(rules: Rules, seeds: std::ops::Range<u64>, steps: u64) -> Seen {
    let mut seen = Seen::default();
    for seed in seeds {
        let mut game = Game::new(seed, rules);
        for _ in 0..steps {
            game.step();
        }
        game.come_to_rest();
        seen.add(game.seen);
    }
    println!("{seen:?}");
    seen
}

#[test]
fn a_fixed_limit_is_never_passed_and_what_is_stored_is_never_under_counted() {
    let seen = play(Rules::of(40, 0), 0..180, 10_000);
    assert!(seen.commands > 170_000 && seen.refused > 1_000 && seen.waits_granted > 1_000, "{seen:?}");
}

#[test]
fn a_limit_of_files_is_never_passed() {
    let seen = play(Rules::of(0, 5), 100..130, 5_000);
    assert!(seen.refused > 300 && seen.waits_granted > 300, "{seen:?}");
    play(Rules::of(60, 6).dying(), 200..230, 5_000);
}

#[test]
fn nodes_that_die_crash_thaw_and_settle_late_leave_nothing_uncounted() {
    let seen = play(Rules::of(40, 0).dying(), 1_000..1_450, 10_000);
    assert!(seen.commands > 440_000 && seen.late > 300 && seen.fenced > 300 && seen.scans > 300, "{seen:?}");
}

#[test]
fn limits_that_come_go_rise_and_fall_leave_nothing_uncounted() {
    let seen = play(Rules::of(40, 0).changing(), 2_000..2_130, 10_000);
    assert!(seen.confirmed > 500, "{seen:?}");
    let seen = play(Rules::of(40, 0).dying().changing(), 3_000..3_220, 10_000);
    assert!(seen.confirmed > 300 && seen.late > 100 && seen.scans > 100, "{seen:?}");
}

#[test]
fn scans_of_an_account_in_use_leave_nothing_uncounted() {
    let seen = play(Rules::of(150, 0).live(), 4_000..4_150, 10_000);
    assert!(seen.live_scans > 500 && seen.disturbed > 500 && seen.tried_out > 50 && seen.exact > 150, "{seen:?}");
    assert!(seen.grown > 2_000 && seen.shrunk > 500 && seen.renamed > 1_000, "{seen:?}");
    let seen = play(Rules::of(150, 0).live().dying(), 5_000..5_150, 10_000);
    assert!(seen.live_scans > 300 && seen.fenced > 100 && seen.late > 100, "{seen:?}");
    play(Rules::of(150, 12).live().dying().changing(), 6_000..6_100, 10_000);
    let seen = play(Rules::of(1_000, 0).scans_only(), 7_000..7_300, 6_000);
    assert!(seen.live_scans > 5_000 && seen.exact > 1_000, "{seen:?}");
}

#[test]
fn guests_on_three_nodes_keep_the_limit_of_a_folder_and_leave_nothing_uncounted() {
    let seen = play(Rules::of(40, 0).in_folder(), 8_000..8_020, 10_000);
    assert!(seen.refused > 100 && seen.waits_granted > 100 && seen.replaced > 50, "{seen:?}");
    let seen = play(Rules::of(40, 0).in_folder().dying(), 8_100..8_130, 10_000);
    assert!(seen.late > 15 && seen.fenced > 15 && seen.scans > 15, "{seen:?}");
    let seen = play(Rules::of(150, 0).in_folder().live().dying().changing(), 8_200..8_230, 10_000);
    assert!(seen.confirmed > 15 && seen.live_scans > 15, "{seen:?}");
}

/// Breaks each rule for scanning an account in use, one at a time, and expects a simulation to fail. Some failures need
/// a rare sequence of steps, so their search starts near a known seed.
#[test]
fn every_broken_rule_of_the_live_scan_is_caught() {
    for (broken, first) in BROKEN {
        let rules = Rules::of(1_000, 0).scans_only().broken(broken);
        let caught = (first..first + 300).find(|seed| {
            let game = AssertUnwindSafe(|| _ = play(rules, *seed..seed + 1, 6_000));
            catch_unwind(game).is_err()
        });
        println!("{broken:?}: game {caught:?}");
        assert!(caught.is_some(), "{broken:?} was not caught in 300 games");
    }
}
