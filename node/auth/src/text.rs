//! Decodes text with byte-order marks, UTF-16 and any system's line endings. All input files and request bodies are
//! decoded here.

use std::borrow::Cow;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
pub use flotilla_model::is_hidden;

/// The most bytes of one typed value, such as a size, a date or a mount. The longest mount fits with all its escapes.
pub const MAX_VALUE_BYTES: usize = 8 << 10;

/// An error from decoding text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    #[error("it is in UTF-32: save it as UTF-8")]
    Utf32,
    #[error("it begins as {0} but is not valid {0}: save it as UTF-8")]
    Damaged(&'static str),
    #[error("line {0} is not UTF-8: save it as UTF-8")]
    Unmarked(usize),
}

/// Decodes UTF-8 or UTF-16 and strips the byte-order mark. UTF-16 without a mark is detected by its first character,
/// which is ASCII in all our inputs.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let (encoding, text) = encoding_of(bytes)?;
    let decoded = encoding.decode_without_bom_handling_and_without_replacement(text);
    decoded.ok_or_else(|| match encoding == UTF_8 {
        true => TextError::Unmarked(first_invalid_line(text)),
        false => TextError::Damaged(encoding.name()),
    })
}

/// Like [`decode`], but falls back to Windows-1252. Use it for ASCII formats whose comments may be in a legacy code
/// page.
pub fn decode_commented(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    match decode(bytes) {
        Err(TextError::Unmarked(_)) => Ok(WINDOWS_1252.decode_without_bom_handling(bytes).0),
        decoded => decoded,
    }
}

/// Reads a file of at most 1 MiB and decodes it with [`decode_commented`].
pub fn read_small(file: &Path) -> io::Result<String> {
    const MAX_BYTES: usize = 1 << 20;
    let mut bytes = Vec::new();
    if std::fs::File::open(file)?.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)? > MAX_BYTES {
        return Err(io::Error::other("it is longer than 1 MiB"));
    }
    decode_commented(&bytes).map(Cow::into_owned).map_err(io::Error::other)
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

/// Detects the encoding from the first bytes, and returns it with the bytes after any byte-order mark.
pub fn encoding_of(bytes: &[u8]) -> Result<(&'static Encoding, &[u8]), TextError> {
    if bytes.starts_with(&[0xff, 0xfe, 0, 0]) || bytes.starts_with(&[0, 0, 0xfe, 0xff]) {
        return Err(TextError::Utf32);
    }
    if let Some((encoding, mark)) = Encoding::for_bom(bytes) {
        return Ok((encoding, &bytes[mark..]));
    }
    let encoding = match bytes {
        [first, 0, ..] if *first != 0 => UTF_16LE,
        [0, second, ..] if *second != 0 => UTF_16BE,
        _ => UTF_8,
    };
    Ok((encoding, bytes))
}

fn first_invalid_line(bytes: &[u8]) -> usize {
    let whole = std::str::from_utf8(bytes).map_or_else(|error| error.valid_up_to(), str::len);
    bytes[..whole].iter().filter(|byte| **byte == b'\n').count() + 1
}
