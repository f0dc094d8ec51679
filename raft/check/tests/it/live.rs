//! Model-checks usage scans of an account in use, and checks that each deliberately broken rule is detected.

use flotilla_check::explore::{Bound, SearchReport, explore};
use flotilla_check::live::{INITIAL_SIZE, LiveScanModel, OperationKind, Variant};

/// Two concurrent operations on one node: a write up to the file's original size, and a truncation to one byte.
const WRITE_AND_SHRINK: &[(usize, OperationKind)] =
    &[(0, OperationKind::Grow(INITIAL_SIZE)), (0, OperationKind::Shrink(1))];

fn search(name: &str, model: LiveScanModel) -> SearchReport {
    let states = if model.nodes() == 1 { 400_000 } else { 150_000 };
    let bound = if model.variant == Variant::Product { Bound::for_gate(states) } else { Bound::default() };
    explore(&format!("live scan: {name}"), model, bound)
}

fn product(operations: &[(usize, OperationKind)]) -> LiveScanModel {
    LiveScanModel::new(Variant::Product, operations)
}

#[test]
fn an_upload_and_a_remove_during_a_scan() {
    search("an upload, repeats", LiveScanModel { repeats: 2, ..product(&[(0, OperationKind::Upload)]) }).assert_holds();
    search("a remove, repeats", LiveScanModel { repeats: 1, ..product(&[(0, OperationKind::Remove)]) }).assert_holds();
    search("an upload and a remove", product(&[(0, OperationKind::Upload), (0, OperationKind::Remove)])).assert_holds();
    search("an upload and a remove of two nodes", product(&[(0, OperationKind::Upload), (1, OperationKind::Remove)]))
        .assert_safe();
}

#[test]
fn a_rename_during_two_scans() {
    search("a rename, two scans", LiveScanModel { scans: 2, repeats: 1, ..product(&[(0, OperationKind::Rename)]) })
        .assert_holds();
    search("a rename and an upload of two nodes", product(&[(0, OperationKind::Rename), (1, OperationKind::Upload)]))
        .assert_safe();
}

#[test]
fn writes_and_truncations_in_place_during_a_scan() {
    search(
        "a write that grows",
        LiveScanModel { repeats: 2, ..product(&[(0, OperationKind::Grow(INITIAL_SIZE + 1))]) },
    )
    .assert_holds();
    search("a write and a truncation", product(WRITE_AND_SHRINK)).assert_holds();
    let apart = &[(0, OperationKind::Grow(INITIAL_SIZE)), (1, OperationKind::Shrink(1))];
    search("a write and a truncation of two nodes", product(apart)).assert_safe();
}

#[test]
fn a_removed_file_that_is_open() {
    search("an open file is removed", LiveScanModel { scans: 2, ..product(&[(0, OperationKind::RemoveOpen)]) })
        .assert_holds();
    let shortened = &[(0, OperationKind::Shrink(1)), (0, OperationKind::RemoveOpen)];
    search("an open file is shortened and removed", product(shortened)).assert_holds();
}

#[test]
fn a_node_that_dies_during_a_scan() {
    for what in [OperationKind::Upload, OperationKind::Rename, OperationKind::Remove] {
        let model = LiveScanModel { scans: 2, deaths: 1, ..product(&[(0, what)]) };
        search(&format!("a death, {what:?}"), model).assert_holds();
    }
}

#[test]
fn every_variant_is_caught() {
    for variant in Variant::BROKEN {
        let operations: &[(usize, OperationKind)] = match variant {
            Variant::EarlyWalk | Variant::EmptyReport | Variant::NoMarkForLateSettlement => {
                &[(0, OperationKind::Upload)]
            }
            Variant::NoLastStaging => &[(0, OperationKind::Remove)],
            Variant::SilentRename | Variant::SilentMoving => &[(0, OperationKind::Rename)],
            Variant::SilentShrink | Variant::SilentOldWrite | Variant::SilentOldWriting | Variant::KeepsCharged => {
                WRITE_AND_SHRINK
            }
            Variant::SilentHeld | Variant::NamelessOnceHeld => &[(0, OperationKind::RemoveOpen)],
            Variant::StaleCredit => &[(0, OperationKind::Shrink(1)), (0, OperationKind::RemoveOpen)],
            Variant::Product => unreachable!(),
        };
        search(&format!("{variant:?}"), LiveScanModel::new(variant, operations)).assert_caught();
    }
}
