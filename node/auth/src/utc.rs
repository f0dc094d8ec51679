//! Converts between Unix time and the calendar in UTC.
//!
//! The `Timestamp` of jiff ends a day before 9999-12-31, which tables and clients use for "never". So these functions
//! use its civil times, which reach that day.

use jiff::SignedDuration;
use jiff::civil::{self, DateTime};
use jiff::tz::Offset;

const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);
/// The forms of a date in HTTP. Senders use the first, and RFC 9110 makes a recipient accept the other two.
const HTTP_FORMATS: [&str; 3] = ["%a, %d %b %Y %T GMT", "%A, %d-%b-%y %T GMT", "%a %b %e %T %Y"];

/// Returns the time that many seconds after 1970 began. A time beyond the calendar becomes its nearest end.
pub fn of_seconds(seconds: i64) -> DateTime {
    EPOCH.saturating_add(SignedDuration::from_secs(seconds))
}

/// Like [`of_seconds`]. The fraction of a second is dropped.
pub fn of_ms(ms: u64) -> DateTime {
    of_seconds((ms / 1_000).cast_signed())
}

/// Returns the milliseconds since 1970 of a time that is `offset` ahead of UTC.
pub fn to_ms(time: DateTime, offset: Offset) -> i64 {
    time.duration_since(EPOCH).as_millis() as i64 - i64::from(offset.seconds()) * 1_000
}

/// Parses a time in UTC by a format of `strptime`, and returns its seconds since 1970.
pub fn parse(format: &str, text: &str) -> Option<i64> {
    Some(DateTime::strptime(format, text).ok()?.duration_since(EPOCH).as_secs())
}

/// Formats milliseconds since 1970 as `2027-01-31 18:00:00 UTC`.
pub fn display(ms: u64) -> String {
    of_ms(ms).strftime("%F %T UTC").to_string()
}

pub fn rfc3339(time: DateTime) -> String {
    time.strftime("%FT%TZ").to_string()
}

pub fn http_date(seconds: i64) -> String {
    of_seconds(seconds).strftime(HTTP_FORMATS[0]).to_string()
}

/// Returns the seconds since 1970 of a date in an HTTP header.
pub fn parse_http_date(text: &str) -> Option<i64> {
    HTTP_FORMATS.iter().find_map(|format| parse(format, text.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_calendar_reaches_its_last_day_and_ends_there() {
        for ms in [253_402_300_799_000, u64::MAX] {
            assert_eq!(display(ms), "9999-12-31 23:59:59 UTC");
        }
        assert_eq!(parse("%F %T", "9999-12-31 23:59:59"), Some(253_402_300_799));
        assert_eq!(of_seconds(i64::MIN), DateTime::MIN);
    }

    #[test]
    fn all_three_forms_of_an_http_date_are_read() {
        for text in ["Sun, 06 Nov 1994 08:49:37 GMT", "Sunday, 06-Nov-94 08:49:37 GMT", "Sun Nov  6 08:49:37 1994"] {
            assert_eq!(parse_http_date(text), Some(784_111_777), "{text}");
        }
        assert_eq!(http_date(784_111_777), "Sun, 06 Nov 1994 08:49:37 GMT");
        assert_eq!(parse_http_date("Sun, 06 Nov 1994 08:49:37 CET"), None);
    }
}
