//! Model-checks quota accounting on object stores, and checks that each deliberately broken rule is detected.

use flotilla_check::explore::{Bound, SearchReport, explore};
use flotilla_check::objects::Job::{self, Put, Remove, Rename};
use flotilla_check::objects::ObjectsModel;
use flotilla_check::objects::Variant::{self, *};

const JOBS: [[Job; 3]; 4] =
    [[Put, Remove, Remove], [Put, Put, Remove], [Put, Remove, Rename], [Rename, Rename, Remove]];

fn search(variant: Variant, has_conditions: bool) -> impl Iterator<Item = SearchReport> {
    JOBS.into_iter().map(move |jobs| {
        explore(&format!("objects: {jobs:?}"), ObjectsModel { variant, has_conditions, jobs }, Bound::default())
    })
}

#[test]
fn objects_are_never_under_counted_with_or_without_conditions() {
    search(Product, true).chain(search(Product, false)).for_each(|found| found.assert_holds());
}

#[test]
fn each_rule_of_objects_is_needed() {
    for variant in [
        FreeRename,
        MeasuredAtAnswer,
        CreditsWithoutNames,
        CreditsWithoutAnswer,
        RepeatsPut,
        SettlesBeforeRepeat,
        ScansAtOnce,
    ] {
        // Conditions stand in for names here, since all files have one size.
        assert!(search(variant, variant != CreditsWithoutNames).any(|found| found.violation.is_some()), "{variant:?}");
    }
}
