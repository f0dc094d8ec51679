//! Model-checks an automation's delivery, and checks that each deliberately broken rule is detected.

use flotilla_check::delivery::Variant::{self, *};
use flotilla_check::delivery::{DeliveryModel, Job, Storage};
use flotilla_check::explore::{Bound, SearchReport, explore};

fn search(variant: Variant, storage: Storage, job: Job) -> SearchReport {
    let name = format!("delivery: {variant:?}, {job:?} on a {storage:?}");
    explore(&name, DeliveryModel { variant, storage, job }, Bound::default())
}

#[test]
fn a_file_is_delivered_once_or_its_doubt_is_reported() {
    for storage in [Storage::Disk, Storage::Share] {
        search(Product, storage, Job::Move).assert_holds();
        search(Product, storage, Job::Rename).assert_holds();
    }
    search(Product, Storage::Store, Job::Move).assert_holds();
}

#[test]
fn each_rule_of_a_delivery_is_needed() {
    let of_place = [WaitsInStaging, WaitsInTarget, ScanRemovesLoggedCopy, TrustsAnyFolder];
    for variant in of_place.into_iter().chain([ComparesBytes, RenamesBeforeLog, DiscardsInheritedCopy]) {
        search(variant, Storage::Disk, Job::Move).assert_caught();
    }

    search(TrustsRestoredCopy, Storage::Share, Job::Move).assert_caught();
    search(TrustsRestoredCopy, Storage::Share, Job::Rename).assert_caught();
    search(RepeatsOnStore, Storage::Store, Job::Move).assert_caught();
}
