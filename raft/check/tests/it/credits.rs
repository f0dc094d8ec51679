//! Model-checks how removed files free their quota, and checks that each deliberately broken rule is detected.

use flotilla_check::credits::{CreditsModel, OperationKind, Storage, Variant};
use flotilla_check::explore::{Bound, SearchReport, explore};

const NAME: u8 = 1;
const SECOND: u8 = 2;
const BOTH_REPLACE: &[(usize, OperationKind)] =
    &[(0, OperationKind::Replace(NAME, 1)), (1, OperationKind::Replace(NAME, 1))];
const REPLACE_AND_REMOVE: &[(usize, OperationKind)] =
    &[(0, OperationKind::Replace(NAME, 1)), (1, OperationKind::Remove(NAME))];
const REPLACE_AND_REMOVE_TWICE: &[(usize, OperationKind)] =
    &[(0, OperationKind::Replace(NAME, 1)), (1, OperationKind::Remove(NAME)), (1, OperationKind::Remove(NAME))];
const REMOVE_BOTH_NAMES: &[(usize, OperationKind)] =
    &[(0, OperationKind::Remove(NAME)), (1, OperationKind::Remove(SECOND))];

fn search(name: &str, model: CreditsModel) -> SearchReport {
    let bound = if model.variant == Variant::Product { Bound::for_gate(2_500_000) } else { Bound::default() };
    explore(&format!("credits: {name}"), model, bound)
}

#[test]
fn one_replaces_what_the_other_removes() {
    for storage in [Storage::Exchanges, Storage::Links] {
        let model = CreditsModel::new(Variant::Product, storage, false, REPLACE_AND_REMOVE_TWICE);
        search(&format!("replaced and removed twice, {storage:?}"), model).assert_holds();
    }
}

#[test]
fn links_that_are_seen_late_give_no_second_credit() {
    let model = CreditsModel::new(Variant::Product, Storage::LinksSeenLate, false, BOTH_REPLACE);
    search(
        "both replace, LinksSeenLate, names kept and forgotten",
        CreditsModel { progress_reports: 1, linked: true, ..model },
    )
    .assert_holds();
}

#[test]
fn both_nodes_replace_the_file() {
    let model = CreditsModel::new(Variant::Product, Storage::Links, false, BOTH_REPLACE);
    search("both replace, Links", model).assert_holds();
}

#[test]
fn a_file_with_two_names_is_credited_with_the_last() {
    let model = CreditsModel::new(Variant::Product, Storage::Exchanges, true, REMOVE_BOTH_NAMES);
    search("two names, repeats", CreditsModel { repeats: 2, ..model }).assert_holds();
}

#[test]
fn every_variant_is_caught() {
    let cases = [
        (Variant::StatsBeforeTheCapture, Storage::Exchanges, false, REPLACE_AND_REMOVE),
        (Variant::IgnoresLinks, Storage::Exchanges, true, REMOVE_BOTH_NAMES),
        (Variant::OmitsMeasurement, Storage::LinksSeenLate, false, BOTH_REPLACE),
        (Variant::ReportsAfterCapture, Storage::LinksSeenLate, false, BOTH_REPLACE),
        (Variant::NamesWithoutBirth, Storage::Exchanges, false, REPLACE_AND_REMOVE_TWICE),
        (Variant::KeepsCapturedFile, Storage::Exchanges, false, REPLACE_AND_REMOVE),
    ];
    assert_eq!(cases.map(|case| case.0), Variant::BROKEN);
    for (variant, storage, second, operations) in cases {
        let model = CreditsModel::new(variant, storage, second, operations);
        let progress_reports = u8::from(storage == Storage::LinksSeenLate);
        search(&format!("{variant:?}"), CreditsModel { progress_reports, linked: progress_reports > 0, ..model })
            .assert_caught();
    }
}
