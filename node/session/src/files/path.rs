//! Lexically normalized client paths. They are bytes, relative to the session's root, without `.`, `..` or empty
//! components.

use crate::files::FileError;

const MAX_PATH_BYTES: usize = 4096;
const MAX_NAME_BYTES: usize = 255;

/// A normalized path under the root, with components joined by `/`. The empty path is the root.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VPath(Vec<u8>);

impl VPath {
    /// Parses a path from a client. Relative paths start at the root, and `..` of the root is the root.
    pub fn parse(sent: &[u8]) -> Result<Self, FileError> {
        Self::parse_from(&VPath(Vec::new()), sent)
    }

    /// Parses a path that is relative to `folder`, such as a symlink's target.
    pub fn parse_from(folder: &VPath, sent: &[u8]) -> Result<Self, FileError> {
        if sent.len() > MAX_PATH_BYTES {
            return Err(FileError::Invalid(format!("path is longer than {MAX_PATH_BYTES} bytes")));
        }
        if sent.contains(&0) {
            return Err(FileError::Invalid("path contains NUL".into()));
        }
        let mut parts: Vec<&[u8]> = if sent.starts_with(b"/") { Vec::new() } else { folder.components().collect() };
        for part in sent.split(|byte| *byte == b'/') {
            match part {
                b"" | b"." => {}
                b".." => _ = parts.pop(),
                _ if part.len() > MAX_NAME_BYTES => {
                    return Err(FileError::Invalid(format!("name is longer than {MAX_NAME_BYTES} bytes")));
                }
                _ => parts.push(part),
            }
        }
        let joined = parts.join(&b'/');
        if joined.len() > MAX_PATH_BYTES {
            return Err(FileError::Invalid(format!("path is longer than {MAX_PATH_BYTES} bytes")));
        }
        Ok(VPath(joined))
    }

    /// Wraps a path that the storage has already normalized.
    pub(crate) fn from_storage(path: Vec<u8>) -> Self {
        VPath(path)
    }

    pub fn root() -> Self {
        VPath(Vec::new())
    }

    /// Appends a component. An empty `name` leaves the path unchanged.
    pub fn join(&self, name: &[u8]) -> VPath {
        match (self.is_root(), name.is_empty()) {
            (true, _) => VPath(name.to_vec()),
            (_, true) => self.clone(),
            _ => VPath([&self.0, &b"/"[..], name].concat()),
        }
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub fn is_root(&self) -> bool {
        self.0.is_empty()
    }

    fn components(&self) -> impl Iterator<Item = &[u8]> {
        self.0.split(|byte| *byte == b'/').filter(|part| !part.is_empty())
    }

    /// Returns the parent folder. The root is its own parent.
    pub fn parent(&self) -> VPath {
        let end = self.0.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
        VPath(self.0[..end].to_vec())
    }

    /// Returns the last component, which is empty for the root.
    pub fn name(&self) -> &[u8] {
        let start = self.0.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
        &self.0[start..]
    }

    /// Returns the absolute path that clients see.
    pub fn absolute(&self) -> Vec<u8> {
        [b"/", self.0.as_slice()].concat()
    }

    /// Formats the first 256 bytes of the absolute path for logs. Invalid UTF-8 is escaped as `\xNN`, so that such
    /// names stay distinct.
    pub fn to_log_string(&self) -> String {
        let absolute = self.absolute();
        flotilla_archive::text::path(&absolute[..absolute.len().min(256)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(sent: &[u8]) -> String {
        VPath::parse(sent).map_or_else(|error| error.to_string(), |path| path.to_log_string())
    }

    #[test]
    fn paths_are_made_canonical_by_their_text() {
        let table: [(&[u8], &str); 12] = [
            (b"", "/"),
            (b".", "/"),
            (b"/", "/"),
            (b"a//b/", "/a/b"),
            (b"/../../etc", "/etc"),
            (b"a/../../b", "/b"),
            (b"...", "/..."),
            (b"a\\b", "/a\\b"),
            (b"%2e%2e/x", "/%2e%2e/x"),
            (b"/a/./b/../c", "/a/c"),
            (b"-rf", "/-rf"),
            (b"x\ny", "/x\ny"),
        ];
        for (sent, wanted) in table {
            assert_eq!(shown(sent), wanted);
        }
    }

    #[test]
    fn names_that_are_no_text_are_told_apart_in_logs() {
        let table: [(&[u8], &str); 5] = [
            ("/ordner/ü 漢".as_bytes(), "/ordner/ü 漢"),
            (b"/\xff\xfe", r"/\xff\xfe"),
            (b"/\xc0\xafx", r"/\xc0\xafx"),
            (br"/\xff\xfe", r"/\x5cxff\x5cxfe"),
            (b"/\xe6\xbc", r"/\xe6\xbc"),
        ];
        for (sent, wanted) in table {
            assert_eq!(shown(sent), wanted);
        }
    }

    #[test]
    fn nul_and_absurd_lengths_are_refused() {
        assert_eq!(shown(b"a\0b"), "path contains NUL");
        assert!(VPath::parse(&[b'a'; 255]).is_ok());
        assert!(VPath::parse(&[b'a'; 256]).is_err());
        assert!(VPath::parse(&b"ab/".repeat(1365)).is_ok());
        assert!(VPath::parse(&b"ab/".repeat(1366)).is_err());
    }

    #[test]
    fn names_that_are_not_text_stay_as_they_are() {
        let path = VPath::parse(b"/\xff\xfe/\x80").expect("bytes are names");
        assert_eq!(path.as_bytes(), b"\xff\xfe/\x80");
        assert_eq!(path.name(), b"\x80");
        assert_eq!(path.parent().as_bytes(), b"\xff\xfe");
        assert!(path.parent().parent().is_root());
    }
}
