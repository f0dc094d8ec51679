//! Model-checks renames on a share, and checks that each deliberately broken rule is detected.

use flotilla_check::explore::{Bound, SearchReport, explore};
use flotilla_check::renames::Job::{self, *};
use flotilla_check::renames::RenamesModel;
use flotilla_check::renames::Variant::{self, *};

const JOBS: [[Job; 3]; 5] = [
    [Rename(1), Rename(2), Upload(0)],
    [Rename(1), Rename(1), Upload(1)],
    [PosixRename(1), PosixRename(1), Upload(0)],
    [Rename(1), PosixRename(1), Upload(0)],
    [UploadOnSmb, UploadOnSmb, Rename(1)],
];

fn search(variant: Variant) -> impl Iterator<Item = SearchReport> {
    JOBS.into_iter()
        .map(move |jobs| explore(&format!("renames: {jobs:?}"), RenamesModel { variant, jobs }, Bound::default()))
}

#[test]
fn renames_on_a_share_lose_and_double_no_file() {
    for report in search(Product) {
        report.assert_holds();
    }
}

#[test]
fn each_rule_of_renames_is_needed() {
    let of_jobs = [LinksAndUnlinks, ChecksAndRenames, TrustsTheTarget, RenamesOverOpenFile];
    let of_fence = [FenceDeletes, FenceIgnoresTarget, FenceLeavesSideName];

    for variant in of_jobs.into_iter().chain(of_fence) {
        assert!(search(variant).any(|report| report.violation.is_some()), "{variant:?}");
    }
}
