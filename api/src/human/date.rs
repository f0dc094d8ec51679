//! Parses and formats timestamps, which are dates or milliseconds since 1970.

use std::ops::Range;

use flotilla_auth::text::check_length;
use flotilla_auth::utc;
pub use flotilla_auth::utc::display;
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

/// The smallest number accepted as milliseconds. A smaller one is probably seconds, or a date without hyphens.
const MIN_TIMESTAMP_MS: u64 = 100_000_000_000;
const DAY_MS: u64 = 86_400_000;

/// Parses `2027-01-31` (the end of that day), `2027-01-31 18:00` (UTC) or `2027-01-31T18:00:00+01:00` into milliseconds
/// since 1970. `never` is 0.
pub fn parse(text: &str) -> Result<u64, String> {
    check_length(text)?;
    let text = text.trim();
    if text.eq_ignore_ascii_case("never") || text == "0" {
        return Ok(0);
    }
    if let Ok(ms) = text.parse::<u64>()
        && ms >= MIN_TIMESTAMP_MS
    {
        return Ok(ms);
    }
    let unreadable = || {
        format!(
            "{text:?} is not a date: write 2027-01-31 (the whole day, UTC), \"2027-01-31 18:00\" (UTC), \
             2027-01-31T18:00:00+01:00, or never"
        )
    };

    // The library also reads 20270131, which may be a count, and the name of a zone, which would be dropped here.
    if text.get(4..5) != Some("-") || text.contains('[') {
        return Err(unreadable());
    }

    let compact = text.replace(" +", "+").replace(" -", "-");
    let pieces = Pieces::parse(&compact).map_err(|_| unreadable())?;
    let time = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let ms = utc::to_ms(time, pieces.to_numeric_offset().unwrap_or(Offset::UTC));
    let ms = u64::try_from(ms).map_err(|_| unreadable())?;
    Ok(if pieces.time().is_none() { ms + DAY_MS - 1 } else { ms - ms % 1_000 })
}

/// Like [`parse`], but a bare date means the start of that day.
pub fn parse_beginning(text: &str) -> Result<u64, String> {
    let is_date = text.trim().len() == "2027-01-31".len();
    parse(text).map(|ms| if is_date { ms - ms % DAY_MS } else { ms })
}

/// Parses the start of a range in the past: a date as in [`parse_beginning`], `now`, `today`, `yesterday`, or an age
/// such as `30m`, `2h` or `7d`. Days are in UTC.
pub fn parse_from(text: &str) -> Result<u64, String> {
    parse_past(text, crate::clock::wall_ms()).map(|span| span.start)
}

/// Like [`parse_from`], for the exclusive end of a range. A day ends at the following midnight.
pub fn parse_until(text: &str) -> Result<u64, String> {
    parse_past(text, crate::clock::wall_ms()).map(|span| span.end)
}

/// Fails if no time lies in the range. An `until` of 0 sets no end.
pub fn check_range(from: u64, until: u64) -> Result<(), String> {
    if until != 0 && until <= from {
        return Err(format!("the range is empty: it begins at {} and ends at {}", display(from), display(until)));
    }
    Ok(())
}

/// Returns the span that a text names: a whole day, or an empty span at one moment.
fn parse_past(text: &str, now: u64) -> Result<Range<u64>, String> {
    check_length(text)?;
    let today = now - now % DAY_MS;
    let word = text.trim().to_ascii_lowercase();
    if let Some(age) = age_ms(text.trim()) {
        // The result is never 0, which means "no bound".
        let moment = now.saturating_sub(age).max(1);
        return Ok(moment..moment);
    }
    match (word.as_str(), parse_beginning(text), parse(text)) {
        ("now", ..) => Ok(now..now),
        ("today", ..) => Ok(today..today + DAY_MS),
        ("yesterday", ..) => Ok(today.saturating_sub(DAY_MS)..today),
        (_, Ok(first), Ok(last)) => Ok(first..last + u64::from(first < last)),
        _ => Err(format!(
            "{text:?} is not a date: write 2027-01-31 (the whole day, UTC), \"2027-01-31 18:00\" (UTC), \
             2027-01-31T18:00:00+01:00, now, today, yesterday, or an age such as 30m, 2h or 7d"
        )),
    }
}

