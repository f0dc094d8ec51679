//! Model-checks folders that users on two nodes share (protocol section 17).

use flotilla_check::credits::{self, CreditsModel, OperationKind, Storage};
use flotilla_check::escrow::{self, Budget, EscrowModel};
use flotilla_check::explore::{Bound, explore};
use flotilla_check::visits::{Variant, VisitsModel};

#[test]
fn of_two_users_without_a_quota_exactly_one_fits_into_the_folder() {
    let budget = Budget { repeats: 0, timeouts: 0, deaths: 0 };
    let model = EscrowModel::new(escrow::Variant::Product, budget, 10, &[(1, 6, 6), (2, 6, 6)], 1..=1).in_folder();
    explore("folders: 6 and 6 into 10", model, Bound::for_gate(150_000)).assert_holds();
}

#[test]
fn a_file_that_one_user_removes_and_another_replaces_is_credited_once() {
    let search = |variant, storage| {
        let operations = [(0, OperationKind::Replace(1, 1)), (1, OperationKind::Remove(1))];
        let model = CreditsModel::new(variant, storage, false, &operations).in_folder();
        explore(&format!("folders: {variant:?}, {storage:?}"), model, Bound::for_gate(150_000))
    };
    search(credits::Variant::Product, Storage::Exchanges).assert_holds();
    search(credits::Variant::Product, Storage::Links).assert_holds();
    search(credits::Variant::StatsBeforeTheCapture, Storage::Exchanges).assert_caught();
}

#[test]
fn a_visit_that_is_late_repeated_or_frozen_leaves_nothing_uncounted() {
    explore("folders: a visit", VisitsModel::new(Variant::Product), Bound::default()).assert_holds();
    for variant in Variant::BROKEN {
        explore(&format!("folders: {variant:?}"), VisitsModel::new(variant), Bound::default()).assert_caught();
    }
}
