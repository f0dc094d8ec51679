//! Decides which requests may run concurrently. Requests on one handle are compared by byte range, and path operations
//! are compared with open files by name.
//!
//! Requests on one file must behave as if they ran in order (draft-ietf-secsh-filexfer-02 section 4.1).

use std::ops::Range;

/// The part of a file that a request on a handle accesses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Read(Range<u64>),
    Write(Range<u64>),
    /// A write at the current end of the file.
    Append,
    /// Exclusive access, as for CLOSE, FSYNC, FSTAT, FSETSTAT and READDIR.
    Exclusive,
}

impl Access {
    /// Returns whether later requests on the file's path could observe the request's effect.
    pub fn is_change(&self) -> bool {
        !matches!(self, Access::Read(_))
    }

    pub fn conflicts(&self, other: &Access) -> bool {
        match (self, other) {
            (Access::Read(_), Access::Read(_)) => false,
            (Access::Read(one) | Access::Write(one), Access::Read(two) | Access::Write(two)) => {
                one.start < two.end && two.start < one.end
            }
            _ => true,
        }
    }
}

/// Like [`canonical`], for a path that may be relative to the folder `start`.
pub(super) fn canonical_from(start: &[u8], path: &[u8]) -> Vec<u8> {
    if start.is_empty() || path.starts_with(b"/") { canonical(path) } else { canonical(&[start, b"/", path].concat()) }
}

/// Normalizes `.`, `..` and empty components in a client path, for comparisons only. It does not follow symlinks, so
/// two names of one file stay different.
fn canonical(path: &[u8]) -> Vec<u8> {
    let mut parts: Vec<&[u8]> = Vec::new();
    for part in path.split(|byte| *byte == b'/') {
        match part {
            b"" | b"." => {}
            b".." => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    parts.join(&b'/')
}

/// Returns whether `inner` equals `outer` or lies below it.
pub(super) fn is_within(inner: &[u8], outer: &[u8]) -> bool {
    outer.is_empty() || inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest[0] == b'/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_share_and_writes_share_when_they_do_not_overlap() {
        let (read, write) = (|range| Access::Read(range), |range| Access::Write(range));
        assert!(!read(0..10).conflicts(&read(0..10)));
        assert!(!write(0..10).conflicts(&write(10..20)));
        assert!(write(0..11).conflicts(&write(10..20)));
        assert!(!read(0..10).conflicts(&write(10..20)));
        assert!(read(0..11).conflicts(&write(10..20)));
        assert!(Access::Append.conflicts(&Access::Append));
        assert!(Access::Append.conflicts(&read(0..1)));
        assert!(read(0..0).conflicts(&Access::Exclusive));
    }

    #[test]
    fn paths_compare_by_what_they_mean() {
        assert_eq!(canonical(b"/a//./b/../c/"), b"a/c");
        assert_eq!(canonical(b"../.."), b"");
        assert_eq!(canonical_from(b"in", b"a"), canonical_from(b"in", b"/in/a"));
        assert!(is_within(b"a/b", b"a"));
        assert!(is_within(b"a", b"a"));
        assert!(is_within(b"a", b""));
        assert!(!is_within(b"ab", b"a"));
        assert!(!is_within(b"a", b"a/b"));
    }
}