/// Parses a duration such as `30m`, `2h` or `7d`.
pub(crate) fn age_ms(text: &str) -> Option<u64> {
    let (count, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit())?);
    let units = [("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", DAY_MS)];
    let (_, unit_ms) = units.into_iter().find(|(name, _)| *name == unit)?;
    Some(count.parse::<u64>().ok()?.saturating_mul(unit_ms))
}

/// Parses a duration such as `30s`, `5m` or `12h` into a count of `unit` seconds. A bare number is that count.
pub fn parse_span(text: &str, unit: u64) -> Result<u32, String> {
    check_length(text)?;
    let whole = age_ms(&text.replace(' ', "")).filter(|ms| ms % (unit * 1_000) == 0).map(|ms| ms / (unit * 1_000));
    let count = whole.and_then(|count| count.try_into().ok()).or_else(|| text.trim().parse().ok());
    count.ok_or_else(|| {
        format!(
            "{text:?} is no duration here: write {}",
            if unit > 1 { "whole hours, such as 12h or 2d" } else { "one such as 30s or 5m" }
        )
    })
}

/// Formats a timestamp as RFC 3339, to the second.
pub fn rfc3339(ms: u64) -> String {
    utc::rfc3339(utc::of_ms(ms))
}

#[cfg(test)]
mod tests {
    use super::{DAY_MS, display, parse, parse_past};

    proptest::proptest! {
        #[test]
        fn past_times_count_back_from_now_and_are_no_expiry_dates(
            now in 1_000_000_000_000..4_000_000_000_000_u64,
            count in 0..10_000_u64,
            junk in "[0-9]{0,22}[smhdä +-]{0,3}",
        ) {
            for (unit, ms) in [("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", DAY_MS)] {
                let (age, then) = (format!("{count}{unit}"), now - count * ms);
                assert_eq!(parse_past(&age, now), Ok(then..then));
                assert!(parse(&age).is_err() && parse_past(&format!("+{age}"), now).is_err());
            }
            for (word, then) in [("Today", now), (" yesterday", now - DAY_MS)] {
                assert_eq!(parse_past(word, now), parse_past(&display(then)[..10], now));
                assert!(parse_past(word, now).unwrap().contains(&then));
            }
            assert!(junk.trim() == "0" || parse_past(&junk, now) != Ok(0..0));
        }
    }

    #[test]
    fn dates_are_read_as_people_write_them() {
        let noon = 1_801_310_400_000;
        let same = [
            "2027-01-30 12:00",
            "2027-01-30 12:00:00",
            "2027-01-30T12:00Z",
            "2027-01-30t12:00:00z",
            " 2027-01-30T13:00+01:00 ",
            "2027-01-30T13:00:00.250+01:00",
            "2027-01-30 07:00:00 -0500",
            "1801310400000",
        ];
        for text in same {
            assert_eq!(parse(text), Ok(noon), "{text}");
        }
        assert_eq!(display(noon), "2027-01-30 12:00:00 UTC");
        assert_eq!(display(parse("2027-01-30").expect("a day")), "2027-01-30 23:59:59 UTC");
        assert_eq!(display(parse("9999-12-31").expect("the last day")), "9999-12-31 23:59:59 UTC");
        assert_eq!((parse("never"), parse("0")), (Ok(0), Ok(0)));
    }

    #[test]
    fn what_may_mean_two_days_is_refused_with_the_right_way_to_write_it() {
        let other = [
            "31.01.2027",
            "01/02/2027",
            "20270131",
            "1801310400",
            "2027-02-30",
            "2027-1-5",
            "2027-01-30T13:00[Europe/Berlin]",
            "tomorrow",
            "",
            "ä".repeat(9).as_str(),
        ]
        .map(str::to_owned);
        for text in other {
            let message = parse(&text).expect_err("no date");
            assert!(message.contains("write 2027-01-31"), "{text}: {message}");
        }
    }
}
