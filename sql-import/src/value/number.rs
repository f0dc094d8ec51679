//! Parses limits on counts, sizes and transfer rates. An empty cell, 0 and -1 all mean no limit.

use anyhow::{Context, Result, bail, ensure};
use flotilla_auth::number::{MIN_BARE_BYTES, ungrouped};
use flotilla_auth::size::{KILOBYTE, rate_in};

pub(crate) const UNIT_HINT: &str = "may be bytes or megabytes: say --unit quota_size=MiB, or =B";

/// Returns the number of bytes in `unit`. `M`, `MB` and `MiB` all mean 1024 × 1024, as in other servers, so an imported
/// quota is never smaller than the original.
fn bytes_of_unit(unit: &str) -> Option<u64> {
    let unit = unit.to_ascii_uppercase();
    let prefix = unit.strip_suffix("IB").or(unit.strip_suffix('B')).unwrap_or(&unit);
    ["", "K", "M", "G", "T"].iter().position(|known| *known == prefix).map(|power| 1 << (10 * power))
}

pub(crate) fn count(text: &str) -> Result<u64> {
    let number = limit(text, true)?;
    ensure!(number.fract() == 0.0, "{text:?} is not a whole number");
    whole(number)
}

/// Parses a size into bytes. A unit in the cell overrides the column's.
pub(crate) fn size(text: &str, unit: Option<&str>) -> Result<u64> {
    bytes(text, unit, bytes_of_unit)
}

fn bytes(text: &str, unit: Option<&str>, bytes_of_unit: fn(&str) -> Option<u64>) -> Result<u64> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    let has_own = digits.contains(char::is_numeric) && digits.len() < text.len();
    let (digits, unit) = if has_own { (digits.trim_end(), Some(&text[digits.len()..])) } else { (text, unit) };
    let factor = unit.map_or(Ok(1), |unit| {
        bytes_of_unit(unit).with_context(|| format!("{unit:?} is not a unit: B, KiB, MiB, GiB, TiB"))
    })?;
    let number = limit(digits, factor == 1)?;
    ensure!(unit.is_some() || !is_doubtful_size(text), "{text:?} {UNIT_HINT}");
    whole(number * factor as f64)
}

/// Parses a positive number that has no unit suffix. Returns `None` for any other text.
pub(crate) fn bare(text: &str) -> Option<f64> {
    limit(text, true).ok().filter(|number| *number > 0.0)
}

pub(crate) fn is_doubtful_size(text: &str) -> bool {
    bare(text).is_some_and(|number| number < MIN_BARE_BYTES.into())
}

/// Parses a rate into units of 1,000 bytes a second. A bare number is in that unit already, as in SFTPGo.
pub(crate) fn rate(text: &str, unit: Option<&str>) -> Result<u64> {
    let text = text.trim_end_matches("/s");
    if unit.is_none() && !text.ends_with(char::is_alphabetic) {
        return whole(limit(text, false)?);
    }

    // The units are those of the command line. With a quota's units, `500 KB` would be stored as 512 KB/s.
    let rate = bytes(text, unit, |unit| flotilla_auth::size::parse(&format!("1{unit}")).ok())?;
    Ok(rate_in(rate, KILOBYTE))
}

/// Converts a limit to an integer. Rounds up, so that a small limit does not become 0, which means unlimited.
fn whole(number: f64) -> Result<u64> {
    ensure!(number <= i64::MAX as f64, "{number} is too large");
    Ok((number.ceil() as i64).unsigned_abs())
}

fn limit(text: &str, is_whole: bool) -> Result<f64> {
    if super::is_among(text, &["", "unlimited", "none"]) {
        return Ok(0.0);
    }
    match ungrouped(text, is_whole)?.parse::<f64>() {
        Ok(-1.0) => Ok(0.0),
        Ok(number) if number >= 0.0 && number.is_finite() => Ok(number),
        _ => bail!("{text:?} is neither a non-negative number nor -1 for no limit"),
    }
}
