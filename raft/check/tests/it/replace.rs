//! Model-checks resuming an interrupted overwrite, and checks that each deliberately broken rule is detected.

use flotilla_check::explore::{Bound, SearchReport, explore};
use flotilla_check::replace::ReplaceModel;
use flotilla_check::replace::Variant::{self, *};

fn search(variant: Variant) -> impl Iterator<Item = SearchReport> {
    (1..=4).map(move |old_size| {
        explore(&format!("replace {old_size} blocks"), ReplaceModel { variant, old_size }, Bound::default())
    })
}

#[test]
fn a_resumed_replacement_never_joins_two_files() {
    search(Product).for_each(|found| found.assert_holds());
}

#[test]
fn each_rule_of_replacements_is_needed() {
    for variant in [NotesLate, ForgetsWithPart, ForgetsBeforePublish, PublishesWithLength, IgnoresShownSize] {
        assert!(search(variant).any(|found| found.violation.is_some()), "{variant:?}");
    }
}
