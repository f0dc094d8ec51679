//! Parses expiry dates into milliseconds since 1970, where 0 means never. A time without a zone is UTC, and a date
//! without a time means the end of that day.

use anyhow::{Context, Result, bail, ensure};
use flotilla_auth::utc;
use jiff::fmt::strtime::{self, BrokenDownTime};
use jiff::tz::Offset;

use crate::mapping::DateOrder;

const DAY_MS: i64 = 86_400_000;
/// The day number of 1970-01-01 in spreadsheets, which count from 1899-12-30.
const SPREADSHEET_1970: f64 = 25_569.0;

const DAYS: [&str; 17] = [
    "%Y-%m-%d",
    "%Y/%m/%d",
    "%Y.%m.%d",
    "%Y%m%d",
    "%d.%m.%Y",
    "%d %B %Y",
    "%d-%B-%Y",
    "%B %d, %Y",
    "%B %d %Y",
    "%A, %B %d, %Y",
    "%a, %B %d, %Y",
    "%d %b %Y",
    "%d-%b-%Y",
    "%b %d, %Y",
    "%b %d %Y",
    "%A, %b %d, %Y",
    "%a, %b %d, %Y",
];
const DAY_FIRST: [&str; 2] = ["%d/%m/%Y", "%d-%m-%Y"];
const MONTH_FIRST: [&str; 2] = ["%m/%d/%Y", "%m-%d-%Y"];
const TIMES: [&str; 6] = [" %H:%M:%S%.f", "T%H:%M:%S%.f", " %H:%M", "T%H:%M", " %I:%M:%S %p", " %I:%M %p"];
const ZONES: [&str; 5] = ["", " %:::z", " %z", " Z", " z"];

pub(crate) fn read(text: &str, unit: Option<&str>, order: Option<DateOrder>) -> Result<u64> {
    // Tables express "never" with the earliest or latest date of their type.
    let is_extreme = ["0000-", "0001-01-01", "9999-12-31"].iter().any(|day| text.starts_with(day));
    if is_extreme || super::is_among(text, &["", "0", "-1", "never", "infinity"]) {
        return Ok(0);
    }
    let ms = match text.parse::<f64>() {
        Ok(number) if number.is_finite() && (unit.is_some() || text.len() != "20270131".len()) => {
            from_number(number, unit)?
        }
        _ => from_text(text, order)?,
    };
    // A date before 1970 has expired too.
    Ok(u64::try_from(ms).unwrap_or(1))
}

pub(crate) fn now() -> u64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64)
}

pub(crate) fn has_passed(ms: u64) -> bool {
    (1..=now()).contains(&ms)
}

/// Returns whether the date on which an account opens is still to come.
pub(crate) fn is_pending(text: &str, unit: Option<&str>, order: Option<DateOrder>) -> Result<bool> {
    // These mean "no limit" in an expiry. A lockout with such an end lasts for ever.
    let never_comes = text.starts_with("9999-12-31") || super::is_among(text, &["-1", "never", "infinity"]);
    Ok(never_comes || read(text, unit, order)? > now())
}

/// Returns whether `text` is a date, and no bare number.
pub(crate) fn is_date(text: &str) -> bool {
    let fits = |order| from_text(text, Some(order)).is_ok();
    text.parse::<f64>().is_err() && (fits(DateOrder::Dmy) || fits(DateOrder::Mdy))
}

/// Returns whether `text` is a date more than two days from now. The margin keeps a current timestamp from another time
/// zone from counting as a future date.
pub(crate) fn is_in_future(text: &str) -> bool {
    let is_ahead = |order| read(text, None, Some(order)).ok().map(|ms| ms > now() + 2 * DAY_MS as u64);
    // Every format has a four-digit year, so this cheap test avoids parsing most texts.
    text.contains("20")
        && text.parse::<f64>().is_err()
        && [DateOrder::Dmy, DateOrder::Mdy].into_iter().filter_map(is_ahead).min() == Some(true)
}

fn from_number(number: f64, unit: Option<&str>) -> Result<i64> {
    let days = |days: f64| (days * DAY_MS as f64).round() as i64;
    Ok(match unit {
        Some("ms") => number as i64,
        Some("s") => (number * 1e3) as i64,
        Some("days") => days(number),
        Some("spreadsheet") if number.fract() == 0.0 => days(number + 1.0 - SPREADSHEET_1970).saturating_sub(1),
        Some("spreadsheet") => days(number - SPREADSHEET_1970),
        None if (1e11..1e13).contains(&number) => number as i64,
        None if (1e8..1e10).contains(&number) => (number * 1e3) as i64,
        _ => bail!(
            "\"{number}\" is not a date without its unit: say --unit FIELD=s, or ms, days (since 1970), spreadsheet"
        ),
    })
}

fn from_text(text: &str, order: Option<DateOrder>) -> Result<i64> {
    // Java, .NET and spreadsheets write no-break spaces and a typographic minus, which the library does not read.
    let plain = text.replace(char::is_whitespace, " ").replace('\u{2212}', "-");
    let as_any = |days: &[&str]| days.iter().find_map(|day| as_format(plain.trim_end_matches(" UTC"), day));
    let found = match (as_any(&DAYS), order) {
        (Some(ms), _) => Some(ms),
        (None, Some(DateOrder::Dmy)) => as_any(&DAY_FIRST),
        (None, Some(DateOrder::Mdy)) => as_any(&MONTH_FIRST),
        (None, None) => {
            let (one, other) = (as_any(&DAY_FIRST), as_any(&MONTH_FIRST));
            ensure!(
                one.zip(other).is_none_or(|(one, other)| one == other),
                "{text:?} is ambiguous: say --date-order dmy or mdy"
            );
            one.or(other)
        }
    };
    found.with_context(|| format!("{text:?} is not a date with a year of four digits, such as 2027-01-31"))
}

fn as_format(text: &str, day: &str) -> Option<i64> {
    let (parsed, length) = BrokenDownTime::parse_prefix(day, text).ok()?;
    let date = parsed.to_date().ok().filter(|date| date.year() >= 1000)?;
    let rest = &text[length..];
    if rest.is_empty() {
        return Some(utc::to_ms(date.into(), Offset::UTC) + DAY_MS - 1);
    }

    let mut formats = TIMES.iter().flat_map(|time| ZONES.map(|zone| format!("{time}{zone}")));
    let time = formats.find_map(|format| strtime::parse(format, rest).ok())?;
    Some(utc::to_ms(date.to_datetime(time.to_time().ok()?), time.offset().unwrap_or(Offset::UTC)))
}
