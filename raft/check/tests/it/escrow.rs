//! Model-checks uploads that compete for quota, and checks that each deliberately broken rule is detected.

use std::ops::RangeInclusive;

use flotilla_check::escrow::{Budget, EscrowModel, Variant};
use flotilla_check::explore::{Bound, SearchReport, explore};

const NONE: Budget = Budget { repeats: 0, timeouts: 0, deaths: 0 };
/// Two uploads of three bytes on different nodes, each as (node, size, bytes per write). Only one fits the tests' quota
/// of four bytes.
const TWO: [(u64, i64, i64); 2] = [(1, 3, 3), (2, 3, 3)];
/// Two uploads on one node. The second writes one byte at a time, so it already holds some quota when it is refused.
const ONE_IN_PARTS: [(u64, i64, i64); 2] = [(1, 2, 2), (1, 3, 1)];
/// Two uploads on one node that compete for a quota of two bytes. The first has two pipelined writes. One of them may
/// run while the other waits with part of its quota set aside.
const PIPELINED: [(u64, i64, i64); 2] = [(1, 2, 1), (1, 1, 1)];
/// Two uploads on one node, the first with three pipelined writes, which gives many more interleavings than
/// [`PIPELINED`].
///
/// Both may fail. The first exceeds the quota of two bytes, and the quota that it holds meanwhile can get the second
/// refused.
const PIPELINED_MORE: [(u64, i64, i64); 2] = [(1, 3, 1), (1, 1, 1)];

fn search(
    name: &str,
    variant: Variant,
    budget: Budget,
    limit: i64,
    uploads: &[(u64, i64, i64)],
    succeed: RangeInclusive<usize>,
) -> SearchReport {
    let model = EscrowModel::new(variant, budget, limit, uploads, succeed);
    let bound = if variant == Variant::Product { Bound::for_gate(400_000) } else { Bound::default() };
    explore(&format!("escrow: {name}"), model, bound)
}

#[test]
fn of_two_that_do_not_fit_exactly_one_succeeds() {
    search("two uploads", Variant::Product, NONE, 4, &TWO, 1..=1).assert_holds();
    let budget = Budget { repeats: 1, ..NONE };
    search("two uploads, a repeat", Variant::Product, budget, 4, &TWO, 1..=1).assert_holds();
}

#[test]
fn an_upload_that_is_refused_in_the_middle_gives_all_back() {
    search("one in parts", Variant::Product, NONE, 4, &ONE_IN_PARTS, 1..=1).assert_holds();
}

#[test]
fn a_write_while_an_ask_of_its_upload_waits() {
    search("pipelined writes", Variant::Product, NONE, 2, &PIPELINED, 1..=1).assert_holds();
    // The full search takes 3,851,283 states (155 s). The broken variant is found within 66,000.
    search("more pipelined writes", Variant::Product, NONE, 2, &PIPELINED_MORE, 0..=1).assert_safe();
}

#[test]
fn of_three_of_which_any_two_fit_two_succeed() {
    search("three uploads of a node", Variant::Product, NONE, 4, &[(1, 2, 2), (1, 2, 2), (1, 2, 2)], 2..=2)
        .assert_holds();
}

#[test]
fn waits_that_end_and_nodes_that_die() {
    let budget = Budget { timeouts: 1, ..NONE };
    search("a wait that ends", Variant::Product, budget, 4, &TWO, 1..=1).assert_holds();
    let budget = Budget { deaths: 1, ..NONE };
    search("a node that dies", Variant::Product, budget, 4, &TWO, 1..=1).assert_holds();
}

#[test]
fn every_variant_is_caught() {
    for variant in Variant::BROKEN {
        let budget = match variant {
            Variant::AppliesTwice => Budget { repeats: 1, ..NONE },
            Variant::DeadGrantsAreFree => Budget { deaths: 1, ..NONE },
            _ => NONE,
        };
        // The refused upload must already have written something.
        let (limit, uploads) = match variant {
            Variant::GivesBackBeforeUnlink | Variant::KeepsFailedRoom => (4, &ONE_IN_PARTS[..]),
            Variant::UsesReservedQuota => (2, &PIPELINED[..]),
            _ => (4, &TWO[..]),
        };
        search(&format!("{variant:?}"), variant, budget, limit, uploads, 1..=1).assert_caught();
    }
}
