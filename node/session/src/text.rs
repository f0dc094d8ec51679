//! Formatting helpers for messages to clients.

use chrono::{DateTime, Utc};

/// The maximum length of the message that explains a refused login or channel. No client truncates a message of this
/// length.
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
pub(crate) fn utc(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(DateTime::from_timestamp_millis).unwrap_or(DateTime::<Utc>::MAX_UTC);
    time.format("%F %T UTC").to_string()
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
