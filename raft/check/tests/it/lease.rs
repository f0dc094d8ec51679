//! Model-checks lease renewal and expiry, and checks that each deliberately broken rule is detected.

use flotilla_check::explore::{Bound, SearchReport, explore};
use flotilla_check::lease::{Budget, LeaseModel, Rates, Variant};

/// Two sets of clock rates that are up to 1 % off. The first is the worst case: the lease holder's clock is slow, and
/// the leaders' clocks are fast.
const RATES: [Rates; 2] = [Rates::of([990, 1010, 1010]), Rates::of([1010, 990, 1000])];
/// The clock rates when the lease holder's machine is suspended. Only its `CLOCK_BOOTTIME` advances.
const ASLEEP: Rates = Rates { boot: [990, 1010, 1010], raw: [0, 1010, 1010] };
const NONE: Budget = Budget {
    renewals: 0,
    registrations: 0,
    elections: 0,
    snapshots: 0,
    restarts: 0,
    repeats: 0,
    counted: false,
    until_us: 10_000_000,
};

fn search(name: &str, variant: Variant, budget: Budget, rates: &[Rates]) -> SearchReport {
    let bound = if variant == Variant::Product { Bound::for_gate(1_500_000) } else { Bound::default() };
    explore(&format!("lease: {name}"), LeaseModel::new(variant, budget, rates), bound)
}

#[test]
fn renewals_under_two_and_three_leaders() {
    let budget = Budget { renewals: 2, elections: 1, ..NONE };
    search("two renewals, two leaders", Variant::Product, budget, &RATES[..1]).assert_holds();
    let budget = Budget { renewals: 1, elections: 2, ..NONE };
    search("a renewal, three leaders", Variant::Product, budget, &RATES[..1]).assert_holds();
    let budget = Budget { renewals: 1, elections: 1, repeats: 1, ..NONE };
    search("a renewal that is repeated", Variant::Product, budget, &RATES).assert_holds();
}

#[test]
fn clocks_that_run_are_not_taken_for_stopped() {
    let budget = Budget { renewals: 2, counted: true, ..NONE };
    search("two renewals with the leader's count", Variant::Product, budget, &RATES).assert_holds();
}

#[test]
fn a_holder_whose_machine_sleeps() {
    let budget = Budget { renewals: 1, elections: 1, ..NONE };
    search("a renewal, two leaders, a holder that sleeps", Variant::Product, budget, &[ASLEEP]).assert_holds();
}

#[test]
fn snapshots_and_restarts() {
    let budget = Budget { renewals: 2, snapshots: 1, ..NONE };
    search("two renewals, a snapshot", Variant::Product, budget, &RATES).assert_holds();
    let budget = Budget { renewals: 1, elections: 1, snapshots: 1, restarts: 1, ..NONE };
    search("a snapshot, a restart, two leaders", Variant::Product, budget, &RATES[..1]).assert_holds();
}

#[test]
fn registrations() {
    let budget = Budget { renewals: 1, registrations: 1, ..NONE };
    search("a second registration", Variant::Product, budget, &RATES).assert_holds();
    let budget = Budget { registrations: 2, repeats: 1, until_us: 14_000_000, ..NONE };
    search("three registrations, a repeat", Variant::Product, budget, &RATES[..1]).assert_holds();
}

/// Returns search bounds that are large enough to find the violation that `variant` causes.
fn budget_of(variant: Variant) -> Budget {
    match variant {
        Variant::LateRenewalRevives => Budget { renewals: 1, ..NONE },
        Variant::OneDeadlinePerProcess | Variant::RegistersWhileAlive | Variant::RegistrationFromApply => {
            Budget { registrations: 1, until_us: 16_000_000, ..NONE }
        }
        Variant::SnapshotFromLastSend => Budget { renewals: 2, snapshots: 1, ..NONE },
        Variant::RestartKnowsNothing => Budget { renewals: 1, restarts: 1, ..NONE },
        Variant::CountsInMemory => Budget { renewals: 1, elections: 1, ..NONE },
        _ => Budget { renewals: 2, ..NONE },
    }
}

#[test]
fn every_variant_is_caught() {
    for variant in Variant::BROKEN {
        let rates = if variant == Variant::RequiresBothClocks { ASLEEP } else { RATES[0] };
        search(&format!("{variant:?}"), variant, budget_of(variant), &[rates]).assert_caught();
    }
}

/// Leases stay safe if the leader's clock runs a ninth faster than the lease holder's, and the model finds a violation
/// at a seventh. The protocol (promise P1) assumes a difference below 1 %.
#[test]
fn rates_that_differ_by_a_seventh_are_not_covered() {
    let budget = Budget { renewals: 1, ..NONE };
    search("a ninth", Variant::Product, budget, &[Rates::of([900, 1000, 1000]), Rates::of([1000, 1111, 1111])])
        .assert_holds();
    search("a seventh", Variant::Product, budget, &[Rates::of([875, 1000, 1000])]).assert_caught();
}
