//! Tests the dates in a deadline's patterns for names.

use flotilla_model::{AutomationSpec, CalendarDate, Deadline, Trigger, rights, with_dates};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

fn in_january(days_before: u8) -> Option<CalendarDate> {
    Some(CalendarDate { year: 2027, month: 1, day: 14 - days_before })
}

#[test]
fn a_placeholder_has_the_usual_spellings_and_other_text_stays() {
    for (pattern, filled) in [
        ("p-%date%.csv", Some("p-2027-01-14.csv")),
        ("P%DATE:YYYYMMDD%*", Some("p20270114*")),
        ("%date:DD.MM.YYYY%", Some("14.01.2027")),
        ("%date-7:yy_mm_dd%-%date%", Some("27_01_07-2027-01-14")),
        ("100%dates-%date-1%", Some("100%dates-2027-01-13")),
        ("%date:%", None),
        ("%date:YYYYMMMDD%", None),
        ("%date+1%", None),
        ("%date", None),
    ] {
        assert_eq!(with_dates(pattern, in_january).as_deref(), filled, "{pattern}");
    }
}

#[test]
fn only_a_deadline_fills_in_its_date_and_a_pattern_still_matches_its_own_text() {
    let names = vec!["p-*".into(), "q-%date%".into(), "!p-%date-1%".into()];
    let deadline = AutomationSpec { trigger: Trigger::Missing(Deadline::default()), names, ..Default::default() };
    let arrival = AutomationSpec { trigger: Trigger::Arrival, ..deadline.clone() };

    // The columns say whether the path matches on the due date, on any date, and for an arrival.
    for (path, expected) in [
        ("/q-2027-01-14", [true, true, false]),
        ("/q-2027-01-13", [false, true, false]),
        ("/q-yesterday", [false, false, false]),
        ("/q-%date%", [true, true, true]),
        ("/p-2027-01-13", [false, true, true]),
    ] {
        let mismatches = [
            deadline.path_mismatch_on(path.as_bytes(), &in_january),
            deadline.path_mismatch(path.as_bytes()),
            arrival.path_mismatch(path.as_bytes()),
        ];
        assert_eq!(mismatches.map(|why| why.is_none()), expected, "{path}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn the_name_for_one_date_fits_the_pattern_for_any(pattern in "(%date|%date%|%|:|-|1|yy|mm|dd|d|é|\\.){0,12}") {
        let name = with_dates(&pattern, in_january);
        let any = with_dates(&pattern, |_| None);

        prop_assert_eq!(name.is_some(), any.is_some());
        if let Some((name, any)) = name.zip(any) {
            prop_assert!(rights::fits(&any, name.as_bytes()));
        }
    }
}
