//! Decodes text, and splits it at any system's line endings. All input files and request bodies are decoded here.

use std::borrow::Cow;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::UTF_8;
pub use flotilla_model::is_hidden;

/// The most bytes of one typed value, such as a size, a date or a mount. The longest mount fits with all its escapes.
pub const MAX_VALUE_BYTES: usize = 8 << 10;

/// The first line of an input that is not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {0} is not UTF-8: save it as UTF-8")]
pub struct NotText(pub usize);

/// Decodes UTF-8, or the encoding that a byte-order mark names. The mark is removed.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, has_errors) = UTF_8.decode(bytes);

    // UTF-16 without a mark is valid UTF-8 with a NUL after each letter. It would give another password or name.
    let is_bad = |letter| letter == '\0' || has_errors && letter == char::REPLACEMENT_CHARACTER;
    match text.find(is_bad) {
        Some(at) => Err(NotText(text[..at].matches('\n').count() + 1)),
        None => Ok(text),
    }
}

/// Reads a file of at most 1 MiB and decodes it.
pub fn read_small(file: &Path) -> io::Result<String> {
    const MAX_BYTES: usize = 1 << 20;
    let mut bytes = Vec::new();
    if std::fs::File::open(file)?.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)? > MAX_BYTES {
        return Err(io::Error::other("it is longer than 1 MiB"));
    }
    decode(&bytes).map(Cow::into_owned).map_err(io::Error::other)
}

/// Refuses a typed value that is too long to be read.
pub fn check_length(text: &str) -> Result<(), String> {
    if text.len() > MAX_VALUE_BYTES {
        return Err(format!("it is longer than {MAX_VALUE_BYTES} bytes"));
    }
    Ok(())
}

/// Splits text at LF, CR LF or CR. Each CR LF yields an extra empty line.
pub fn lines(text: &str) -> impl Iterator<Item = &str> + Clone {
    text.split(['\n', '\r'])
}
