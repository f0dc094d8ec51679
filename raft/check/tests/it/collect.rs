//! Model-checks partners beside a collector, and checks that each deliberately broken rule is detected.

use flotilla_check::collect::CollectModel;
use flotilla_check::collect::Job::{self, *};
use flotilla_check::collect::Variant::{self, *};
use flotilla_check::explore::{Bound, SearchReport, explore};

const JOBS: [[Job; 3]; 8] = [
    [Append, Append, Archive],
    [Append, Append, Collect],
    [Append, AppendAtSize, Replace],
    [AppendAtSize, AppendAtSize, Collect],
    [Collect, Fetch, Append],
    [Collect, Fetch, Replace],
    [Replace, Resume, Collect],
    [Fetch, Lock, Lock],
];

fn search(variant: Variant) -> Vec<SearchReport> {
    let mut reports = Vec::new();
    for jobs in JOBS {
        for has_old_file in [false, true] {
            let model = CollectModel { variant, jobs, has_old_file };
            reports.push(explore(&format!("collect: {jobs:?}, {has_old_file}"), model, Bound::default()));
        }
    }
    reports
}

#[test]
fn acknowledged_records_stay_whole_until_they_are_collected() {
    for report in search(Product) {
        report.assert_holds();
    }
}

#[test]
fn each_rule_of_appends_and_removals_is_needed() {
    let of_collectors = [RemovesAnyVersion, TakesWithoutLock];
    let of_partners = [IgnoresLostName, AppendsInPlace, CopiesWithoutLock, TakesNameAtClose, Resumes];
    for variant in of_collectors.into_iter().chain(of_partners) {
        assert!(search(variant).iter().any(|report| report.violation.is_some()), "{variant:?}");
    }
}
