//! Parses the headers that name a range of bytes (RFC 9110).

use std::ops::Range;

/// Parses digits without a sign.
pub(super) fn number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| !text.starts_with('+'))
}

/// Returns the bytes that `Range` asks for, which are none if it lies beyond the file. Returns `None` for a header that
/// is not exactly one range, and the whole file is then sent.
pub(super) fn range(header: &str, size: u64) -> Option<Range<u64>> {
    match header.strip_prefix("bytes=")?.trim().split_once('-')? {
        ("", last) => Some(size.saturating_sub(number(last)?)..size),
        (first, "") => Some(number(first)?.min(size)..size),
        (first, last) => {
            let (first, last) = (number(first)?, number(last)?);
            (first <= last).then(|| first.min(size)..last.saturating_add(1).min(size))
        }
    }
}

/// Returns the first byte and the total length of a `Content-Range`, if it reaches the end of the file.
pub(super) fn content_range(header: &str) -> Option<(u64, u64)> {
    let (range, total) = header.strip_prefix("bytes ")?.split_once('/')?;
    let ((first, last), total) = (range.split_once('-')?, number(total)?);
    number(first).filter(|first| *first < total && number(last) == Some(total - 1)).map(|first| (first, total))
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_range_names_exactly_its_bytes(first in 0..20_u64, last in 0..20_u64, size in 0..20_u64) {
            let bytes = |header: String| range(&header, size).map(Vec::from_iter);
            let within = |wanted: &dyn Fn(u64) -> bool| Some(Vec::from_iter((0..size).filter(|at| wanted(*at))));
            let both = within(&|at| first <= at && at <= last).filter(|_| first <= last);
            assert_eq!(bytes(format!("bytes={first}-{last}")), both);
            assert_eq!(bytes(format!("bytes={first}-")), within(&|at| first <= at));
            assert_eq!(bytes(format!("bytes=-{last}")), within(&|at| size - at <= last));
            let to_the_end = (first <= last && last + 1 == size).then_some((first, size));
            assert_eq!(content_range(&format!("bytes {first}-{last}/{size}")), to_the_end);
        }

        #[test]
        fn no_text_gives_bytes_outside_the_file(text in "(bytes[= ])?([0-9]{1,20}|[-/,*+ ]){0,6}", size: u64) {
            assert!(range(&text, size).is_none_or(|range| range.start <= range.end && range.end <= size));
            assert!(content_range(&text).is_none_or(|(first, total)| first < total));
        }
    }
}
