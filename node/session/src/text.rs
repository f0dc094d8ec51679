//! Formatting helpers for messages to clients.

/// The maximum length of a refusal, so that no client truncates it.
const MAX_REFUSAL_BYTES: usize = 400;

/// Truncates a text to [`MAX_REFUSAL_BYTES`] at a character boundary.
pub(crate) fn bounded_text(mut text: String) -> String {
    if text.len() > MAX_REFUSAL_BYTES {
        let mut end = MAX_REFUSAL_BYTES - 3;
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        text.truncate(end);
        text.push_str("...");
    }
    text
}

/// Formats milliseconds since the Unix epoch as `2026-11-25 00:14:01 UTC`.
///
/// The conversion from days to a civil date is from Hinnant, "chrono-compatible low-level date algorithms".
pub(crate) fn utc(ms: u64) -> String {
    let seconds = ms / 1000;
    let (days, second) = (seconds / 86_400, seconds % 86_400);
    let shifted = days + 719_468;
    let (era, day_of_era) = (shifted / 146_097, shifted % 146_097);
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    let year = year_of_era + era * 400 + u64::from(month <= 2);
    format!("{year:04}-{month:02}-{day:02} {:02}:{:02}:{:02} UTC", second / 3600, second / 60 % 60, second % 60)
}

#[cfg(test)]
mod tests {
    use super::utc;

    #[test]
    fn times_are_shown_as_dates() {
        assert_eq!(utc(0), "1970-01-01 00:00:00 UTC");
        assert_eq!(utc(951_826_154_000), "2000-02-29 12:09:14 UTC");
        assert_eq!(utc(1_795_565_641_999), "2026-11-25 00:14:01 UTC");
    }
}
